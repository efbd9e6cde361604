package client

import (
	"context"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// busyWait is how long one request is tried again while the server says that it is busy.
const busyWait = 5 * time.Minute

// once asks one address. While that is too busy to take the request, it waits as long as it is told and asks again.
// Other members aren't tried then: they would pass the request on to the same leader.
func (c *Client) once(
	ctx context.Context, base, method, path string, data []byte, header http.Header,
) (*http.Response, error) {
	until := time.Now().Add(busyWait)
	for try := 0; ; try++ {
		resp, err := c.send(ctx, base, method, path, data, header)
		if err != nil || resp.StatusCode < http.StatusBadRequest {
			return resp, err
		}
		refusal := errorOf(resp)
		resp.Body.Close()
		wait, ok := retryAfter(resp)
		if !ok || wait > time.Until(until) {
			return nil, refusal
		}
		if try == 0 && c.waiting != nil {
			c.waiting(refusal)
		}
		// Those who were refused together shouldn't come back together.
		spread := rand.N(time.Duration(min(try+1, 10)) * time.Second / 2)
		giveUp, _ := ctx.Value(giveUpKey{}).(<-chan struct{})
		select {
		case <-giveUp:
			return nil, refusal
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(wait + spread):
		}
	}
}

type giveUpKey struct{}

// RetryUntil returns a context whose requests aren't sent to a busy server again once giveUp is closed. Unlike
// cancelling, that doesn't lose the answer to a request that the server has taken.
func RetryUntil(ctx context.Context, giveUp <-chan struct{}) context.Context {
	return context.WithValue(ctx, giveUpKey{}, giveUp)
}

// retryAfter returns the pause that an answer asks for, and false when asking again is of no use.
func retryAfter(resp *http.Response) (time.Duration, bool) {
	busy := resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable
	if !busy || resp.Header.Get("WWW-Authenticate") != "" { // a wrong token stays wrong
		return 0, false
	}
	said := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(said, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(said) // as a proxy may say it
	return max(0, time.Until(at)), err == nil
}
