package simulation

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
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
		s.ask(planner.Ask{Action: planner.AskRestore, Instance: v.Address})
	default:
		s.ask(planner.Ask{Action: planner.AskBackup, Instance: v.Address})
	}
}

// isOfSource reports whether the snapshot or backup from which an operation fills a volume can hold the data.
func (s *simulation) isOfSource(op *state.Operation, data sim.Data) bool {
	if snapshot := op.SourceSnapshot(); snapshot != nil {
		part, _ := snapshot.Part(op.Backup.Disk)
		return s.wasTaken(snapshot, part, data)
	}
	b := s.content.backups[op.Backup.IDs[0]]
	return b != nil && slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool {
		source := s.content.disks[diskID{d.Volume, string(hypervisor.DiskVolume)}]
		return d.Name == op.Backup.Disk && source.had(data, b.At, b.Checked)
	})
}
