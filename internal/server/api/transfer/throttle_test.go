package transfer

import (
	"testing"
	"time"
)

func TestUploadsShareOneRate(t *testing.T) {
	var shared Throttle
	now := time.Now()
	first, second := shared.pause(now, uploadRate), shared.pause(now, uploadRate)
	if later := shared.pause(now.Add(time.Hour), uploadRate); second-first != time.Second || later != first {
		t.Errorf("pauses of %s and %s, and an hour later %s", first, second, later)
	}
}
