package libvirt

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSilenceCountsOnlyWhileAnAnswerIsOwed(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct{ asked, answered, limit, ends time.Duration }{
		"no request":                     {never, never, time.Minute, never},
		"no answer":                      {0, never, time.Minute, time.Minute},
		"no answer to a flush":           {0, never, 3 * time.Minute, 3 * time.Minute},
		"a slow flush":                   {0, 150 * time.Second, 3 * time.Minute, never},
		"a request just before a look":   {119 * time.Second, 121 * time.Second, time.Minute, never},
		"no answer after a long silence": {119 * time.Second, never, time.Minute, 3 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), never)
			defer cancel()
			awaitSilence(ctx, time.Minute, func() int64 { return min(int64(time.Since(began)/c.answered), 1) },
				func() time.Duration {
					if now := time.Since(began); now < c.asked || now >= c.answered || now >= never {
						return 0
					}
					return c.limit
				})
			if got := time.Since(began); got != c.ends {
				t.Errorf("%s: it ends after %s, want %s", name, got, c.ends)
			}
		})
	}
}
