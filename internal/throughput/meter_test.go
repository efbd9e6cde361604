package throughput

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	const mib, disk = 1 << 20, 4 << 40
	copied := func(done int64) Sample { return Sample{Done: done, Remaining: disk - done} }
	for name, tc := range map[string]struct {
		after         func(seconds int64) Sample
		rate, seconds int64
	}{
		"steady":         {func(s int64) Sample { return copied(s * 128 * mib) }, 128 * mib, 32768 - 100},
		"after a hole":   {func(s int64) Sample { return copied(min(s, 1)*disk/2 + s*128*mib) }, 128 * mib, 16384 - 100},
		"begun again":    {func(s int64) Sample { return copied(s % 95 * 128 * mib) }, 128 * mib, 32768 - 5},
		"stalled":        {func(s int64) Sample { return copied(min(s, 50) * mib) }, 0, 0},
		"crawling":       {copied, 1, 0},
		"unknown length": {func(s int64) Sample { return Sample{Done: s * mib} }, mib, 0},
		"empty pages":    {func(s int64) Sample { return Sample{Done: s, Remaining: (160 - s) * mib} }, 1, 60},
		"busy disk":      {func(s int64) Sample { return Sample{Done: s * mib, Remaining: disk + s} }, mib, 0},
		"busy memory":    {func(s int64) Sample { return Sample{Done: s * 10, Remaining: 80, DirtyRate: 6} }, 10, 20},
		"too busy":       {func(s int64) Sample { return Sample{Done: s * 10, Remaining: 80, DirtyRate: 11} }, 10, 0},
	} {
		var m Meter
		for second := range int64(101) {
			s := tc.after(second)
			s.At = time.Unix(second, 0)
			if rate, left := m.Add(s); second == 100 && (rate != tc.rate || int64(left.Seconds()) != tc.seconds) {
				t.Errorf("%s: %d bytes/s and %v, want %d and %d s", name, rate, left, tc.rate, tc.seconds)
			}
		}
	}
}
