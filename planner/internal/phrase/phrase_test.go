package phrase

import "testing"

func TestBinarySizeAndTime(t *testing.T) {
	for n, want := range map[int64]string{
		1: "1 KiB", 65536: "64 KiB", 13 << 20: "13 MiB", 1<<30 - 1: "1 GiB", 2577 << 20: "2.5 GiB", 40 << 40: "40 TiB",
	} {
		if got := Bytes(n); got != want {
			t.Errorf("Bytes(%d) = %q, want %q", n, got, want)
		}
	}
	for s, want := range map[float64]string{1: "1 s", 99: "99 s", 180: "3 min", 9000: "2.5 h"} {
		if got := Seconds(s); got != want {
			t.Errorf("Seconds(%v) = %q, want %q", s, got, want)
		}
	}
}
