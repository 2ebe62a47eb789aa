// Command peer runs go-redsync as a contender in tests and benchmarks.
//
//	peer hold     [flags] NAME ADDR…   lock; hold until stdin ends or -for has passed, extending if -extend; unlock
//	peer contend  [flags] NAME ADDR…   lock, hold for -hold and unlock, until stdin ends or -locks times; with
//	                                   -counter, count the holders on that server and read the key on all nodes
//	peer wait     [flags] NAME ADDR…   wait in Lock with unlimited tries, then unlock
//	peer side     [flags] NAME ADDR…   one side of `make bench`, which serves requests from stdin (side.go)
//	peer crowd    [flags] NAME ADDR…   -count contenders that lock for -hold each, for `make bench` (crowd.go)
//
// The first three modes print one JSON object per line. Times are on CLOCK_BOOTTIME, so tests can compare them with
// redleader's.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand"
	"os"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"
)

// settings are the flags, the lock's name and the nodes' addresses.
type settings struct {
	ttl       time.Duration
	hold      time.Duration
	atMost    time.Duration
	extend    time.Duration
	count     int
	locks     int
	retry     time.Duration
	counter   string
	name      string
	addresses []string
}

func main() {
	modes := map[string]func(context.Context, settings) error{
		"hold": hold, "contend": contend, "wait": wait, "side": side, "crowd": crowd,
	}
	if len(os.Args) < 2 || modes[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: peer hold|contend|wait|tasks|side|crowd [flags] NAME ADDR...")
		os.Exit(64)
	}
	var s settings
	flags := flag.NewFlagSet(os.Args[1], flag.ExitOnError)
	flags.DurationVar(&s.ttl, "ttl", 8*time.Second, "expiry of the lock")
	flags.DurationVar(&s.hold, "hold", 100*time.Millisecond, "contend, tasks, crowd: how long it is held each time")
	flags.DurationVar(&s.atMost, "for", time.Hour, "end after this long")
	flags.DurationVar(&s.extend, "extend", 0, "hold, tasks: extend this often; 0 never")
	flags.IntVar(&s.locks, "locks", 0, "contend: end after so many; 0 never")
	flags.DurationVar(&s.retry, "retry", 0, "contend: retry after up to this long, and pause as long after each lock; 0 as the library does")
	flags.StringVar(&s.counter, "counter", "", "contend: address of a server that counts who is inside")
	flags.IntVar(&s.count, "count", 2, "crowd: how many contenders")
	if err := flags.Parse(os.Args[2:]); err != nil || flags.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "a lock's name and at least one address are needed")
		os.Exit(64)
	}
	s.name, s.addresses = flags.Arg(0), flags.Args()[1:]

	ctx, cancel := context.WithTimeout(context.Background(), s.atMost)
	defer cancel()
	if os.Args[1] != "side" {
		go func() {
			// Stop when the test closes stdin or dies.
			_, _ = io.Copy(io.Discard, os.Stdin)
			cancel()
		}()
	}
	if err := modes[os.Args[1]](ctx, s); err != nil {
		say(map[string]any{"event": "failed", "error": err.Error()})
		os.Exit(1)
	}
}

// mutex creates an independent contender with its own connections and value.
func (s settings) mutex(options ...redsync.Option) *redsync.Mutex {
	pools := make([]redsyncredis.Pool, 0, len(s.addresses))
	for _, address := range s.addresses {
		pools = append(pools, goredis.NewPool(redis.NewClient(&redis.Options{Addr: address})))
	}
	options = append([]redsync.Option{redsync.WithExpiry(s.ttl)}, options...)
	return redsync.New(pools...).NewMutex(s.name, options...)
}

func hold(ctx context.Context, s settings) error {
	mutex := s.mutex()
	if err := mutex.LockContext(ctx); err != nil {
		return err
	}
	say(map[string]any{"event": "locked", "boot_ms": bootMillis(), "value": mutex.Value()})
	every := s.extend
	if every <= 0 {
		every = s.atMost
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
			if s.extend <= 0 {
				continue
			}
			if ok, err := mutex.ExtendContext(ctx); ctx.Err() == nil && (!ok || err != nil) {
				say(map[string]any{"event": "lost", "boot_ms": bootMillis(), "error": fmt.Sprint(err)})
				return nil
			}
		}
	}
	unlock(mutex)
	return nil
}

