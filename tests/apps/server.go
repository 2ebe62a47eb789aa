// An ordinary HTTP server that knows nothing of redleader, and exits at once on SIGTERM.
//
// Usage: server [IP:PORT]. The default is all addresses and the environment variable PORT, or 8080.
// A request for /?id=ID&ms=N works for N milliseconds and answers "ID SIZE", with the size of its body.
// It logs "start ID TOKEN MICROSECONDS" and "end ID TOKEN MICROSECONDS". A request without an id is not logged.
package main

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"
)

func handle(response http.ResponseWriter, request *http.Request) {
	id := request.URL.Query().Get("id")
	if id == "" {
		return
	}
	token := cmp.Or(request.Header.Get("Redleader-Token"), "0")
	fmt.Println("start", id, token, time.Now().UnixMicro())
	size, _ := io.Copy(io.Discard, request.Body)
	milliseconds, _ := strconv.Atoi(request.URL.Query().Get("ms"))
	time.Sleep(time.Duration(milliseconds) * time.Millisecond)
	fmt.Println("end", id, token, time.Now().UnixMicro())
	fmt.Fprint(response, id, " ", size)
}

func main() {
	address := ":" + cmp.Or(os.Getenv("PORT"), "8080")
	if len(os.Args) > 1 {
		address = os.Args[1]
	}
	log.Fatal(http.ListenAndServe(address, http.HandlerFunc(handle)))
}
