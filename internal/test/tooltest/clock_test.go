package tooltest

import (
	"testing"
	"time"
)

func TestSteppedTime(t *testing.T) {
	now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	before, after := SteppedTime(now, 0), SteppedTime(now.Add(time.Second), -time.Hour)
	if !before.Equal(now) || after.Sub(before) != time.Second || after.Round(0).Sub(now) != time.Second-time.Hour {
		t.Errorf("%s is followed by %s", before, after)
	}
}
