// An ordinary HTTP server that fails on request, and exits at once on SIGTERM.
//
// Usage: unreliable IP:PORT. The path / redirects to /login, and /healthz is the health check.
// /deadlock makes every later request hang, and /fail?times=N makes the next N health checks answer 500.
// /quit closes the port, saves for 5 s, and exits with 7. It logs "check" for each health check.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"
)

func main() {
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var state sync.Mutex
	failures := 0
	_ = http.Serve(listener, http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		state.Lock()
		if request.URL.Path == "/deadlock" {
			return
		}
		defer state.Unlock()
		switch request.URL.Path {
		case "/":
			http.Redirect(response, request, "/login", http.StatusFound)
		case "/fail":
			failures, _ = strconv.Atoi(request.URL.Query().Get("times"))
		case "/quit":
			_ = listener.Close()
		case "/healthz":
			fmt.Println("check")
			if failures > 0 {
				failures--
				response.WriteHeader(http.StatusInternalServerError)
			}
		}
	}))
	time.Sleep(5 * time.Second)
	os.Exit(7)
}
