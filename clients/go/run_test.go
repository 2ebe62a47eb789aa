// These tests use the fake election, because they assert exact times. tests/it/go_client has those with real sidecars.
package redleader_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"redleader.invalid/redleader"
	"redleader.invalid/redleader/redleadertest"
)

var (
	ordinary = redleader.Task{Name: "job"}
	fast     = redleader.Task{Name: "job", FastHandover: true}
)

// A call is one run of the task. It lasts until the test sends its result.
type call struct {
	ctx    context.Context
	term   *redleader.Term
	result chan<- error
}

// A trial is a task under a fake election, with a record of its requests, its log and its abort.
type trial struct {
	*redleadertest.Election
	t      *testing.T
	fake   http.RoundTripper
	calls  chan call
	stop   func()
	ended  chan struct{}
	aborts chan time.Time

	mu        sync.Mutex
	requests  []*url.URL
	log       strings.Builder
	isFailing bool
}

// try runs a test in a bubble, in which the task has asked once as a standby.
func try(t *testing.T, task redleader.Task, test func(*testing.T, *trial)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		r := &trial{Election: redleadertest.NewElection(t), t: t, stop: stop}
		r.calls, r.ended, r.aborts = make(chan call, 1), make(chan struct{}), make(chan time.Time, 1)
		r.fake, r.Client.Transport = r.Client.Transport, r
		r.Client.Logger = slog.New(slog.NewTextHandler(r, nil))
		r.Client.Abort = func(error) { r.aborts <- time.Now() }

		go func() {
			defer close(r.ended)
			if err := r.Client.Run(ctx, task, r.work); err != nil {
				t.Error(err)
			}
		}()
		t.Cleanup(func() { <-r.ended })

		synctest.Wait()
		test(t, r)
		if len(r.aborts) > 0 {
			t.Error("the process would have exited")
		}
	})
}

func (r *trial) work(ctx context.Context, term *redleader.Term) error {
	result := make(chan error)
	r.calls <- call{ctx, term, result}
	select {
	case err := <-result:
		return err
	case <-r.t.Context().Done():
		return nil
	}
}

func (r *trial) RoundTrip(request *http.Request) (*http.Response, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isFailing {
		return nil, errors.New("connection refused")
	}
	r.requests = append(r.requests, request.URL)
	return r.fake.RoundTrip(request)
}

func (r *trial) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

func (r *trial) killSidecar() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isFailing = true
}

// queries waits for the task, and returns the queries of its requests for a path.
func (r *trial) queries(path string) (queries []url.Values) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, request := range r.requests {
		if request.Path == path {
			queries = append(queries, request.Query())
		}
	}
	return queries
}

func (r *trial) lastAsked() url.Values {
	queries := r.queries("/leader")
	return queries[len(queries)-1]
}

