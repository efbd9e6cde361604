package backup

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceTakesWritesOfManySeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		n, err := Pace(t.Context(), io.Discard, func() int64 { return 1000 }).Write(make([]byte, 4500))
		if took := time.Since(begun); n != 4500 || err != nil || took != 4500*time.Millisecond {
			t.Errorf("%d bytes in %s: %v", n, took, err)
		}
	})
}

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
