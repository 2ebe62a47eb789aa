package redleader

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

const (
	defaultURL       = "http://127.0.0.1:9797"
	requestTimeout   = time.Second
	maxResponseBytes = 1 << 20
	// year is the longest duration that the sidecar accepts.
	year = 365 * 24 * time.Hour
)

// errStatus means that the sidecar has answered with an error.
var errStatus = errors.New("redleader: the sidecar has rejected a request")

// An answer is the sidecar's reply to a request for a validity.
type answer struct {
	isLeading         bool
	isHandoverPlanned bool
	token             int64
	validity          time.Duration
	// No other replica is elected before validUntil.
	validUntil time.Time
	// workError is the reason why the named work is not monitored, if any.
	workError string
}

// ask requests a promise that no other replica is elected within validity.
func (c *Client) ask(ctx context.Context, validity time.Duration, query url.Values) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	query.Set("for", milliseconds(validity))
	sent := time.Now()
	body, err := c.send(ctx, http.MethodGet, "/leader", query)
	if err != nil {
		return answer{}, err
	}
	defer body.Close()

	return readAnswer(body, sent)
}

// readAnswer parses the JSON of /leader. Its validity counts from before the request, which may have been slow.
func readAnswer(body io.Reader, sent time.Time) (answer, error) {
	var report struct {
		Leading         *bool  `json:"leading"`
		HandoverPlanned bool   `json:"handoverPlanned"`
		Token           int64  `json:"token"`
		ValidForMs      uint32 `json:"validForMs"`
		WorkError       string `json:"workError"`
	}
	if err := json.UnmarshalRead(io.LimitReader(body, maxResponseBytes), &report); err != nil {
		return answer{}, fmt.Errorf("redleader: cannot read the response to /leader: %w", err)
	}
	if report.Leading == nil || *report.Leading && report.Token <= 0 {
		return answer{}, errors.New("redleader: the response to /leader is not redleader's: correct REDLEADER_URL")
	}

	// A standby reports the leader's token.
	if !*report.Leading {
		return answer{workError: report.WorkError}, nil
	}
	validity := time.Duration(report.ValidForMs) * time.Millisecond
	return answer{true, report.HandoverPlanned, report.Token, validity, sent.Add(validity), report.WorkError}, nil
}

// reportDone withdraws a promise, or ends the monitoring of named work.
func (c *Client) reportDone(ctx context.Context, query url.Values) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	body, err := c.send(ctx, http.MethodPost, "/leader/done", query)
	if err != nil {
		return err
	}
	return body.Close()
}

// readStream calls notify for each event of one connection to /leader/stream. The events promise nothing.
func (c *Client) readStream(ctx context.Context, notify func()) error {
	body, err := c.send(ctx, http.MethodGet, "/leader/stream", url.Values{"for": {"0s"}})
	if err != nil {
		return err
	}
	defer body.Close()

	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxResponseBytes)
	for lines.Scan() {
		if bytes.HasPrefix(lines.Bytes(), []byte("data:")) {
			notify()
		}
	}
	return lines.Err()
}

// send returns the body of a successful response. Unlike an [http.Client], it follows no redirect, and its errors do
// not quote the query, which has the secret of a promise.
func (c *Client) send(ctx context.Context, method, path string, query url.Values) (io.ReadCloser, error) {
	host, err := c.host()
	if err != nil {
		return nil, err
	}

	address := &url.URL{Scheme: "http", Host: host, Path: path, RawQuery: query.Encode()}
	request := &http.Request{Method: method, URL: address, Header: http.Header{}}
	response, err := c.transport().RoundTrip(request.WithContext(ctx))
	if err != nil {
		return nil, fmt.Errorf("no redleader sidecar answers at %s: start it, or correct REDLEADER_URL: %w", host, err)
	}

	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNoContent {
		response.Body.Close()
		return nil, fmt.Errorf("%w: %s has returned the status %d", errStatus, path, response.StatusCode)
	}
	return response.Body, nil
}

func (c *Client) transport() http.RoundTripper {
	if c.Transport != nil {
		return c.Transport
	}

	// A connection outlasts the pause between a task's requests, but not a Client that is no longer used.
	c.transportOnce.Do(func() {
		c.defaultTransport = &http.Transport{IdleConnTimeout: time.Second, MaxIdleConnsPerHost: 32}
	})
	return c.defaultTransport
}

// host returns the sidecar's host and port.
func (c *Client) host() (string, error) {
	text := cmp.Or(strings.TrimSpace(c.URL), strings.TrimSpace(os.Getenv("REDLEADER_URL")), defaultURL)
	address, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || address.Host == "" || *address != (url.URL{Scheme: "http", Host: address.Host}) {
		// Neither the value nor the parser's error is quoted, because it may be a Redis URL with a password.
		return "", fmt.Errorf("redleader: REDLEADER_URL or Client.URL must be the sidecar's address without a path, "+
			"such as %s", defaultURL)
	}
	return address.Host, nil
}

// milliseconds formats a duration for a query, and rounds it up.
func milliseconds(d time.Duration) string {
	return fmt.Sprintf("%dms", (d + time.Millisecond - 1).Milliseconds())
}
