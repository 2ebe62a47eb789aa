// Gets a URL 20 times a second with Go's default client, until it is killed.
//
// Usage: default_client URL. It prints the body of each successful response, and logs every other result.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

func get(url string) ([]byte, error) {
	response, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	// The client reuses the connection only if the whole body has been read.
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

func main() {
	for range time.Tick(50 * time.Millisecond) {
		if body, err := get(os.Args[1]); err != nil {
			log.Print(err)
		} else {
			fmt.Printf("%s\n", body)
		}
	}
}
