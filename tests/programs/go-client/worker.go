package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"redleader.invalid/redleader"
)

const unit = 100 * time.Millisecond

// A worker behaves like tests/programs/python-work/worker.py with a seed, so that both get the same faults.
//
// After SIGUSR1, the tasks ignore their cancellation. SIGUSR2 gives those with FastHandover a job of 3 to 8 s, which
// they finish before they stop.
type worker struct {
	client      *redleader.Client
	stallsAfter time.Duration
	isStubborn  atomic.Bool
	// busySince is the time of the last SIGUSR2.
	busySince atomic.Pointer[time.Time]
}

// runWorker runs a check for the job `leader_token`, and a task for each other one. `:fast` adds FastHandover.
func runWorker(ctx context.Context, client *redleader.Client, arguments []string) error {
	flags := flag.NewFlagSet("worker", flag.ExitOnError)
	seed := flags.Uint64("seed", 0, "varies the durations")
	stallsAfter := flags.Int("stalls-after", 0, "in seconds")
	if err := flags.Parse(arguments); err != nil {
		return err
	}

	w := &worker{client: client, stallsAfter: time.Duration(*stallsAfter) * time.Second}
	w.busySince.Store(new(time.Time))
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	go w.follow(signals)

	var jobs sync.WaitGroup
	for position, job := range flags.Args() {
		random := rand.New(rand.NewPCG(*seed, uint64(position)))
		name, isFast := strings.CutSuffix(job, ":fast")
		if name == "leader_token" {
			jobs.Go(func() { w.check(ctx, name, random) })
		} else {
			jobs.Go(func() { w.run(ctx, name, isFast, random) })
		}
	}
	jobs.Wait()
	return nil
}

func (w *worker) follow(signals <-chan os.Signal) {
	for received := range signals {
		if received == syscall.SIGUSR1 {
			w.isStubborn.Store(true)
		} else {
			w.busySince.Store(new(time.Now()))
		}
	}
}

func (w *worker) check(ctx context.Context, name string, random *rand.Rand) {
	const duration = 500 * time.Millisecond
	for sleep(ctx, unit) {
		if token, err := w.client.Check(ctx, duration); err == nil {
			begin(name, token).workUntil(context.Background(), time.Now().Add(duration))
			// The promise of a check outlasts a task's stop, so constant checks would hide an early withdrawal.
			sleep(ctx, upTo(5*time.Second, random))
		}
	}
}

func (w *worker) run(ctx context.Context, name string, isFast bool, random *rand.Rand) {
	task := redleader.Task{Name: name, StallsAfter: w.stallsAfter, FastHandover: isFast}
	err := w.client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		e := begin(name, term.Token)
		if random.Float64() < 0.3 {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, upTo(3*time.Second, random))
			defer cancel()
		}
		for sleep(ctx, unit) {
			e.extend()
			term.Progress()
		}

		if w.isStubborn.Load() {
			e.workUntil(context.Background(), time.Now().Add(time.Hour))
		}
		e.workUntil(context.Background(), time.Now().Add(upTo(500*time.Millisecond, random)))
		if isFast {
			e.workUntil(context.Background(), w.busySince.Load().Add(3*time.Second+upTo(5*time.Second, random)))
		}

		if random.Float64() < 0.2 {
			return errors.New("a deliberate failure")
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}

func upTo(limit time.Duration, random *rand.Rand) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}
