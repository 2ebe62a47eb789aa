// Command app works with the module in clients/go, and logs each execution. SIGTERM stops it.
//
//	app loop|cron|gocron DURATION     a recipe of docs/reference/go.md, whose job takes this long (recipes.go)
//	app forgetful-cron DURATION       robfig/cron without FastHandover, and without a wait for its jobs
//	app idle|hangs                    a task that only waits for its cancellation; `hangs` stalls after 6 s
//	app worker [flags] JOB…           several tasks and a check, for random faults (worker.go)
//	app mutexes|both|election ADDR…   a release in the migration from go-redsync (migration.go)
//	app redsync-idle ADDR…            like `idle` under a go-redsync mutex, which SIGUSR1 unlocks
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"redleader.invalid/redleader"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	if err := run(ctx, os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, mode string, arguments []string) error {
	var client redleader.Client
	recipes := map[string]func(context.Context, *redleader.Client) error{
		"loop": runLoop, "cron": runCron, "gocron": runGocron, "forgetful-cron": runForgetfulCron,
	}

	switch mode {
	case "idle":
		return client.Run(ctx, redleader.Task{Name: "idle", StallsAfter: 10 * time.Minute, FastHandover: true}, idle)
	case "hangs":
		return client.Run(ctx, redleader.Task{Name: "relay", StallsAfter: 6 * time.Second}, idle)
	case "worker":
		return runWorker(ctx, &client, arguments)
	case "mutexes", "both", "election":
		return runRelease(ctx, &client, mode, arguments)
	case "redsync-idle":
		return idleUnderMutex(ctx, arguments)
	}

	recipe, found := recipes[mode]
	if !found {
		return fmt.Errorf("unknown mode %q", mode)
	}
	var err error
	if jobDuration, err = time.ParseDuration(arguments[0]); err != nil {
		return err
	}
	return recipe(ctx, &client)
}

func idle(ctx context.Context, term *redleader.Term) error {
	e := begin("idle", term.Token)
	<-ctx.Done()
	e.extend()
	return nil
}
