package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// crowd opens count connections, and keeps them open until the process is killed.
func crowd(address string, count int, path string, bytes int) {
	const parallel = 16
	connections := make([]net.Conn, count)
	var group sync.WaitGroup
	for first := range parallel {
		group.Go(func() {
			for i := first; i < count; i += parallel {
				connection, err := stall(address, path, bytes)
				if err != nil {
					log.Fatalf("connection %d: %v", i, err)
				}
				connections[i] = connection
			}
		})
	}
	group.Wait()
	out.Print("open")
	time.Sleep(24 * time.Hour)
	// The garbage collector would close them.
	runtime.KeepAlive(connections)
}

// stall sends one request, and reads the head of the response and the start of its body.
func stall(address, path string, bytes int) (net.Conn, error) {
	// Linux sizes send buffers by the segment size, which is 45 times larger on loopback than on Ethernet.
	dialer := net.Dialer{Control: option(syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460)}
	connection, err := dialer.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	if err := connection.(*net.TCPConn).SetReadBuffer(32 << 10); err != nil {
		return nil, err
	}
	fmt.Fprintf(connection, "GET %s HTTP/1.1\r\nHost: app\r\n\r\n", path)
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %v", response.Status, response.Header)
	}
	_, err = io.CopyN(io.Discard, response.Body, int64(bytes))
	return connection, err
}
