package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// addBackups adds the backups and snapshots that the options select, and what is known of the next ones.
func (v *fleetView) addBackups(s *wire.Status, st state.State) {
	filter := v.opts.Backups
	isNeeded := func(a spec.Address) bool {
		volume, _ := st.Volumes.Get(string(a))
		return !v.opts.omits(a) || volume != nil && !v.opts.omits(volume.Instance)
	}
	if !filter.NoSnapshots {
		for _, one := range st.Snapshots.All() {
			if isNeeded(cmp.Or(one.Instance, one.Volume)) {
				s.Snapshots = append(s.Snapshots, v.describeSnapshot(one))
			}
		}
	}
	if !filter.None {
		chosen := findBackups(st, func(b *state.Backup) bool { // A word may stand for a former guest too.
			return v.opts.owns(b.Instance) && (len(filter.Of) > 0 || isNeeded(b.Instance))
		})
		s.Backups = describeBackups(st, keepSubjects(chosen, filter.Of))
		for _, u := range st.Unfinished.All() {
			if v.opts.owns(u.Instance) {
				s.UnfinishedBackups = append(s.UnfinishedBackups, wire.UnfinishedBackup{
					ID: u.ID, Instance: string(u.Instance), At: u.At, Where: u.Store.String(), StoredBytes: u.StoredBytes(),
				})
			}
		}
	}
	s.NextBackups = describeNextBackups(v.st, time.Now())
	for _, p := range planner.RestoreProblems(st, v.desired.Spec, v.observed) {
		s.RestoreProblems = append(s.RestoreProblems, wire.BackupProblem{Instance: string(p.Instance), Why: p.Why})
	}
	for _, p := range planner.BackupProblems(st, v.desired.Spec, v.observed) {
		s.BackupProblems = append(s.BackupProblems, wire.BackupProblem{Instance: string(p.Instance), Why: p.Why})
	}
}

// addInstanceBackups adds those backups of an instance that the options select, and counts the others.
func addInstanceBackups(out *wire.InstanceDetail, st state.State, of spec.Address, opts Options) {
	in, exists := st.Instances.Get(string(of))
	all := findBackups(st, func(b *state.Backup) bool {
		return (b.Instance == of || exists && b.UUID == in.UUID) && opts.owns(b.Instance) // It may have been renamed.
	})
	switch filter := opts.Backups; {
	case filter == nil, filter.None:
		out.BackupsOmitted = len(all)
	case filter.Newest > 0:
		out.BackupsOmitted = max(0, len(all)-filter.Newest)
	}
	sortByAge(all)
	out.Backups = describeBackups(st, all[out.BackupsOmitted:])
}

func findBackups(st state.State, isChosen func(*state.Backup) bool) (all []*state.Backup) {
	for _, b := range st.Backups.All() {
		if isChosen(b) {
			all = append(all, b)
		}
	}
	return all
}

// sortByAge puts the oldest backup first.
func sortByAge(all []*state.Backup) {
	slices.SortFunc(all, func(a, b *state.Backup) int { return cmp.Or(a.At.Compare(b.At), strings.Compare(a.ID, b.ID)) })
}

// findFlaws returns the flaws that State.Chain finds in backups, which are the oldest first. Most of a chain shares the
// verdict on its newest link, so that the cost doesn't grow with the square of its length.
func findFlaws(st state.State, all []*state.Backup) map[*state.Backup]string {
	flaws := make(map[*state.Backup]string, len(all))
	for _, b := range slices.Backward(all) {
		if _, known := flaws[b]; known {
			continue
		}
		if b.Damage != "" { // Its own damage comes first, whatever it stands on.
			alone := *b
			alone.Parent = ""
			_, flaws[b] = st.Chain(&alone)
			continue
		}
		chain, flaw := st.Chain(b)
		for _, link := range chain {
			if link.Damage != "" {
				break
			}
			flaws[link] = flaw
		}
	}
	return flaws
}

// describeBackups sorts backups, the oldest first, and describes them.
func describeBackups(st state.State, chosen []*state.Backup) (all []wire.Backup) {
	sortByAge(chosen)
	flaws := findFlaws(st, chosen)
	all = slices.Grow(all, len(chosen))
	for _, b := range chosen {
		one := wire.Backup{
			ID: b.ID, Instance: string(b.Instance), UUID: b.UUID, At: b.At, Where: b.Store.String(), Parent: b.Parent,
			How: describeConsistency(b.Still, b.Running), Checked: b.Checked, Flaw: flaws[b], WhyFull: b.WhyFull(),
			Guest: describeGuest(b.Guest),
		}
		one.Asked, one.Unchanged, one.Hold = b.Asked, b.Unchanged, (*wire.BackupHold)(b.Hold)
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
				FullReason: string(d.WhyFull), Compared: d.Compared,
			})
		}
		all = append(all, one)
	}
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

func describeNextBackups(st state.State, now time.Time) (all []wire.NextBackup) {
	storing := st.StoringBackups()
	for turn := range planner.BackupTurns(st) {
		op := st.Busy(turn.Address)
		next := wire.NextBackup{
			Of: string(turn.Address), Last: turn.Last, Due: turn.Due, Overdue: turn.IsOverdue(st, now),
			Running: op != nil && st.BackupHost(op) != "" || storing[turn.Address], Snapshot: !turn.Rules.HasPlace(),
		}
		if begins := turn.Next(now); begins.After(now) {
			next.Begins = begins
		}
		all = append(all, next)
	}
	return all
}
