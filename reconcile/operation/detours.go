package operation

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// DetourOf says why a planned operation will carry a disk through the controller, if the record tells that. A run warns
// of the same detours, and of those that only a host can reveal.
func DetourOf(st state.State, op *state.Operation) (why transfer.Detour) {
	consider := func(from transfer.Source, into state.Pool) {
		to := disk.At(cmp.Or(op.To, op.From), into, "")
		format := from.Files[0].Format
		if !disk.AreFiles(from.Files[0].At.Pool, to.Pool) {
			format = into.Traits().Format
		}
		why = cmp.Or(why, transfer.Request{From: from, To: to, Format: format}.Detour())
	}
	in, _ := st.Instances.Get(string(op.Instance))
	shelved, _ := st.Shelved.Get(string(op.Instance))
	switch {
	case op.Action == state.Migrate && op.Kind == state.Cold && in != nil:
		for _, d := range in.Disks {
			if in.Travels(d) && !(op.Reverts && in.IsKeptByMigration(d)) {
				consider(sourceOf(disk.At(op.From, in.PoolOf(d), d.Path), hypervisor.Volume{}, d), in.PoolOf(d))
			}
		}
	case op.Action == state.MoveDisks && op.Instance == "":
		v := op.Volume
		consider(sourceOf(disk.At(op.From, v.Pool, v.Path), hypervisor.Volume{}, v.DiskFor(nil)), op.Pool)
	case (op.Kind == state.Unshelve || op.Action == state.CopyShelvedImages) &&
		shelved != nil && !shelved.InReach(op.To):
		for _, image := range shelved.Images {
			from := sourceOf(disk.At(shelved.Host, shelved.Pool, image.Disk.Path), hypervisor.Volume{}, image.Disk)
			from.Digest = image.Digest
			consider(from, shelved.Instance.Pool)
		}
	case op.Kind == state.Restore && op.Backup.Snapshot != nil && in != nil:
		s := op.Backup.Snapshot
		replaced, _ := s.AsBackup().Replacements(in, op.Backup.Disk) // Without them, the restore copies nothing.
		for _, one := range replaced {
			p, _ := s.Part(one.From.Name)
			consider(snapshotSource(s, p), in.PoolOf(one.To.Disk))
		}
	case op.Kind == state.Restore || op.Kind == state.RestoreElsewhere && !op.OntoReplica:
		for _, id := range op.Backup.IDs {
			if b, ok := st.Backups.Get(id); ok && len(b.Disks) > 0 {
				chain, _ := st.Chain(b)
				files, _ := filesOf(chain, b.Disks[0]) // Without them, the restore copies nothing.
				_, why = filesOnHost(files, op.Backup.Store, disk.Ref{})
			}
		}
	}
	return why
}
