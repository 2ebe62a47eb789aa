// Runs each slot of a schedule once, and catches up on those that were due while nobody led. See README.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"redleader.invalid/redleader"
)

const (
	firstSlot = `INSERT INTO schedules VALUES ('report', date_bin($1, now(), '2000-01-01 03:00Z')) ON CONFLICT DO NOTHING`
	nextSlot  = `UPDATE schedules SET finished = finished + $1
		WHERE name = 'report' AND finished + $1 <= now() RETURNING finished`
)

var period = cmp.Or(os.Getenv("PERIOD"), "24 hours")

// work stands for yours. Only writes through db are fenced.
func work(ctx context.Context, db pgx.Tx, slot time.Time) error {
	_, err := db.Exec(ctx, "INSERT INTO reports VALUES ($1)", slot)
	return err
}

// runNextSlot does the work of the next slot if it is due, in the transaction that records it.
func runNextSlot(ctx context.Context, db pgx.Tx, token int64) error {
	if _, err := db.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '5s'"); err != nil {
		return err
	}
	if _, err := db.Exec(ctx, "SELECT redleader_fence('my-job', $1)", token); err != nil {
		return err
	}
	if _, err := db.Exec(ctx, firstSlot, period); err != nil {
		return err
	}

	var slot time.Time
	switch err := db.QueryRow(ctx, nextSlot, period).Scan(&slot); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return err
	}
	return work(ctx, db, slot)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	// At most one call begins each second.
	var client redleader.Client
	task := redleader.Task{Name: "report", StallsAfter: 10 * time.Minute, FastHandover: true}
	err = client.Run(ctx, task, func(_ context.Context, term *redleader.Term) error {
		job := term.Context()
		if err := pgx.BeginFunc(job, pool, func(db pgx.Tx) error { return runNextSlot(job, db, term.Token) }); err != nil {
			return err
		}
		term.Progress()
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
