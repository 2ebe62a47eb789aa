package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// An execution is one call of a task, or one job, in the format that `test_support::executions` reads. The last line
// `end` counts, so a killed process has logged most of its work.
type execution string

func begin(name string, token int64) execution {
	now := time.Now().UnixMicro()
	e := execution(fmt.Sprintf("%s:%d-%d %d", name, os.Getpid(), now, token))
	fmt.Println("start", e, now)
	return e
}

// extend logs that the work has lasted until now.
func (e execution) extend() {
	fmt.Println("end", e, time.Now().UnixMicro())
}

// workUntil works until the deadline or the end of ctx. Overlaps can be short, so it logs often.
func (e execution) workUntil(ctx context.Context, deadline time.Time) {
	for time.Now().Before(deadline) && sleep(ctx, 10*time.Millisecond) {
		e.extend()
	}
	e.extend()
}

// sleep returns false if ctx has ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
