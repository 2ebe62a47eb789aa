// Command client puts and watches keys with etcd's own client, in its default configuration, until it is killed.
//
// Usage: client KEY ADDRESS [watch]. It prints "put NUMBER", "watched NUMBER" or "failed ERROR".
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var out = log.New(os.Stdout, "", 0)

func main() {
	key := os.Args[1]
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[2:3]})
	if err != nil {
		log.Fatal(err)
	}
	if len(os.Args) > 3 {
		// Watch returns once the server has created the watch, so it sees the first put.
		go report(client.Watch(context.Background(), key))
	}
	for number := 1; ; number++ {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		if _, err := client.Put(ctx, key, strconv.Itoa(number)); err != nil {
			out.Println("failed", err)
		} else {
			out.Println("put", number)
		}
		cancel()
		time.Sleep(20 * time.Millisecond)
	}
}

func report(watch clientv3.WatchChan) {
	for response := range watch {
		if err := response.Err(); err != nil {
			out.Println("failed", err)
		}
		for _, event := range response.Events {
			out.Println("watched", string(event.Kv.Value))
		}
	}
	out.Println("failed because the watch has ended")
}
