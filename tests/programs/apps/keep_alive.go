// Answers with its host name, and applies a remedy for open connections from docs/guides/without-the-proxy.md.
//
// Usage: keep_alive none|off|guard ADDRESS. The guard needs REDLEADER_URL.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"sync/atomic"
	"time"
)

func leaderOnly(sidecarURL string, next http.Handler) http.Handler {
	var leading atomic.Bool
	go func() {
		client := http.Client{Timeout: time.Second}
		for range time.Tick(100 * time.Millisecond) {
			response, err := client.Head(sidecarURL + "/readyz")
			leading.Store(err == nil && response.StatusCode == http.StatusOK)
			if err == nil {
				response.Body.Close()
			}
		}
	}()

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !leading.Load() {
			w.Header().Set("Connection", "close")
			http.Error(w, "not the leader", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func main() {
	server := &http.Server{Addr: os.Args[2]}
	var app http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, os.Getenv("HOSTNAME"))
	})

	switch os.Args[1] {
	case "off":
		server.SetKeepAlivesEnabled(false)
	case "guard":
		app = leaderOnly(os.Getenv("REDLEADER_URL"), app)
	}

	http.Handle("/", app)
	http.HandleFunc("/ready", func(http.ResponseWriter, *http.Request) {})
	log.Fatal(server.ListenAndServe())
}
