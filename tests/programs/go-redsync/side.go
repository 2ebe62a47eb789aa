package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9/logging"
)

// slow is the duration from which a step is reported immediately, since the next one may never return.
const slow = 50 * time.Millisecond

// timedMutex is one side of `make bench`. It serves requests from standard input and reports the duration of each step.
// benches/contender/protocol.rs defines the protocol.
type timedMutex struct {
	mutex   *redsync.Mutex
	rest    time.Duration
	samples map[string][]int64
}

func side(ctx context.Context, s settings) error {
	// go-redis would log every failure to reach a dead node.
	logging.Disable()
	t := timedMutex{mutex: s.mutex(), samples: map[string][]int64{}}
	requests := bufio.NewScanner(os.Stdin)
	for requests.Scan() {
		word, text, _ := strings.Cut(requests.Text(), " ")
		number, _ := strconv.Atoi(text)
		err := t.serve(ctx, word, number)
		t.tell()
		if err != nil {
			fmt.Println("failed", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("ok")
		}
	}
	return requests.Err()
}

func (t *timedMutex) serve(ctx context.Context, word string, number int) error {
	length := time.Duration(number) * time.Millisecond
	switch word {
	case "take":
		for began := time.Now(); ; {
			if err := t.timed("acquire", func() error { return t.mutex.TryLockContext(ctx) }); err != nil {
				return err
			}
			if err := t.timed("release", func() error { return granted(t.mutex.UnlockContext(ctx)) }); err != nil {
				return err
			}
			if time.Since(began) >= length {
				return nil
			}
		}
	case "hold":
		t.rest = time.Duration(number) * time.Microsecond
		return t.mutex.TryLockContext(ctx)
	case "extend":
		for began := time.Now(); time.Since(began) < length; {
			time.Sleep(t.rest)
			if err := t.timed("extend", func() error { return granted(t.mutex.ExtendContext(ctx)) }); err != nil {
				return err
			}
		}
		return nil
	case "free":
		return granted(t.mutex.UnlockContext(ctx))
	}
	return errors.New(word + " is not a request")
}

func (t *timedMutex) timed(step string, do func() error) error {
	began := time.Now()
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	took := time.Since(began)
	t.samples[step] = append(t.samples[step], took.Microseconds())
	if took >= slow {
		t.tell()
	}
	return nil
}

// tell prints and clears the samples.
func (t *timedMutex) tell() {
	for step, samples := range t.samples {
		if len(samples) > 0 {
			fmt.Println(step, strings.Trim(fmt.Sprint(samples), "[]"))
		}
		t.samples[step] = nil
	}
}

func granted(ok bool, err error) error {
	if err == nil && !ok {
		err = errors.New("refused")
	}
	return err
}
