package survey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Loss holds the data disks of an instance that its host doesn't find.
type Loss struct {
	Disks []state.NamedDisk

	given     *input.Given
	in        *state.Instance
	hasDomain bool
	unmounted bool           // the pool of one of them is most likely a mount point
	leaving   state.Recovery // the pools that their blocks name instead
}

// FindLoss looks for the disks of an instance whose domain is d, or nil. An active guest has its files open, so
// they count as lost only if their blocks name another pool.
func FindLoss(given *input.Given, in *state.Instance, d *observed.Domain) Loss {
	loss, seen := Loss{given: given, in: in, hasDomain: d != nil}, given.Observed.Hosts[in.Host]
	if seen == nil || in.Phase != state.Active || !mayLackDisks(seen, in) && given.AskFor(in.Address) == nil {
		return loss
	}
	isActive := d != nil && d.Power.Active()
	loss.leaving = findNewPools(given, in, seen)
	if isActive && !loss.leaving.LeavesPool() {
		return loss
	}
	for _, disk := range in.BackedUpDisks() {
		if loss.leaving.Relocates(disk.Disk) {
			loss.Disks = append(loss.Disks, disk)
			continue
		}
		pool := in.PoolOf(disk.Disk)
		problem := seen.PoolProblem(pool.Dir())
		if unmounted := problem != nil && problem.Lost && pool.Traits().Files; unmounted || seen.Lacks(disk.Path) {
			// A host that was reinstalled on a disk of another size looks the same, but has no domains either.
			loss.unmounted = loss.unmounted || unmounted && (d != nil || pool.Shared) && !isDropped(given, disk.Disk)
			loss.Disks = append(loss.Disks, disk)
		}
	}
	return loss
}

func (l Loss) pool() string { return l.in.PoolOf(l.Disks[0].Disk).Dir() }

func diskNames(disks []state.NamedDisk) (names []string) {
	for _, d := range disks {
		names = append(names, d.Name)
	}
	return names
}

// Problem returns a clause that says what is missing.
func (l Loss) Problem() string {
	return fmt.Sprintf("%s doesn't find its %s %s in %s", l.given.HostName(l.in.Host),
		phrase.Plural(len(l.Disks), "disk", "disks"), phrase.List(diskNames(l.Disks), 8), l.pool())
}

// Advice returns the sentences that lead out.
func (l Loss) Advice() []string {
	if l.unmounted {
		return []string{fmt.Sprintf("Mount %s on %s.", l.pool(), l.given.HostName(l.in.Host)), otherPoolAdvice}
	}
	if l.leaving.LeavesPool() {
		return []string{"If that pool can be mended, do so and apply again.", "If the data is lost, " + l.remedy() + "."}
	}
	return []string{"If that storage isn't mounted, mount it.", "If the data is lost, " + l.remedy() + "."}
}

// MayBeFinal reports whether disks are missing, and not evidently for want of a mount.
func (l Loss) MayBeFinal() bool { return len(l.Disks) > 0 && !l.unmounted }

// Remedy is Advice as one clause, for a loss that may be final.
func (l Loss) Remedy() string {
	return "mount that storage if it isn't mounted; if the data is lost, " + l.remedy()
}

// needsConfirmation reports whether an unconfirmed resize or migration keeps the disks from being replaced.
func (l Loss) needsConfirmation() bool {
	return l.in.Kept != nil && (l.in.KeptSource() == nil || l.leaving.LeavesPool())
}

// remedy names the way out that loses the least data.
func (l Loss) remedy() string {
	replica, flaw := l.newestReplica()
	if replica == nil {
		return l.remedyInPlace()
	}
	if flaw != "" {
		flaw = " (although " + flaw + ")"
	}
	return fmt.Sprintf("its replica on %s has that of %s%s: move the other guests off %s, run %s, and then %s; "+
		"without the replica, %s", l.given.HostName(replica.Host), phrase.Time(replica.At), flaw,
		l.given.HostName(l.in.Host),
		advise.Command("fence %s", l.given.HostName(l.in.Host)), advise.Command("restore -replica %s", l.in.Address),
		l.remedyInPlace())
}

// newestReplica returns the copy of the guest's replica and its flaw, if a person could start the guest on it, and no
// backup or snapshot is newer.
func (l Loss) newestReplica() (_ *state.ReplicaCopy, flaw string) {
	replica, flaw := l.given.State.StartableReplica(l.in)
	if replica == nil {
		return nil, ""
	}
	if source, _ := l.findSource(); source != nil && source.At.After(replica.At) {
		return nil, ""
	}
	return replica, flaw
}

