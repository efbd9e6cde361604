package libvirt

import (
	"testing"
	"time"
)

func TestCPUMeter(t *testing.T) {
	var meter cpuMeter
	now := time.Now()
	for _, step := range []struct {
		name  string
		after time.Duration
		stats nodeStats
		share float64
		known bool
	}{
		{"first reading", 0, nodeStats{"user": 900, "idle": 100}, 0, false},
		{"second", time.Minute, nodeStats{"user": 920, "kernel": 5, "idle": 150, "iowait": 25}, 0.25, true},
		{"too soon", time.Millisecond, nodeStats{"user": 921, "kernel": 5, "idle": 150, "iowait": 25}, 0.25, true},
		{"rebooted", time.Minute, nodeStats{"user": 10, "idle": 10}, 0, false},
		{"idle", time.Minute, nodeStats{"user": 10, "idle": 90}, 0, true},
		{"no fields", time.Minute, nodeStats{}, 0, false},
	} {
		now = now.Add(step.after)
		if share, known := meter.update(now, step.stats); share != step.share || known != step.known {
			t.Errorf("%s: %v, %t; want %v, %t", step.name, share, known, step.share, step.known)
		}
	}
}

func TestUsedMemory(t *testing.T) {
	for _, test := range []struct {
		stats nodeStats
		want  int64
	}{
		{nodeStats{"total": 8192, "free": 1024, "buffers": 1024, "cached": 3072}, 3},
		{nodeStats{"total": 8192, "free": 1024, "cached": 8192}, 0},
		{nodeStats{"total": 8192}, 0},
	} {
		if got := usedMemoryMiB(test.stats); got != test.want {
			t.Errorf("%v: %d MiB, want %d", test.stats, got, test.want)
		}
	}
}
