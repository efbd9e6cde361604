package operation

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The migration had run for a minute when this leader took over, and then the host's clock is set.
func TestMigrationTimeoutIgnoresStepsOfTheHostsClock(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := &stallDetector{patience: time.Hour, timeout: 3 * time.Minute, moved: time.Now()}
			s.update(hypervisor.JobProgress{ElapsedMs: 60_000})
			for _, elapsed := range []time.Duration{2 * time.Minute, 3 * time.Minute} {
				time.Sleep(time.Minute)
				s.update(hypervisor.JobProgress{ElapsedMs: (elapsed + step).Milliseconds()})
				if reason := s.checkLimits(); (reason != nil) != (elapsed == s.timeout) {
					t.Errorf("after %s and a step of %s: %v", elapsed, step, reason)
				}
			}
		})
	}
}

// Each case gives libvirt's figures for a second, at 100 MiB/s.
func TestStallDetector(t *testing.T) {
	const rate, hour = 100 * mib, 3600
	type figures = hypervisor.JobProgress
	sending := func(phase hypervisor.MigrationPhase, second, left int64) figures {
		return figures{Phase: phase, BytesDone: second * rate, BytesRemaining: left * rate}
	}
	for name, c := range map[string]struct {
		at    func(second int64) figures
		until int64 // the second by which want is due, and before half of which it isn't
		want  error
	}{
		"a slow start, disks, and then memory": {until: 12 * hour, at: func(s int64) figures {
			switch {
			case s < 600:
				return figures{}
			case s <= 11*hour:
				return sending(hypervisor.CopyingDisks, s, 11*hour-s)
			}
			return sending(hypervisor.CopyingMemory, s, 12*hour-s)
		}},
		"a burst of writes sets the disks back": {until: 11 * hour, at: func(s int64) figures {
			return sending(hypervisor.CopyingDisks, s, 10*hour-s+min(max(0, s-9*hour)*3, hour))
		}},
		"equal passes while the throttle rises": {until: 8 * hour, at: func(s int64) figures {
			job := sending(hypervisor.CopyingMemory, s, 1800-s%1800)
			job.Throttle = int(s/hour) * 10
			return job
		}},
		"one disk is in step while another is zeroed": {until: 1500, at: func(s int64) figures {
			return sending(hypervisor.CopyingDisks, s, max(0, 10-s))
		}},
		"equal long passes": {until: 4 * hour, want: errMemoryOutrun, at: func(s int64) figures {
			return sending(hypervisor.CopyingMemory, s, 1800-s%1800)
		}},
		"equal short passes": {until: 360, want: errMemoryOutrun, at: func(s int64) figures {
			return sending(hypervisor.CopyingMemory, s, 5-s%5)
		}},
		"disks that never catch up": {until: hour + 600, want: errDisksOutrun, at: func(s int64) figures {
			return sending(hypervisor.CopyingDisks, s, max(20, hour-s))
		}},
		"a dead link while the guest writes": {until: 310, want: errStalled, at: func(s int64) figures {
			return sending(hypervisor.CopyingDisks, 1, s)
		}},
		"a destination that never starts": {until: 1800, want: errStalled, at: func(int64) figures { return figures{} }},
		"a paused guest that doesn't switch": {until: 65, want: errStalled, at: func(s int64) figures {
			return figures{Phase: hypervisor.CopyingMemory, BytesDone: s, Paused: true}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &stallDetector{patience: 5 * time.Minute, moved: time.Now()}
			var second int64
			for ; second < c.until && s.checkLimits() == nil; second++ {
				s.update(c.at(second))
				time.Sleep(time.Second)
			}
			if got := s.checkLimits(); !errors.Is(got, c.want) || second < c.until/2 {
				t.Errorf("%s: after %d s: %v, want %v", name, second, got, c.want)
			}
		})
	}
}
