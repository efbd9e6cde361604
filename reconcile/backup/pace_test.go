package backup

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Pace(t.Context(), io.Discard, func() int64 { return 1000 })
		for _, want := range []int{60_000, 61_000} { // A long pause earns one second.
			written := 0
			for begun := time.Now(); time.Since(begun) < time.Minute; {
				n, _ := w.Write(make([]byte, 500))
				written += n
			}
			if time.Sleep(time.Hour); written != want {
				t.Errorf("%d bytes in a minute, want %d", written, want)
			}
		}
	})
}
