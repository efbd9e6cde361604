package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

func TestBackupRecordsThatAnOlderOneFailedVerification(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, isBroken := range []bool{false, true} {
		rules := spec.Backup{Interval: 60 * 24 * time.Hour, Keep: 3, FullEvery: 1, Folder: "daily", VerifyBudget: 1000}
		withRules(t, rules, func(f *fleet) {
			if old := f.backUpNow(); isBroken {
				f.breakBackup(old, damages["an overwritten disk"])
			}
			time.Sleep(rules.Interval * 2)
			f.apply()
			op := f.lastOperation(state.SnapshotOrBackup)
			if op.Phase != state.Done || slices.Contains(op.Steps, state.StepUnverified) != isBroken {
				f.t.Errorf("broken %t: %+v", isBroken, op)
			}
		})
	}
}
