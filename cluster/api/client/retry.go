package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	// lostLeaders is how many leaders may be lost while they work on one request.
	lostLeaders = 3
)

// postAcrossHandover repeats a request that is safe to repeat while the members refuse it for lack of a leader, and
// when its answer is lost. Members that know no leader wait for one before they answer, so only quick refusals are
// repeated more than once, unless each is of a leader that had the request.
func (c *Client) postAcrossHandover(
	ctx context.Context, path string, in any, header http.Header,
) (*http.Response, error) {
	data, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", path, err)
	}
	_, isQuestion := header["X-Idempotency-Key"]
	mayRepeat := isQuestion || header.Get("Idempotency-Key") != ""
	stop, _ := ctx.Value(stopRetryKey{}).(<-chan struct{})
	var until time.Time
	inDoubt := false
	for losses := 0; ; {
		resp, wasSent, err := c.tryMembers(ctx, http.MethodPost, path, data, header)
		if err == nil {
			return resp, nil
		}
		refusal, answered := errors.AsType[*wire.Error](err)
		isLost := wasSent && c.remote || answered && refusal.Code == wire.CodeUnavailable
		if isLost {
			losses++
		}
		if until.IsZero() || isLost && losses <= lostLeaders {
			until = time.Now().Add(handoverTries * handoverPause)
		}
		if inDoubt = inDoubt || wasSent && !isQuestion; inDoubt {
			err = withUnknownOutcome(err)
		}
		if !mayRepeat || !shouldFailOver(err) || !answered && losses == 0 || !time.Now().Before(until) {
			return nil, err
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
