package operation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The migration had run for a minute when this leader took over, and then the host's clock is set.
func TestMigrationTimeoutIgnoresStepsOfTheHostsClock(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := &stallDetector{patience: time.Hour, timeout: 3 * time.Minute, lowest: -1}
			s.update(hypervisor.JobProgress{ElapsedMs: 60_000})
			for _, elapsed := range []time.Duration{2 * time.Minute, 3 * time.Minute} {
				time.Sleep(time.Minute)
				s.update(hypervisor.JobProgress{ElapsedMs: (elapsed + step).Milliseconds()})
				if reason := s.checkLimits(); (reason != "") != (elapsed == s.timeout) {
					t.Errorf("after %s and a step of %s: %q", elapsed, step, reason)
				}
			}
		})
	}
}
