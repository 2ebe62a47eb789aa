package main

import (
	"context"
	"log"
	"math"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"redleader.invalid/redleader"
)

// runRelease runs two jobs as the app does before, during or after its migration.
func runRelease(ctx context.Context, client *redleader.Client, release string, addresses []string) error {
	switch release {
	case "both":
		return runWithMutexes(ctx, client, connect(addresses))
	case "election":
		return runWithoutMutexes(ctx, client)
	}

	rs := connect(addresses)
	var jobs sync.WaitGroup
	jobs.Go(func() { repeatUnderMutex(ctx, rs.NewMutex("invoices"), sendInvoices) })
	jobs.Go(func() { repeatUnderMutex(ctx, rs.NewMutex("reminders"), sendReminders) })
	jobs.Wait()
	return nil
}

func connect(addresses []string) *redsync.Redsync {
	var pools []redsyncredis.Pool
	for _, address := range addresses {
		options := &redis.Options{Addr: address, Password: os.Getenv("REDIS_PASSWORD")}
		pools = append(pools, goredis.NewPool(redis.NewClient(options)))
	}
	return redsync.New(pools...)
}

// The jobs do not know a token, and take less than the mutexes' expiry.
func sendInvoices() {
	begin("invoices", 0).workUntil(context.Background(), time.Now().Add(700*time.Millisecond))
}

func sendReminders() {
	begin("reminders", 0).workUntil(context.Background(), time.Now().Add(400*time.Millisecond))
}

func repeat(ctx context.Context, job func()) {
	for sleep(ctx, 300*time.Millisecond) {
		job()
	}
}

func repeatUnderMutex(ctx context.Context, mutex *redsync.Mutex, job func()) {
	repeat(ctx, func() {
		// Lock gives up after some seconds, while another replica has the mutex.
		if mutex.LockContext(ctx) != nil {
			return
		}
		job()
		if _, err := mutex.Unlock(); err != nil {
			log.Print(err)
		}
	})
}

// idleUnderMutex waits for the mutex with go-redsync's default delays, and holds it until SIGUSR1.
func idleUnderMutex(ctx context.Context, addresses []string) error {
	handOver := make(chan os.Signal, 1)
	signal.Notify(handOver, syscall.SIGUSR1)
	mutex := connect(addresses).NewMutex("idle", redsync.WithTries(math.MaxInt32), redsync.WithExpiry(time.Hour))

	for mutex.LockContext(ctx) == nil {
		e := begin("idle", 0)
		select {
		case <-ctx.Done():
		case <-handOver:
		}
		e.extend()

		if _, err := mutex.Unlock(); err != nil {
			return err
		}
		// The other replica gets its turn.
		sleep(ctx, time.Second)
	}
	return nil
}

// docs/guides/migration.md prints the functions below.

func runWithMutexes(ctx context.Context, client *redleader.Client, rs *redsync.Redsync) error {
	task := redleader.Task{Name: "jobs", FastHandover: true}
	return client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		var jobs sync.WaitGroup
		jobs.Go(func() { repeatUnderMutex(ctx, rs.NewMutex("invoices"), sendInvoices) })
		jobs.Go(func() { repeatUnderMutex(ctx, rs.NewMutex("reminders"), sendReminders) })
		jobs.Wait()
		return nil
	})
}

func runWithoutMutexes(ctx context.Context, client *redleader.Client) error {
	task := redleader.Task{Name: "jobs", FastHandover: true}
	return client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		var jobs sync.WaitGroup
		jobs.Go(func() { repeat(ctx, sendInvoices) })
		jobs.Go(func() { repeat(ctx, sendReminders) })
		jobs.Wait()
		return nil
	})
}
