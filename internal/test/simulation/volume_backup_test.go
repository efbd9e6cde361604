package simulation

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// backUpOrRestoreVolume backs up a volume, or restores one that has a backup and no guest.
func (s *simulation) backUpOrRestoreVolume() {
	st := s.newestRecord()
	v := pickFrom(s, st.Volumes.All(), func(v *state.Volume) bool {
		want := st.Desired.Index.Volumes[v.Address]
		return want != nil && want.Backup != nil
	})
	switch {
	case v == nil:
	case v.Instance == "" && len(st.BackupsOf(v.UUID)) > 0 && s.random.IntN(3) > 0:
		s.ask(plan.Ask{Action: plan.AskRestore, Instance: v.Address})
	default:
		s.ask(plan.Ask{Action: plan.AskBackup, Instance: v.Address})
	}
}
