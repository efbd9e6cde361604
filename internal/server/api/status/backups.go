package status

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// describeBackups lists the backups of an instance, or all of them if its address is empty.
func describeBackups(st state.State, of spec.Address) []wire.Backup {
	in, exists := st.Instances.Get(string(of))
	return listBackups(st, func(b *state.Backup) bool {
		return of == "" || b.Instance == of || exists && b.UUID == in.UUID // It may have been renamed.
	})
}

// listBackups lists the chosen backups, the oldest first.
func listBackups(st state.State, isChosen func(*state.Backup) bool) (all []wire.Backup) {
	for _, b := range st.Backups.All() {
		if !isChosen(b) {
			continue
		}
		_, flaw := st.Chain(b)
		one := wire.Backup{
			ID: b.ID, Instance: string(b.Instance), UUID: b.UUID, At: b.At, Where: b.Store.String(), Parent: b.Parent,
			How: describeConsistency(b.Still, b.Running), Checked: b.Checked, Flaw: flaw, WhyFull: b.WhyFull(),
			Guest: describeGuest(b.Guest),
		}
		one.Origin = (*wire.BackupOrigin)(st.OriginOf(b))
		if b.Store.InPool() && !b.Store.Pool.Shared {
			one.Host = string(b.Store.Host)
		}
		one.Key = b.Store.Key
		for _, store := range b.Copies {
			one.Copies = append(one.Copies, store.String())
		}
		for _, d := range b.Disks {
			one.Disks = append(one.Disks, wire.BackupDisk{
				Name: d.Name, Serial: d.Serial, Bytes: d.Bytes, StoredBytes: d.StoredBytes, Incremental: d.Incremental,
				FullReason: string(d.WhyFull),
			})
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b wire.Backup) int { return a.At.Compare(b.At) })
	return all
}

func describeConsistency(still, running bool) string {
	switch {
	case still:
		return "file systems frozen"
	case running:
		return "guest running, as after a power cut"
	}
	return "guest off"
}