func contend(ctx context.Context, s settings) error {
	options := []redsync.Option{redsync.WithTries(math.MaxInt32)}
	if s.retry > 0 {
		options = append(options, redsync.WithRetryDelayFunc(func(int) time.Duration {
			return time.Duration(rand.Int63n(int64(s.retry))) + time.Millisecond
		}))
	}
	mutex := s.mutex(options...)
	inside := s.section()
	for locks := 0; ctx.Err() == nil && (s.locks == 0 || locks < s.locks); locks++ {
		if err := mutex.LockContext(ctx); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			say(map[string]any{"event": "refused", "boot_ms": bootMillis(), "error": err.Error()})
			continue
		}
		// until_boot_ms is the end of the lock's validity, according to the library.
		locked := bootMillis()
		until := locked + time.Until(mutex.Until()).Milliseconds()
		event := map[string]any{"event": "locked", "boot_ms": locked, "until_boot_ms": until, "value": mutex.Value()}
		if err := inside.enter(ctx, event, mutex); err != nil {
			return err
		}
		say(event)
		select {
		case <-ctx.Done():
		case <-time.After(s.hold):
		}
		if err := inside.leave(ctx); err != nil {
			return err
		}
		unlock(mutex)
		if s.retry > 0 {
			// Give the other contenders a chance.
			time.Sleep(time.Duration(rand.Int63n(int64(s.retry))) + time.Millisecond)
		}
	}
	return nil
}

// section is the critical section: a counter that must never exceed one, and a list of the holders in order.
type section struct {
	counter *redis.Client
	nodes   []*redis.Client
	name    string
}

func (s settings) section() *section {
	if s.counter == "" {
		return nil
	}
	guarded := &section{counter: redis.NewClient(&redis.Options{Addr: s.counter}), name: s.name}
	for _, address := range s.addresses {
		guarded.nodes = append(guarded.nodes, redis.NewClient(&redis.Options{Addr: address}))
	}
	return guarded
}

// enter increments the counter, and records how many nodes hold our value and the shortest TTL of those keys.
func (s *section) enter(ctx context.Context, event map[string]any, mutex *redsync.Mutex) error {
	if s == nil {
		return nil
	}
	inside, err := s.counter.Incr(ctx, "inside").Result()
	if err != nil {
		return err
	}
	held, shortest := 0, time.Duration(math.MaxInt64)
	for _, node := range s.nodes {
		value, err := node.Get(ctx, s.name).Result()
		if err != nil || value != mutex.Value() {
			continue
		}
		left, err := node.PTTL(ctx, s.name).Result()
		if err != nil {
			return err
		}
		held, shortest = held+1, min(shortest, left)
	}
	event["inside"], event["held"], event["pttl_ms"] = inside, held, shortest.Milliseconds()
	event["left_ms"] = time.Until(mutex.Until()).Milliseconds()
	return nil
}

func (s *section) leave(ctx context.Context) error {
	if s == nil {
		return nil
	}
	if err := s.counter.RPush(ctx, "order", "go").Err(); err != nil {
		return err
	}
	return s.counter.Decr(ctx, "inside").Err()
}

func wait(ctx context.Context, s settings) error {
	mutex := s.mutex(redsync.WithTries(math.MaxInt32))
	say(map[string]any{"event": "waiting", "boot_ms": bootMillis()})
	if err := mutex.LockContext(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	say(map[string]any{"event": "locked", "boot_ms": bootMillis(), "value": mutex.Value()})
	unlock(mutex)
	return nil
}

// unlock uses its own context, because the mode's context is already cancelled when a hold ends.
func unlock(mutex *redsync.Mutex) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	at := bootMillis()
	ok, err := mutex.UnlockContext(ctx)
	event := map[string]any{"event": "unlocked", "boot_ms": at, "ok": ok}
	if err != nil {
		event["error"] = err.Error()
	}
	say(event)
}

func say(event map[string]any) {
	line, err := json.Marshal(event)
	if err != nil {
		panic(err)
	}
	fmt.Println(string(line))
}

func bootMillis() int64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic(err)
	}
	return now.Nano() / int64(time.Millisecond)
}
