package disk

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPace(t *testing.T) {
	for name, tc := range map[string]struct {
		after func(hours int64) int64
		ends  bool
	}{
		"1 Gbit/s":       {func(h int64) int64 { return h * 400 << 30 }, false},
		"a trickle":      {func(h int64) int64 { return h * mib }, true},
		"the same bytes": {func(h int64) int64 { return h % 2 * 8 << 30 }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, progress, cancel := withPace(t.Context(), "converting", convertTimeout, nil)
			defer cancel()
			for hours := range int64(11) {
				progress(tc.after(hours), 4<<40)
				<-time.After(time.Hour)
			}
			if ended := ctx.Err() != nil; ended != tc.ends {
				t.Errorf("%s: ended is %t", name, ended)
			}
		})
	}
}
