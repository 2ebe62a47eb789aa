package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"redleader.invalid/redleader"
	"redleader.invalid/redleader/redleadertest"
)

// docs/reference/go.md prints this test.

func TestTheTaskStopsWhenTheLeadershipEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		election := redleadertest.NewElection(t)
		tokens := make(chan int64)
		causes := make(chan error)
		task := redleader.Task{Name: "relay"}
		go election.Client.Run(t.Context(), task, func(ctx context.Context, term *redleader.Term) error {
			tokens <- term.Token
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return nil
		})

		if token := election.Elect(); <-tokens != token {
			t.Error("the task has another token")
		}

		election.Depose()
		if cause := <-causes; !errors.Is(cause, redleader.ErrLost) {
			t.Errorf("the task has ended with %v", cause)
		}
		synctest.Wait()
	})
}
