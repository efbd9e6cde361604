package hostload

import (
	"testing"
	"time"
)

func TestCPUMeter(t *testing.T) {
	var meter CPUMeter
	now := time.Now()
	for _, step := range []struct {
		name  string
		after time.Duration
		stats Stats
		share float64
		known bool
	}{
		{"first reading", 0, Stats{"user": 900, "idle": 100}, 0, false},
		{"second", time.Minute, Stats{"user": 920, "kernel": 5, "idle": 150, "iowait": 25}, 0.25, true},
		{"too soon", time.Millisecond, Stats{"user": 921, "kernel": 5, "idle": 150, "iowait": 25}, 0.25, true},
		{"rebooted", time.Minute, Stats{"user": 10, "idle": 10}, 0, false},
		{"idle", time.Minute, Stats{"user": 10, "idle": 90}, 0, true},
		{"no fields", time.Minute, Stats{}, 0, false},
	} {
		now = now.Add(step.after)
		if share, known := meter.Update(now, step.stats); share != step.share || known != step.known {
			t.Errorf("%s: %v, %t; want %v, %t", step.name, share, known, step.share, step.known)
		}
	}
}

func TestUsedMemory(t *testing.T) {
	for _, test := range []struct {
		stats Stats
		want  int64
	}{
		{Stats{"total": 8192, "free": 1024, "buffers": 1024, "cached": 3072}, 3},
		{Stats{"total": 8192, "free": 1024, "cached": 8192}, 0},
		{Stats{"total": 8192}, 0},
	} {
		if got := UsedMemoryMiB(test.stats); got != test.want {
			t.Errorf("%v: %d MiB, want %d", test.stats, got, test.want)
		}
	}
}
