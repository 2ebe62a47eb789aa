// Package redleadertest replaces the sidecar in unit tests. It opens no socket, so it also works under
// [testing/synctest], where the waits of a task take no time.
package redleadertest

import (
	"context"
	"encoding/json/v2"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"redleader.invalid/redleader"
)

// maxValidity is what a sidecar with the default TTL can promise at any time.
const maxValidity = 4 * time.Second

// An Election is a fake sidecar. Checks follow its methods at once, and tasks in the background, as in production.
type Election struct {
	// Client asks this election. It fails the test where a real one would exit the process.
	Client *redleader.Client

	mu    sync.Mutex
	state state
	// changed is closed and replaced at each change of the state.
	changed chan struct{}
}

// A state has the fields of /leader that a client reads.
type state struct {
	Leading         bool  `json:"leading"`
	HandoverPlanned bool  `json:"handoverPlanned"`
	Token           int64 `json:"token"`
	ValidForMs      int64 `json:"validForMs"`
}

// NewElection returns an election in which this process is a standby. Its tasks must return before the test ends.
func NewElection(t testing.TB) *Election {
	e := &Election{changed: make(chan struct{})}
	e.Client = &redleader.Client{
		URL:       "http://redleader.invalid",
		Logger:    slog.New(slog.NewTextHandler(t.Output(), nil)),
		Transport: transport{e},
		Abort:     func(err error) { t.Error(err) },
	}
	return e
}

// Elect begins a new leadership, and returns its fencing token. That cancels the tasks of an earlier one.
func (e *Election) Elect() int64 {
	return e.update(func(s state) state { return state{Leading: true, Token: s.Token + 1} }).Token
}

// PlanHandover cancels a leader's tasks with FastHandover, with [redleader.ErrHandover]. They may then take until
// Depose or Elect.
func (e *Election) PlanHandover() {
	e.update(func(s state) state { return state{Leading: s.Leading, HandoverPlanned: s.Leading, Token: s.Token} })
}

// Depose ends the leadership, which cancels the tasks with [redleader.ErrLost].
func (e *Election) Depose() {
	e.update(func(s state) state { return state{Token: s.Token} })
}

func (e *Election) update(change func(state) state) state {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.state = change(e.state)
	close(e.changed)
	e.changed = make(chan struct{})
	return e.state
}

func (e *Election) current() (state, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.state, e.changed
}

// A transport answers the client's requests, and keeps RoundTrip out of the methods of an [Election].
type transport struct{ election *Election }

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := request.Context().Err(); err != nil {
		return nil, err
	}

	response := httptest.NewRecorder()
	switch request.URL.Path {
	case "/leader":
		validity, err := time.ParseDuration(request.URL.Query().Get("for"))
		if err != nil {
			return nil, err
		}
		s, _ := t.election.current()
		s.ValidForMs = min(validity, maxValidity).Milliseconds()
		if err := json.MarshalWrite(response, s); err != nil {
			return nil, err
		}

	case "/leader/stream":
		events, writer := io.Pipe()
		go func() { writer.CloseWithError(t.writeEvents(request.Context(), writer)) }()
		return &http.Response{StatusCode: http.StatusOK, Body: events}, nil

	default:
		response.WriteHeader(http.StatusNoContent)
	}
	return response.Result(), nil
}

// writeEvents writes an event now and after each change, until ctx ends or the reader is closed.
func (t transport) writeEvents(ctx context.Context, writer io.Writer) error {
	for {
		_, changed := t.election.current()
		if _, err := io.WriteString(writer, "data: {}\n\n"); err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
