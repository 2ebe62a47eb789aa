package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"redleader.invalid/redleader"
)

var jobDuration time.Duration

// cleanUp is the app's job.
func cleanUp(ctx context.Context, token int64) error {
	begin("clean-up", token).workUntil(ctx, time.Now().Add(jobDuration))
	return ctx.Err()
}

// runForgetfulCron returns while its job runs, and that job ignores every cancellation.
func runForgetfulCron(ctx context.Context, client *redleader.Client) error {
	return client.Run(ctx, redleader.Task{Name: "cron"}, func(ctx context.Context, term *redleader.Term) error {
		scheduler := cron.New()
		scheduler.Schedule(cron.Every(time.Second), cron.FuncJob(func() { cleanUp(context.Background(), term.Token) }))
		scheduler.Start()
		<-ctx.Done()
		scheduler.Stop()
		return nil
	})
}

// docs/reference/go.md prints the functions below.

func runLoop(ctx context.Context, client *redleader.Client) error {
	task := redleader.Task{Name: "clean-up", StallsAfter: time.Minute, FastHandover: true}
	return client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		for {
			// Wait first, so that a successor does not repeat the last run.
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(5 * time.Second):
			}

			if err := cleanUp(term.Context(), term.Token); err != nil {
				return err
			}
			term.Progress()
		}
	})
}

func runCron(ctx context.Context, client *redleader.Client) error {
	task := redleader.Task{Name: "cron", StallsAfter: time.Minute, FastHandover: true}
	return client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		scheduler := cron.New(cron.WithSeconds(), cron.WithChain(cron.SkipIfStillRunning(cron.DiscardLogger)))
		_, err := scheduler.AddFunc("*/5 * * * * *", func() {
			if err := cleanUp(term.Context(), term.Token); err != nil {
				slog.Error("the clean-up has failed", "error", err)
				return
			}
			term.Progress()
		})
		if err != nil {
			return err
		}

		// The former leader's clock may be ahead, so do not repeat its last tick.
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}

		scheduler.Start()
		<-ctx.Done()
		<-scheduler.Stop().Done() // waits for the running jobs
		return nil
	})
}

func runGocron(ctx context.Context, client *redleader.Client) error {
	task := redleader.Task{Name: "gocron", StallsAfter: time.Minute, FastHandover: true}
	return client.Run(ctx, task, func(ctx context.Context, term *redleader.Term) error {
		// By default, Shutdown gives up after 10 s, and the job would overlap the successor's.
		scheduler, err := gocron.NewScheduler(gocron.WithStopTimeout(365 * 24 * time.Hour))
		if err != nil {
			return err
		}
		defer scheduler.Shutdown() // waits for the running jobs

		job := gocron.NewTask(func() {
			if err := cleanUp(term.Context(), term.Token); err != nil {
				slog.Error("the clean-up has failed", "error", err)
				return
			}
			term.Progress()
		})
		oneAtATime := gocron.WithSingletonMode(gocron.LimitModeReschedule)
		if _, err := scheduler.NewJob(gocron.CronJob("*/5 * * * * *", true), job, oneAtATime); err != nil {
			return err
		}

		// The former leader's clock may be ahead, so do not repeat its last tick.
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}

		scheduler.Start()
		<-ctx.Done()
		return nil
	})
}
