package backup

import (
	"context"
	"io"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/novaplan/novaplan/internal/loop"
)

// Pace returns a writer that waits before each write to w until the bytes so far are within a bandwidth. It asks for
// that each time, in bytes a second, or 0 for no limit. It makes up for one second of lost time at most.
func Pace(ctx context.Context, w io.Writer, bandwidth func() int64) io.Writer {
	limiter := rate.NewLimiter(0, 0)
	return writerFunc(func(data []byte) (int, error) {
		if perSecond := int(bandwidth()); perSecond > 0 {
			limiter.SetLimit(rate.Limit(perSecond))
			limiter.SetBurst(perSecond)
			for piece := range slices.Chunk(data, perSecond) {
				// WaitN would fail before a deadline has come, and without the context's cause.
				if loop.Sleep(ctx, limiter.ReserveN(time.Now(), len(piece)).Delay()) != nil {
					return 0, context.Cause(ctx)
				}
			}
		}
		return w.Write(data)
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(data []byte) (int, error) { return f(data) }
