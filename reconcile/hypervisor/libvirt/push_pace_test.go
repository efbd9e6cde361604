package libvirt

import (
	"testing"
	"time"
)

// TestPushPaceCountsDataAndNotHoles models a job that copies 1 GiB at each end of a disk of 4 TiB.
func TestPushPaceCountsDataAndNotHoles(t *testing.T) {
	const limit, data, size, fastest = 10 << 20, 1 << 30, 4 << 40, 50 << 20
	pace := pushPace{limit: limit}
	var at, written, allowed int64
	for at < size {
		step := pace.next(written, time.Second/10) / 10
		if at >= data && at < size-data {
			at = min(at+step, size-data)
		} else {
			at, written = at+min(step, fastest), written+min(step, fastest)
		}
		if allowed += limit / 10; written > allowed+fastest || allowed > 2*data*11/10 {
			t.Fatalf("at %d it has written %d bytes, and might have written %d", at, written, allowed)
		}
	}
}
