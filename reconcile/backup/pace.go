package backup

import (
	"context"
	"io"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// longestBurst is how much lost time a paced writer makes up for.
const longestBurst = time.Second

// Pace returns a writer that waits before each write to w until the bytes so far are within a rate. It asks for the
// rate each time, in bytes a second, or 0 for no limit.
func Pace(ctx context.Context, w io.Writer, rate func() int64) io.Writer {
	paidUntil := time.Now()
	return writerFunc(func(data []byte) (int, error) {
		if rate := rate(); rate > 0 {
			if time.Since(paidUntil) > longestBurst {
				paidUntil = time.Now().Add(-longestBurst)
			}
			paidUntil = paidUntil.Add(time.Duration(len(data)) * time.Second / time.Duration(rate))
			if loop.Sleep(ctx, time.Until(paidUntil)) != nil {
				return 0, context.Cause(ctx)
			}
		}
		return w.Write(data)
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(data []byte) (int, error) { return f(data) }
