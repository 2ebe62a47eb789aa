package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

var sidecar = http.Client{Timeout: time.Second}
var sidecarURL = strings.TrimRight(cmp.Or(os.Getenv("REDLEADER_URL"), "http://127.0.0.1:9797"), "/")

// leaderToken returns 0 unless this replica leads.
func leaderToken() int64 {
	response, err := sidecar.Get(sidecarURL + "/leader?for=2s")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	var status struct {
		Leading           bool
		Token, ValidForMs int64
	}
	if json.NewDecoder(response.Body).Decode(&status) != nil || !status.Leading || status.ValidForMs < 2000 {
		return 0
	}
	return status.Token
}

func lead(token int64) error {
	store, err := net.Dial("tcp", net.JoinHostPort(os.Getenv("STORE_HOST"), os.Getenv("STORE_PORT")))
	if err != nil {
		return err
	}
	defer store.Close()
	for leaderToken() == token {
		if _, err := fmt.Fprintln(store, token, "work"); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond) // a unit of work, at most 1 s
	}
	return nil
}

func main() {
	for range time.Tick(100 * time.Millisecond) {
		if token := leaderToken(); token != 0 {
			if err := lead(token); err != nil {
				log.Fatal(err)
			}
		}
	}
}
