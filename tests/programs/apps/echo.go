// A net/http server with default settings, which reports each request and responds as its query says.
//
// Usage: echo IP:PORT. The query has these parameters:
//
//	status, size   the response's status, and the size of its body
//	framing        "length" sets Content-Length, and "stream" leaves the framing to the server
//	end            "complete", "early" (responds without reading the body), "close-before-head" or "close-in-body"
//
// It logs a JSON line when it has read the head, and another when the body has ended. Their id is the header X-Id.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sort"
	"strconv"
)

// A Logger keeps concurrent lines apart.
var out = log.New(os.Stdout, "", 0)

func report(request *http.Request, fields map[string]any) {
	fields["id"] = request.Header.Get("X-Id")
	line, _ := json.Marshal(fields)
	out.Print(string(line))
}

func reportHead(request *http.Request) {
	headers := [][]string{{"Host", request.Host}}
	for name, values := range request.Header {
		for _, value := range values {
			headers = append(headers, []string{name, value})
		}
	}
	sort.SliceStable(headers, func(a, b int) bool { return headers[a][0] < headers[b][0] })
	line := request.Method + " " + request.RequestURI + " " + request.Proto
	report(request, map[string]any{"line": line, "headers": headers})
}

func handle(response http.ResponseWriter, request *http.Request) {
	query := request.URL.Query()
	reportHead(request)
	if query.Get("end") == "early" {
		report(request, map[string]any{"body": "unread"})
		response.Header().Set("Connection", "close")
		http.Error(response, "too large", http.StatusRequestEntityTooLarge)
		return
	}
	upload, err := io.ReadAll(request.Body)
	if err != nil {
		report(request, map[string]any{"body": "broken"})
		panic(http.ErrAbortHandler)
	}
	report(request, map[string]any{"body": fmt.Sprintf("%x", sha256.Sum256(upload))})
	if query.Get("end") == "close-before-head" {
		panic(http.ErrAbortHandler)
	}
	status, _ := strconv.Atoi(query.Get("status"))
	size, _ := strconv.Atoi(query.Get("size"))
	body := bytes.Repeat([]byte("0123456789abcdefg"), size/17+1)[:size]
	response.Header()["Set-Cookie"] = []string{"b=2", "a=1"}
	if query.Get("framing") == "length" {
		response.Header().Set("Content-Length", strconv.Itoa(size))
	}
	response.WriteHeader(status)
	response.Write(body[:size/2])
	response.(http.Flusher).Flush()
	if query.Get("end") == "close-in-body" {
		panic(http.ErrAbortHandler)
	}
	response.Write(body[size/2:])
}

func main() {
	log.Fatal(http.ListenAndServe(os.Args[1], http.HandlerFunc(handle)))
}
