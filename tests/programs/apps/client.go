// Sends POST requests to one of the servers in this directory until it is killed. Two callers keep their connections,
// and two open a new one for each request. Every tenth body has 300 KB.
//
// Usage: client URL MILLISECONDS, where the second argument is the longest work that a request asks for.
// It prints "ID STATUS ERROR" for each request. An ID is CALLER-NUMBER-MICROSECONDS, with the time of sending.
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"
)

func post(client *http.Client, url, id string, size int) (int, string) {
	response, err := client.Post(url, "application/octet-stream", bytes.NewReader(make([]byte, size)))
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || string(answer) != fmt.Sprint(id, " ", size) {
		return response.StatusCode, fmt.Sprintf("%s %q %v", response.Header.Get("Redleader-Error"), answer, err)
	}
	return response.StatusCode, ""
}

func call(caller string, keepAlive bool, longest int) {
	client := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: !keepAlive}}
	for number := 1; ; number++ {
		size := 100
		if number%10 == 0 {
			size = 300_000
		}
		id := fmt.Sprintf("%s-%d-%d", caller, number, time.Now().UnixMicro())
		status, problem := post(client, fmt.Sprintf("%s/?ms=%d&id=%s", os.Args[1], number*7%(longest+1), id), id, size)
		fmt.Println(id, status, problem)
		time.Sleep(20 * time.Millisecond)
	}
}

func main() {
	longest, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	go call("go.kept.1", true, longest)
	go call("go.kept.2", true, longest)
	go call("go.new.1", false, longest)
	call("go.new.2", false, longest)
}
