// Calls the PostgreSQL fence with pgx in its default configuration. tests/it/library/fence/drivers.rs has the contract.
// The arguments are further settings of the connection.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	fence         = "SELECT redleader_fence('job', $1)"
	write         = "INSERT INTO journal VALUES ($1)"
	fenceAndWrite = "INSERT INTO journal SELECT $2 FROM redleader_fence('job', $1)"
	token         = 1
)

type executor interface {
	Exec(ctx context.Context, sql string, arguments ...any) (pgconn.CommandTag, error)
}

func fenceThenWrite(ctx context.Context, db executor, name string) error {
	if _, err := db.Exec(ctx, fence, token); err != nil {
		return err
	}
	_, err := db.Exec(ctx, write, name)
	return err
}

func report(name string, err error) {
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok {
		fmt.Println(name, failure.Code)
	} else if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	db, err := pgx.Connect(ctx, strings.Join(os.Args[1:], " "))
	if err != nil {
		log.Fatal(err)
	}

	report("autocommit", fenceThenWrite(ctx, db, "autocommit"))

	report("transaction", pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		return fenceThenWrite(ctx, tx, "transaction")
	}))

	report("savepoint", pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		return pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error { return fenceThenWrite(ctx, nested, "savepoint") })
	}))

	var pipeline pgx.Batch
	pipeline.Queue(fence, token)
	pipeline.Queue(write, "pipeline")
	report("pipeline", db.SendBatch(ctx, &pipeline).Close())

	_, err = db.Exec(ctx, fenceAndWrite, token, "statement")
	report("statement", err)
}
