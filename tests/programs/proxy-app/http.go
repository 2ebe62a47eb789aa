package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// block is the content of large bodies. Its length is a prime, so a lost or repeated buffer shifts the pattern.
var block = func() []byte {
	pattern := make([]byte, 65521)
	for i := range pattern {
		pattern[i] = byte(i % 251)
	}
	return pattern
}()

// routes returns the handler, which reports each request before it serves it.
func routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", echo)
	mux.HandleFunc("/status/{code}", withStatus)
	mux.HandleFunc("/headers", headers)
	mux.HandleFunc("/chunks", chunks)
	mux.HandleFunc("/early", early)
	mux.HandleFunc("/cut", cut)
	mux.HandleFunc("/events", events)
	mux.HandleFunc("/slow", slow)
	mux.HandleFunc("/download/{blocks}", download)
	mux.HandleFunc("/upload", upload)
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"1"`)
		http.ServeContent(w, r, "file.txt", time.Unix(1e9, 0), bytes.NewReader(block))
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out.Print("request ", r.Method, " ", r.RequestURI)
		if r.URL.Query().Has("echo") {
			// The mux would redirect a path that is not canonical.
			echo(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// echo describes the request as the app received it.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		out.Print("incomplete ", r.RequestURI)
		panic(http.ErrAbortHandler)
	}
	out.Print("complete ", r.RequestURI)
	json.NewEncoder(w).Encode(map[string]any{
		"method": r.Method, "target": r.RequestURI, "host": r.Host, "headers": r.Header, "trailers": r.Trailer,
		"length": len(body), "sha256": fmt.Sprintf("%x", sha256.Sum256(body)),
	})
}

func withStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Location", "/elsewhere")
	w.WriteHeader(number(r.PathValue("code")))
	io.WriteString(w, "body")
}

func headers(w http.ResponseWriter, _ *http.Request) {
	w.Header()["Set-Cookie"] = []string{"b=2; Path=/", "a=1, c", "b=2; Path=/"}
	w.Header()["x-lower"] = []string{"1"}
	w.Header()["X-MiXed-CASE"] = []string{"Value"}
	w.Header()["X-Empty"] = []string{""}
	w.Header()["X-Bytes"] = []string{"caf\xe9"}
	w.Header()["Content-Encoding"] = []string{"gzip"}
	io.WriteString(w, "not gzip")
}

func chunks(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("trailer") {
		w.Header().Set("Trailer", "X-Checksum")
		defer w.Header().Set("X-Checksum", "42")
	}
	for _, size := range []int{1, 100, len(block)} {
		w.Write(block[:size])
		w.(http.Flusher).Flush()
	}
}

// early rejects an upload without reading it.
func early(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "too large", http.StatusRequestEntityTooLarge)
}

// cut closes the connection in the middle of the body.
func cut(w http.ResponseWriter, r *http.Request) {
	if length := r.URL.Query().Get("length"); length != "" {
		w.Header().Set("Content-Length", length)
	}
	io.WriteString(w, "half")
	w.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

// events sends one event with the fencing token, and keeps the stream open.
func events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	fmt.Fprintf(w, "data: %s\n\n", r.Header.Get("Redleader-Token"))
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}

// slow sends its head at once, and its body after a delay.
func slow(w http.ResponseWriter, r *http.Request) {
	w.(http.Flusher).Flush()
	time.Sleep(time.Duration(number(r.FormValue("ms"))) * time.Millisecond)
	io.WriteString(w, "done")
}

func download(w http.ResponseWriter, r *http.Request) {
	for range number(r.PathValue("blocks")) {
		if _, err := w.Write(block); err != nil {
			return
		}
	}
}

// upload responds with the number of intact blocks at the start of the body.
func upload(w http.ResponseWriter, r *http.Request) {
	count, read := 0, make([]byte, len(block))
	for ; ; count++ {
		if _, err := io.ReadFull(r.Body, read); err != nil || !bytes.Equal(read, block) {
			break
		}
	}
	fmt.Fprint(w, count)
}
