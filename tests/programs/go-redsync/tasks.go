package main

import (
	"context"
	"fmt"
	"time"
)

// tasks behaves like a service whose tasks outlast the lock's expiry. It finishes its task when ctx ends.
func tasks(ctx context.Context, s settings) error {
	mutex := s.mutex()
	for ctx.Err() == nil {
		// Lock gives up after some seconds, while another replica still has the lock.
		if mutex.LockContext(ctx) != nil {
			continue
		}
		say(map[string]any{"event": "locked", "boot_ms": bootMillis()})

		for end := time.Now().Add(s.hold); time.Now().Before(end); {
			time.Sleep(s.extend)
			if ok, err := mutex.Extend(); !ok {
				return fmt.Errorf("the lock is lost: %w", err)
			}
		}
		unlock(mutex)

		// The other replicas get their turn.
		time.Sleep(500 * time.Millisecond)
	}
	return nil
}
