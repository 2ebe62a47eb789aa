// Command app is the server and the clients of the proxy's protocol tests.
//
//	app http ADDRESS         serves HTTP/1.1 with net/http
//	app grpc ADDRESS NAME    serves the gRPC health service
//	app check ADDRESS        calls that service, and reconnects as any gRPC client does
//	app work ADDRESS         serves the gRPC method /test.Worker/Work, and logs each call
//	app call keep|cancel ADDRESS…
//	                         calls that method, and reports each outcome
//	app crowd ADDRESS COUNT PATH BYTES
//	                         opens COUNT connections, which each request PATH and stall after BYTES of the body
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"syscall"
)

// out is the report that the tests read. A Logger keeps concurrent lines apart.
var out = log.New(os.Stdout, "", 0)

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "http":
		log.Fatal(http.Serve(listen(args[1]), routes()))
	case len(args) == 3 && args[0] == "grpc":
		log.Fatal(serveHealth(listen(args[1]), args[2]))
	case len(args) == 2 && args[0] == "check":
		log.Fatal(checkHealth(args[1]))
	case len(args) == 2 && args[0] == "work":
		log.Fatal(serveWork(args[1]))
	case len(args) >= 3 && args[0] == "call":
		callWork(args[1] == "cancel", args[2:])
	case len(args) == 5 && args[0] == "crowd":
		crowd(args[1], number(args[2]), args[3], number(args[4]))
	default:
		log.Fatal("usage: app http|grpc|check|work|call|crowd ARGUMENT…, as described in main.go")
	}
}

func listen(address string) net.Listener {
	// A thousand send buffers of the default size would put every socket of the host under memory pressure.
	config := net.ListenConfig{Control: option(syscall.SOL_SOCKET, syscall.SO_SNDBUF, 64<<10)}
	listener, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		log.Fatal(err)
	}
	out.Print("listening")
	return listener
}

func number(text string) int {
	value, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// option returns a function that sets a socket option before the handshake.
func option(level, name, value int) func(string, string, syscall.RawConn) error {
	return func(_, _ string, socket syscall.RawConn) error {
		var failed error
		err := socket.Control(func(fd uintptr) { failed = syscall.SetsockoptInt(int(fd), level, name, value) })
		return errors.Join(err, failed)
	}
}