func (r *trial) logged(text string) int {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Count(r.log.String(), text)
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func causeOf(ctx context.Context) error {
	synctest.Wait()
	return context.Cause(ctx)
}

func TestATaskFollowsTheLeadershipWithoutPolling(t *testing.T) {
	try(t, ordinary, func(t *testing.T, r *trial) {
		expect(t, "calls of a standby", len(r.calls), 0)

		began := time.Now()
		token := r.Elect()
		c := <-r.calls
		expect(t, "token", c.term.Token, token)

		r.Depose()
		expect(t, "cause", causeOf(c.ctx), redleader.ErrLost)
		expect(t, "cause for jobs", causeOf(c.term.Context()), redleader.ErrLost)
		expect(t, "delay", time.Since(began), 0)
	})
}

func TestANewTokenCancelsTheCallAndWaitsForItsEnd(t *testing.T) {
	try(t, fast, func(t *testing.T, r *trial) {
		r.Elect()
		first := <-r.calls
		token := r.Elect()
		expect(t, "cause", causeOf(first.ctx), redleader.ErrLost)

		time.Sleep(2 * time.Second)
		expect(t, "calls during the first", len(r.calls), 0)
		first.result <- nil
		expect(t, "token", (<-r.calls).term.Token, token)
	})
}

func TestAnOrdinaryTaskIsNotAwaitedAndWithdrawsNothing(t *testing.T) {
	try(t, ordinary, func(t *testing.T, r *trial) {
		r.Elect()
		c := <-r.calls
		r.PlanHandover()
		expect(t, "cause", causeOf(c.ctx), nil)
		expect(t, "query", r.lastAsked().Encode(), "for=4000ms")

		r.Depose()
		c.result <- nil
		expect(t, "withdrawals", len(r.queries("/leader/done")), 0)
	})
}

func TestAPlannedHandoverWaitsForAFastTask(t *testing.T) {
	try(t, fast, func(t *testing.T, r *trial) {
		r.Elect()
		c := <-r.calls
		r.PlanHandover()
		expect(t, "cause", causeOf(c.ctx), redleader.ErrHandover)

		time.Sleep(20 * time.Second)
		asked := r.lastAsked()
		expect(t, "finish", asked.Get("finish"), "true")
		expect(t, "cause for jobs", causeOf(c.term.Context()), nil)
		expect(t, "withdrawals during the job", len(r.queries("/leader/done")), 0)

		c.result <- context.Cause(c.ctx)
		expect(t, "withdrawal", r.queries("/leader/done")[0].Encode(), "promise="+asked.Get("promise")+"&token=1")
		expect(t, "failures", r.logged("has failed"), 0)

		time.Sleep(5 * time.Second)
		expect(t, "later calls", len(r.calls), 0)
		expect(t, "later query", r.lastAsked().Encode(), "for=0ms")
		expect(t, "logged secrets", r.logged(asked.Get("promise")), 0)
	})
}

func TestAStoppingAppFinishesItsJobButIsNotAwaited(t *testing.T) {
	try(t, fast, func(t *testing.T, r *trial) {
		r.Elect()
		c := <-r.calls
		r.stop()
		expect(t, "cause", causeOf(c.ctx), context.Canceled)

		time.Sleep(20 * time.Second)
		expect(t, "finish", r.lastAsked().Get("finish"), "false")
		expect(t, "cause for jobs", causeOf(c.term.Context()), nil)

		c.result <- nil
		<-r.ended
		expect(t, "withdrawals", len(r.queries("/leader/done")), 1)
	})
}

func TestWithoutAnswersATaskIsCancelledAndAbortedWithinItsValidity(t *testing.T) {
	try(t, fast, func(t *testing.T, r *trial) {
		promised := time.Now()
		r.Elect()
		c := <-r.calls
		r.killSidecar()

		<-c.ctx.Done()
		expect(t, "cancellation", time.Since(promised), 2900*time.Millisecond)
		expect(t, "abort", (<-r.aborts).Sub(promised), 3900*time.Millisecond)
		expect(t, "warnings", r.logged("no redleader sidecar answers"), 1)
	})
}

func TestAFailedTaskIsLoggedAndCalledAgainAfterASecond(t *testing.T) {
	try(t, fast, func(t *testing.T, r *trial) {
		began := time.Now()
		r.Elect()
		first := <-r.calls
		secret := r.lastAsked().Get("promise")
		first.result <- errors.New("the broker is unavailable")
		expect(t, "cause for leftover work", causeOf(first.term.Context()), context.Canceled)
		expect(t, "logged errors", r.logged("the broker is unavailable"), 1)

		<-r.calls
		expect(t, "pause", time.Since(began), time.Second)
		expect(t, "same secret", r.lastAsked().Get("promise") == secret, false)
	})
}

func TestNamedWorkReportsItsProgressUntilItIsStopped(t *testing.T) {
	try(t, redleader.Task{Name: "job", StallsAfter: time.Minute}, func(t *testing.T, r *trial) {
		expect(t, "a standby's query", r.lastAsked().Encode(), "for=4000ms&stallsAfter=60000ms&work=job")

		r.Elect()
		c := <-r.calls
		c.term.Progress()
		time.Sleep(2 * time.Second)
		expect(t, "progress", r.lastAsked().Get("progress"), "2000ms")

		r.stop()
		c.result <- nil
		expect(t, "the end", r.queries("/leader/done")[0].Encode(), "work=job")
	})
}

func TestAnInvalidTaskIsAnError(t *testing.T) {
	for _, task := range []redleader.Task{{}, {Name: "two words"}, {Name: "job\n"}, {Name: "job", StallsAfter: -1}} {
		err := redleadertest.NewElection(t).Client.Run(t.Context(), task, nil)
		expect(t, "names the field", err != nil && strings.Contains(err.Error(), "Task."), true)
	}
}

func TestACheckNeedsTheLeadershipAndTheWholeValidity(t *testing.T) {
	election := redleadertest.NewElection(t)
	_, err := election.Client.Check(t.Context(), time.Second)
	expect(t, "a standby's error", err, redleader.ErrNotLeading)

	want := election.Elect()
	token, err := election.Client.Check(t.Context(), 3*time.Second)
	expect(t, "token", token, want)
	expect(t, "error", err, nil)

	for _, d := range []time.Duration{-1, 3001 * time.Millisecond} {
		token, err = election.Client.Check(t.Context(), d)
		expect(t, "fails", token == 0 && err != nil, true)
	}
}
