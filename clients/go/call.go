package redleader

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	// stopTime is the time for which a task may run after ErrLost.
	stopTime = time.Second
	// abortTime is the end of a validity, which is reserved for Abort.
	abortTime = 100 * time.Millisecond
)

// call runs the work once, under a promise that first has confirmed. It returns the last answer.
func (r *runner) call(p *promise, first answer) answer {
	leading, lose := context.WithCancelCause(context.WithoutCancel(r.app))
	running, stop := context.WithCancelCause(r.app)
	active, markReturned := context.WithCancel(context.Background())
	answers := make(chan answer, 1)
	latest := first

	// The watchdog has a goroutine of its own, so that neither a request nor the logger can delay it.
	var helpers sync.WaitGroup
	helpers.Go(func() {
		r.watch(active, first, answers, stop, func() {
			lose(ErrLost)
			stop(ErrLost)
		})
	})
	helpers.Go(func() {
		for r.pause(active) {
			// Without an answer, the last one stays valid.
			if a, ok := r.renew(p); ok {
				latest = a
				select {
				case answers <- a:
				case <-active.Done():
				}
			}
		}
	})

	// No caller can recover from a panic in this goroutine, and Wait does not return after one. The rest of the work
	// may still run then, so its promise must stay.
	var worker sync.WaitGroup
	var err error
	worker.Go(func() {
		r.log.Info("the task has started", "token", first.token)
		// The logger may have blocked for longer than the leadership has lasted.
		if running.Err() == nil {
			err = r.work(running, &Term{Token: first.token, leading: leading, progressedAt: &r.progressedAt})
		}
	})
	worker.Wait()

	cause := context.Cause(running)
	isCancellation := cause != nil && (errors.Is(err, cause) || errors.Is(err, running.Err()) || errors.Is(err, ErrLost))
	lose(nil)
	stop(nil)
	markReturned()
	helpers.Wait()

	if err != nil && !isCancellation {
		r.log.Error("the task has failed", "token", first.token, "error", err)
	} else {
		r.log.Info("the task has ended", "token", first.token, "cause", cause)
	}
	return latest
}

// watch cancels a call in time, and aborts if it is still active at the end of its validity.
func (r *runner) watch(active context.Context, first answer, answers <-chan answer, stop func(error), lose func()) {
	abortAt := first.validUntil.Add(-abortTime)
	// stopBy is zero until the call has lost its leadership.
	var stopBy time.Time
	loseOnce := func() {
		if stopBy.IsZero() {
			stopBy = time.Now().Add(stopTime)
			lose()
		}
	}

	for {
		wait := time.Until(abortAt) - stopTime
		if !stopBy.IsZero() {
			// A process that was paused beyond its validity still gets its second.
			wait = max(time.Until(abortAt), time.Until(stopBy))
		}

		select {
		case <-active.Done():
			return

		case a := <-answers:
			if a.token != first.token {
				loseOnce()
				continue
			}
			if until := a.validUntil.Add(-abortTime); until.After(abortAt) {
				abortAt = until
			}
			if r.isAwaited(a) {
				stop(ErrHandover)
			}

		case <-time.After(wait):
			if stopBy.IsZero() {
				loseOnce()
			} else if active.Err() == nil {
				r.abort()
				return
			}
		}
	}
}

func (r *runner) abort() {
	err := fmt.Errorf("redleader: the task %q has not stopped, and another replica may lead", r.task.Name)
	if r.client.Abort != nil {
		r.client.Abort(err)
		return
	}

	// The task may hold the logger's lock, and the output may be a full pipe.
	time.AfterFunc(abortTime/2, func() { os.Exit(1) })
	r.log.Error("exiting", "error", err)
	os.Exit(1)
}