// remedyInPlace is remedy for a guest that stays on its host.
func (l Loss) remedyInPlace() string {
	kept, seen := l.in.Kept, l.given.Observed.Hosts[l.in.Host]
	if kept == nil {
		return l.replacement()
	}
	if objection := l.objection(plan.AskRevert); objection != "" { // A confirmation would meet it too.
		return objection
	}
	revert := fmt.Sprintf("%s returns it to its disks from before its %s on %s",
		advise.Command("revert %s", l.in.Address), kept.Noun(), phrase.Time(kept.At))
	helps := !l.leaving.LeavesPool() &&
		slices.ContainsFunc(l.Disks, func(d state.NamedDisk) bool { return !d.IsVolume() })
	switch {
	case helps && kept.Source != nil && len(kept.Source.Disks) > 0:
		if source, _ := l.findSource(); source == nil && !l.hasImage() { // A revert needs disks to leave.
			return fmt.Sprintf("%s still has its disk from before its %s: copy %s, and name the copy in an image block",
				l.given.HostName(kept.Source.Host), kept.Noun(), kept.Source.Disks[0].Path)
		}
		return l.replacement() + "; after that, " + revert + ", if you prefer those"
	case helps && l.hasDomain && len(kept.Disks) > 0 &&
		!slices.ContainsFunc(l.in.BeforeResize().Disks, func(d state.Disk) bool { return seen.Lacks(d.Path) }):
		return revert
	case l.needsConfirmation():
		return fmt.Sprintf("end its %s with %s; then %s",
			kept.Noun(), advise.Command("confirm %s", l.in.Address), l.replacement())
	}
	return l.replacement()
}

// replacement names the best source of new disks.
func (l Loss) replacement() string {
	address := l.in.Address
	if source, flags := l.findSource(); source != nil {
		if objection := l.objection(plan.AskRestore); objection != "" {
			return fmt.Sprintf("there is a copy of %s, but %s", phrase.Time(source.At), objection)
		}
		return fmt.Sprintf("%s brings back that of %s",
			advise.Command("restore %s"+strings.Repeat(" %s", len(flags)), append([]any{address}, flags...)...),
			phrase.Time(source.At))
	}
	switch {
	case !slices.ContainsFunc(l.Disks, func(d state.NamedDisk) bool { return !d.IsVolume() || d.Boots() }):
		return "remove the volume and attach blocks of " + phrase.List(diskNames(l.Disks), 8) +
			", and apply: there is no backup"
	case !l.hasImage():
		return "remove its block and apply: it has neither a backup nor an image"
	}
	if objection := l.objection(plan.AskRebuild); objection != "" {
		return "there is no backup, and " + objection
	}
	return advise.Command("rebuild %s", address) + " builds it anew from its image: there is no backup"
}

// objection returns why a command that gives the guest other disks would be refused, or "".
func (l Loss) objection(action plan.AskAction) string {
	inst := guard.Recorded(l.given, l.in)
	inst.Recovers = true
	return guard.Objection(inst, plan.Ask{Action: action})
}

func (l Loss) hasImage() bool { return l.in.Found == nil && !l.in.IsVolumeBacked() && l.in.Image != "" }

// findSource returns the newest backup or snapshot that has outlived the disks, and the flags that restore only those.
func (l Loss) findSource() (source *state.Backup, flags []any) {
	consider := func(b *state.Backup, choice ...any) {
		names, ok := l.match(b)
		if !ok || source != nil && !b.At.After(source.At) {
			return
		}
		if source, flags = b, choice; len(names) < len(b.Disks) {
			flags = append(flags, "-disk", strings.Join(names, ","))
		}
	}
	for n, b := range l.given.BackupsOf(l.in) {
		switch _, flaw := l.given.State.Chain(b); {
		case flaw != "" || l.includes(b.Store):
		case n == 0:
			consider(b)
		default:
			consider(b, "-backup", b.ID)
		}
	}
	for _, s := range l.given.SnapshotsOf(l.in.Address) {
		if !s.At.Before(l.in.CreatedAt) && !slices.ContainsFunc(s.AllParts(), func(p state.SnapshotPart) bool {
			return l.given.Observed.Hosts[s.Host].Lacks(p.Disk.Path) ||
				l.includes(state.BackupStore{Host: s.Host, Pool: p.Pool})
		}) {
			consider(s.AsBackup(), "-snapshot", s.Address.Label())
		}
	}
	return source, flags
}

// includes reports whether a store is a pool that was lost as a whole with the disks.
func (l Loss) includes(store state.BackupStore) bool {
	seen := l.given.Observed.Hosts[l.in.Host]
	return store.InPool() && (store.Pool.Shared || store.Host == l.in.Host) && store.Pool.Dir() == l.pool() &&
		(!l.hasDomain || isUnreadable(seen, l.in, store.Pool) || seen.Absent[l.pool()].Bare)
}

// match returns the disks of a backup that stand for lost ones. ok is false if the guest couldn't boot with them.
func (l Loss) match(b *state.Backup) (names []string, ok bool) {
	for _, d := range l.Disks {
		if name := nameInBackup(b, l.in, d); name != "" {
			names = append(names, name)
		} else if d.Boots() {
			return nil, false
		}
	}
	return names, len(names) > 0
}

// nameInBackup returns the name of the disk of a backup that would replace d, or "".
func nameInBackup(b *state.Backup, in *state.Instance, d state.NamedDisk) string {
	for _, from := range b.Disks {
		if pairs, err := b.Replacements(in, from.Name); err == nil && pairs[0].To.Index == d.Index {
			return from.Name
		}
	}
	return ""
}

// isGivenUp reports whether all lost disks are volumes that a block no longer attaches. A missing domain
// needs empty files in their place, which must never pass for the volumes, so a user must be deleting those too.
func (l Loss) isGivenUp(want *spec.Instance) bool {
	return !l.unmounted && want != nil && !slices.ContainsFunc(l.Disks, func(d state.NamedDisk) bool {
		return !d.IsVolume() || d.Boots() || want.Attaches(d.Volume.Address) ||
			!l.hasDomain && (l.given.Options.Unasked || !isDropped(l.given, d.Disk))
	})
}
