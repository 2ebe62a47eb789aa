package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/go-redsync/redsync/v4"
	"golang.org/x/sys/unix"
)

// crowd runs several contenders for one lock, and adds one more after the first win. Its output matches that of
// benches/contender/crowd.rs.
func crowd(ctx context.Context, s settings) error {
	first := make(chan struct{}, 1)
	for range s.count {
		go s.campaign(ctx, first)
	}
	<-first
	go s.campaign(ctx, first)
	<-ctx.Done()
	return nil
}

// campaign repeatedly locks, holds, unlocks, and waits for a cooldown.
func (s settings) campaign(ctx context.Context, first chan<- struct{}) {
	mutex := s.mutex(redsync.WithTries(math.MaxInt32))
	for ctx.Err() == nil {
		if mutex.LockContext(ctx) != nil {
			continue
		}
		tell("won")
		select {
		case first <- struct{}{}:
		default:
		}
		time.Sleep(s.hold)
		tell("released")
		_, _ = mutex.UnlockContext(ctx)
		time.Sleep(s.hold / 2)
	}
}

func tell(what string) {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic(err)
	}
	fmt.Println(what, now.Nano()/1000)
}
