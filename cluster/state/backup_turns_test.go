package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestWhichBackupsGiveWay(t *testing.T) {
	drain, rebalance := Operation{Action: Migrate}, Operation{Action: Migrate, Reason: Reason{Code: reasonRebalance}}
	for name, c := range map[string]struct {
		guest spec.Address
		asked bool
		work  Operation
		want  bool
	}{
		"to a start":                   {"instance.a", false, Operation{Action: StartUp}, true},
		"to a drain":                   {"instance.a", false, drain, true},
		"to a restore":                 {"instance.a", false, Operation{Action: RebuildOrRestore, Kind: Restore}, true},
		"not to a rebalance":           {"instance.a", false, rebalance, false},
		"not to the loss of its disks": {"instance.a", false, Operation{Action: Terminate}, false},
		"not an operator's":            {"instance.a", true, drain, false},
		"a tenant's to a drain":        {"shop/instance.a", true, drain, true},
		"but not to its own reboot":    {"shop/instance.a", true, Operation{Action: Reboot}, false},
	} {
		backup := &Operation{Kind: MakeBackup, Instance: c.guest, Phase: Running, Backup: &BackupJob{Asked: c.asked}}
		c.work.Instance = c.guest
		if got := (State{Level: levelDrift}).GivesWay(backup, &c.work); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
		if (State{Level: levelRealSize}).GivesWay(backup, &c.work) {
			t.Errorf("%s: also below its level", name)
		}
	}
}
