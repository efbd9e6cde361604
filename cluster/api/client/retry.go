package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// busyWait is how long a request is retried while the server reports that it is busy.
const busyWait = 5 * time.Minute

// sendWithRetry sends a request to one address and, while the server is busy, repeats it after Retry-After. Trying
// other members wouldn't help, because they would forward it to the same leader.
func (c *Client) sendWithRetry(
	ctx context.Context, base, method, path string, data []byte, header http.Header,
) (*http.Response, error) {
	until := time.Now().Add(busyWait)
	for try := 0; ; try++ {
		resp, err := c.send(ctx, base, method, path, data, header)
		if err != nil || resp.StatusCode < http.StatusBadRequest {
			return resp, err
		}
		refusal := decodeError(resp)
		resp.Body.Close()
		wait, ok := retryAfter(resp)
		if !ok || wait > time.Until(until) {
			return nil, c.explainOlderServer(ctx, base, method, path, refusal)
		}
		if try == 0 && c.waiting != nil {
			c.waiting(refusal)
		}
		// Jitter keeps clients that were refused together from retrying together.
		spread := rand.N(time.Duration(min(try+1, 10)) * time.Second / 2)
		stop, _ := ctx.Value(stopRetryKey{}).(<-chan struct{})
		select {
		case <-stop:
			return nil, refusal
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait + spread):
		}
	}
}

// A leader refuses writes while it hands leadership over, and every other member forwards to it.
const (
	handoverPause = 250 * time.Millisecond
	handoverTries = 6
)

// postAcrossHandover repeats a request that has an idempotency key while the members refuse it for lack of a leader.
// Members that know no leader wait for one before they answer, so only quick refusals are repeated more than once.
func (c *Client) postAcrossHandover(
	ctx context.Context, path string, in any, header http.Header,
) (*http.Response, error) {
	stop, _ := ctx.Value(stopRetryKey{}).(<-chan struct{})
	var until time.Time
	for {
		resp, err := c.do(ctx, http.MethodPost, path, in, header)
		if until.IsZero() {
			until = time.Now().Add(handoverTries * handoverPause)
		}
		refusal, answered := errors.AsType[*wire.Error](err)
		if !answered || !shouldFailOver(refusal) || header.Get("Idempotency-Key") == "" || !time.Now().Before(until) {
			return resp, err
		}
		select {
		case <-stop:
			return nil, err
		case <-ctx.Done():
			return nil, err
		case <-time.After(handoverPause):
		}
	}
}

type stopRetryKey struct{}

// RetryUntil returns a context whose requests aren't retried on a busy server once stop is closed. Unlike cancellation,
// this doesn't lose the response to a request that the server has accepted.
func RetryUntil(ctx context.Context, stop <-chan struct{}) context.Context {
	return context.WithValue(ctx, stopRetryKey{}, stop)
}

// retryAfter returns the pause that a response asks for, or false if retrying is pointless.
func retryAfter(resp *http.Response) (time.Duration, bool) {
	busy := resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable
	if !busy || resp.Header.Get("WWW-Authenticate") != "" { // a wrong token stays wrong
		return 0, false
	}
	value := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(value) // a proxy may send a date
	return max(0, time.Until(at)), err == nil
}
