package redleader_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"redleader.invalid/redleader"
)

// startSidecar stands in for the sidecar of a leader, which these examples need in order to run.
func startSidecar() *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"leading": true, "token": 7, "validForMs": 4000}`)
	}))
}

func ExampleClient_Check() {
	sidecar := startSidecar()
	defer sidecar.Close()
	// In a pod, the zero value finds the sidecar.
	client := redleader.Client{URL: sidecar.URL}

	token, err := client.Check(context.Background(), time.Second)
	switch {
	case errors.Is(err, redleader.ErrNotLeading):
		// Another replica does the work.
	case err != nil:
		log.Print(err)
	default:
		fmt.Println("working for at most a second, with token", token)
	}
	// Output: working for at most a second, with token 7
}

func ExampleClient_Run() {
	sidecar := startSidecar()
	defer sidecar.Close()
	client := redleader.Client{URL: sidecar.URL, Logger: slog.New(slog.DiscardHandler)}

	// An app gets this context from signal.NotifyContext.
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	task := redleader.Task{Name: "outbox", StallsAfter: time.Minute, FastHandover: true}
	err := client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		for batch := 1; ctx.Err() == nil; batch++ {
			fmt.Println("sending batch", batch, "with token", term.Token)
			term.Progress()

			if batch == 2 {
				stop()
			}
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// sending batch 1 with token 7
	// sending batch 2 with token 7
}
