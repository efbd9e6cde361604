package transfer

import (
	"context"

	"golang.org/x/time/rate"
)

// Large uploads are rate-limited. At full speed they would leave neither processor nor network for raft's heartbeats.
const (
	uploadRate  = 64 << 20 // bytes per second, for all large uploads to one member together
	unthrottled = 1 << 20  // bytes at the start of each upload that aren't limited; most uploads are smaller
)

// NewThrottle returns the limiter that the large uploads to one member share.
func NewThrottle() *rate.Limiter { return rate.NewLimiter(uploadRate, unthrottled) }

// throttle waits until some bytes that were received are within the rate.
func throttle(limiter *rate.Limiter, bytes int) {
	for ; bytes > 0; bytes -= limiter.Burst() {
		_ = limiter.WaitN(context.Background(), min(bytes, limiter.Burst())) // Only a context's end fails it.
	}
}
