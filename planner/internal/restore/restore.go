package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// restorer decides one restore.
type restorer struct {
	given *input.Given
	out   *draft.Draft
	inst  *fleet.Instance
	ask   *plan.Ask

	job      state.BackupJob
	source   *state.Backup
	replaced []state.Replacement
}

// OnRequest plans to replace disks of an instance by those of a backup or a snapshot.
func OnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	r := &restorer{given: given, out: out, inst: inst, ask: ask}
	if ask.Replica {
		r.refuseFailover()
		return
	}
	if guard.RefuseRestore(out, inst) {
		r.addProtectedVolumes(inst.Have)
		return
	}
	if !r.decide(inst.Have) {
		return
	}
	j := out.Perform(inst, state.RestoreOperation(inst.Have, &r.job, draft.AskReason(ask)), plan.ActRestoreBackup)
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	j.Change.Details = r.describe()
	j.Change.Facts.Fills = !inst.Domain.Power.Active() && hasEmptyDisks(given.State, inst.Have)
	j.Op.Backup.Fills = j.Change.Facts.Fills && given.State.RecordsFills()
	if !j.Change.Facts.Fills {
		j.Change.Details = append(j.Change.Details,
			"what is replaced goes to the trash for "+phrase.Duration(inst.Have.TrashRetention))
		out.ReplacedDisks += len(r.replaced) - 1
	}
}

// LostOnRequest decides the disks of an instance on a fenced host that is to be restored on another. It sets Restore,
// or adds an error and returns false. Package relocate finds the host.
func LostOnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	r := &restorer{given: given, out: out, inst: inst, ask: ask}
	if ask.Replica {
		return r.checkUnambiguous() && r.failOver()
	}
	defer r.warnOfNewerReplica()
	return r.restoreLost()
}

func (r *restorer) restoreLost() bool {
	inst, have := r.inst, r.inst.Have.OnItsOwn()
	isLocked := guard.RefuseLocked(r.out, inst, inst.Want.Locked, "restore")
	if guard.RefuseReplacingDisks(r.out, inst) || isLocked {
		r.addProtectedVolumes(have)
		return false
	}
	if !r.decide(have) {
		return false
	}
	r.job.Into = map[string]int{}
	for _, one := range r.replaced {
		r.job.Into[one.From.Name] = one.To.Index
	}
	var empty, unmatched []string
	for _, d := range have.BackedUpDisks() {
		if slices.ContainsFunc(r.replaced, func(one state.Replacement) bool { return one.To.Index == d.Index }) ||
			!have.Travels(d.Disk) && !inst.NewPools.Relocates(d.Disk) {
			continue
		}
		if !r.mayComeEmpty(have, d) {
			return false
		}
		if slices.ContainsFunc(r.source.Disks, func(from state.BackupDisk) bool { return from.Name == d.Name }) {
			unmatched = append(unmatched, fmt.Sprintf(
				"EMPTY: %s; the backup's %[1]s came from another file, and -disk %[1]s=%[1]s restores it here", d.Name))
		} else {
			empty = append(empty, d.Name)
		}
	}
	details := append(r.describe(), unmatched...)
	if len(empty) > 0 {
		details = append(details, "EMPTY, because the backup lacks it: "+phrase.List(empty, 8))
	}
	disks := len(r.replaced) + len(empty) + len(unmatched)
	details = append(details, r.describeLeaving())
	inst.Restore = &fleet.Restore{Job: &r.job, At: r.source.At, Disks: disks, Details: details}
	return true
}

func (r *restorer) describeLeaving() string {
	return "it leaves " + r.inst.Host.Name() + " with its UUID and addresses; " +
		"what it had goes to the trash, and stays there until you decide"
}

// mayComeEmpty reports whether an instance may go on without the data of a disk on its dead host, and adds an error if
// not. The backup must lack the disk, and the user must have named the disks to restore.
func (r *restorer) mayComeEmpty(have *state.Instance, d state.NamedDisk) bool {
	why := fmt.Sprintf("%s is on %s", d.Name, r.inst.Host.Name())
	if !have.Travels(d.Disk) {
		why = fmt.Sprintf("%s is in %s", d.Name, have.PoolOf(d.Disk).Dir())
	}
	if findDisk(r.source, have, d) >= 0 || d.Boots() {
		return r.refuse(plan.CodeTransition, why+", so it must be restored too", "Name it with -disk as well.")
	}
	if v := r.given.Index.Volumes[d.Volume.Address]; v != nil && v.Lifecycle.PreventDestroy {
		return r.refuseProtected(v)
	}
	if r.ask.Disk != "" || r.given.IsLeftOutOfBackups(d.Disk) {
		return true
	}
	var names []string
	for _, one := range r.replaced {
		names = append(names, one.From.Name)
	}
	return r.refuse(plan.CodeTransition, why+", and not in "+r.source.ID,
		"To go on with an empty disk in its place, name the others: -disk "+strings.Join(names, ","))
}

// refuse adds an error and returns false.
func (r *restorer) refuse(code, why string, detail ...string) bool {
	r.out.Fail(plan.Message{Code: code, Address: r.inst.Address(), Source: r.inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s can't be restored: %s", r.inst.Address(), why), Detail: detail})
	return false
}

func (r *restorer) refuseProtected(v *spec.Volume) bool {
	r.out.Fail(plan.Message{Code: plan.CodePreventDestroy, Address: r.inst.Address(), Source: v.Source, Blocks: true,
		Summary: fmt.Sprintf("%s can't be restored: %s has prevent_destroy", r.inst.Address(), v.Address),
		Detail: []string{
			"Apply lifecycle.prevent_destroy = false for the volume, or restore the other disks with -disk.",
		}})
	return false
}

// addProtectedVolumes adds to the refusal of an instance those that its volumes would cause next.
func (r *restorer) addProtectedVolumes(have *state.Instance) {
	trial := &restorer{given: r.given, out: draft.New(r.given), inst: r.inst, ask: r.ask}
	trial.decide(have)
	for _, m := range trial.out.Errors {
		if m.Code == plan.CodePreventDestroy {
			r.out.Fail(m)
		}
	}
}

// decide finds the source and pairs its disks with those of have, or adds an error and returns false.
func (r *restorer) decide(have *state.Instance) bool {
	if !r.checkUnambiguous() {
		return false
	}
	find := r.findBackup
	if r.ask.Snapshot != "" {
		find = r.findSnapshot
	}
	if r.source == nil && !find() {
		return false
	}
	var err error
	r.job.Disk = r.ask.Disk
	r.replaced, err = r.source.Replacements(have, r.ask.Disk)
	if err != nil {
		return r.refuse(plan.CodeTransition, err.Error())
	}
	allowed := true
	for _, one := range r.replaced {
		if v := r.given.Index.Volumes[one.To.Volume.Address]; v != nil && v.Lifecycle.PreventDestroy {
			allowed = r.refuseProtected(v)
		}
	}
	return allowed
}

// checkUnambiguous refuses requests of which only a part could take effect, or that would give several instances the
// data of one.
func (r *restorer) checkUnambiguous() bool {
	a := r.inst.Address()
	if slices.ContainsFunc(r.given.Options.Asks, func(o plan.Ask) bool {
		return o.Action == plan.AskRestore && (o.Instance == a || o.Instance == a.Block()) && o != *r.ask
	}) {
		return r.refuse(plan.CodeUnsupported, "there are several requests for it",
			"Name all its disks in one, separated by commas.")
	}
	if r.ask.Snapshot != "" && (r.ask.Name != "" || r.ask.From != "") {
		return r.refuse(plan.CodeUnsupported, "both a snapshot and a backup are named")
	}
	if named := cmp.Or(r.ask.Name, r.ask.Snapshot); named != "" && r.ask.Instance != a &&
		slices.ContainsFunc(r.given.Spec.Instances, func(in spec.Instance) bool {
			return in.Address != a && in.Address.Block() == r.ask.Instance
		}) {
		return r.refuse(plan.CodeUnsupported,
			fmt.Sprintf("%s is of one instance, and %s has several", named, a.Block()),
			"Say which gets it: "+restoreCommand(a, r.ask))
	}
	return true
}

// findBackup chooses among the backups of the instance's stack.
func (r *restorer) findBackup() bool {
	st, have := r.given.State, r.inst.Have
	q := state.BackupQuery{Fleet: st.Fleet, Instance: have.Address, UUID: have.UUID, ID: r.ask.Name}
	q.Revived = have.RestoredIn != ""
	if r.ask.From != "" {
		store, err := r.given.State.StoreAt(r.ask.From, r.ask.Host)
		if err != nil {
			return r.refuse(plan.CodeUnsupported, err.Error())
		}
		r.job.Store, q.Place = store, store.String()
	}
	var all []state.BackupCandidate
	for _, b := range st.Backups.All() {
		isOfStandIn := q.Revived && q.ID == "" && b.UUID != q.UUID // A blank guest may have had its address.
		if q.Concerns(b.ID, b.Instance, b.UUID) && !isOfStandIn &&
			input.MayRestoreFrom(have.Address.Tenant(), b, q.ID, q.Revived && b.UUID == q.UUID) {
			all = append(all, r.candidate(b))
		}
	}
	chosen, notes, err := q.Choose(all)
	if err != nil {
		return r.refuse(plan.CodeNoInstance, err.Why, append(err.Choices, r.snapshotHint()...)...)
	}
	if len(notes) > 0 {
		r.out.Warn(plan.Message{Code: plan.CodeTransition, Address: have.Address, Detail: notes,
			Summary: fmt.Sprintf("%s has other backups than %s; -backup chooses one", have.Address, chosen.ID)})
	}
	r.source, _ = st.Backups.Get(chosen.ID)
	chain, _ := st.Chain(r.source)
	for _, link := range chain { // An older backup is no substitute for one that only lacks its key.
		if lack := link.StoreNear(r.job.Store).DescribeMissingBlock(r.given.Spec); lack != "" {
			return r.refuse(plan.CodeUnsupported, link.ID+" can't be read: "+lack)
		}
	}
	r.job.IDs = []string{chosen.ID}
	return true
}

func (r *restorer) candidate(b *state.Backup) state.BackupCandidate {
	return input.BackupCandidate(r.given.State, b, r.job.Store, r.ask.From != "",
		func(host spec.Address) (string, bool) {
			return r.given.HostName(host), r.isOff(host, state.Pool{})
		})
}

// isOff reports whether a pool is local to a fenced host.
func (r *restorer) isOff(host spec.Address, pool state.Pool) bool {
	return !pool.Shared &&
		(r.given.State.HostMode(host) == spec.ModeFenced || r.inst.IsLostWithHost() && host == r.inst.Have.Host)
}

// snapshotHint names the snapshots of the instance, if it has any.
func (r *restorer) snapshotHint() []string {
	var names []string
	for _, s := range r.given.State.Snapshots.All() {
		if s.Instance == r.inst.Address() {
			names = append(names, string(s.Address.Local()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"-snapshot brings back one of its snapshots: " + phrase.List(names, 8)}
}

func (r *restorer) findSnapshot() bool {
	s, address := r.given.State.SnapshotIn(r.inst.Address().Tenant(), r.ask.Snapshot)
	switch {
	case s == nil && state.IsInTrash(r.ask.Snapshot):
		return r.refuse(plan.CodeNotInTrash, input.NoSuchTrash(r.ask.Snapshot).Error())
	case s == nil:
		return r.refuse(plan.CodeNoInstance, "there is no "+string(address), r.snapshotHint()...)
	case s.Instance != r.inst.Address() && !r.isOfItsVolume(s) && !r.isYoungerThan(s):
		return r.refuse(plan.CodeTransition, fmt.Sprintf("%s is of %s", address, s.Of()), r.snapshotHint()...)
	case slices.ContainsFunc(r.chosenParts(s), func(p state.SnapshotPart) bool { return r.isOff(s.Host, p.Pool) }):
		return r.refuse(plan.CodeFenced, fmt.Sprintf("%s is on %s, which is fenced", address, r.given.HostName(s.Host)))
	case s.Trash != "" && !s.Pool.Shared && r.given.State.HostMode(s.Host) == "":
		return r.refuse(plan.CodeMissing,
			fmt.Sprintf("%s is on %s, which has left the spec", address, r.given.HostName(s.Host)),
			`Apply its block again, with mode = "drain" to keep guests off it.`)
	}
	r.job.Snapshot, r.source = s, s.AsBackup()
	return true
}

// isYoungerThan reports whether the instance may have been made to take another's snapshot. For an older one, the name
// of that snapshot is more likely a slip.
func (r *restorer) isYoungerThan(s *state.DiskSnapshot) bool {
	return s.Instance != "" && r.inst.Have.Found == nil &&
		r.inst.Have.CreatedAt.After(s.At)
}

// chosenParts returns the disks of a snapshot that are to be restored.
func (r *restorer) chosenParts(s *state.DiskSnapshot) []state.SnapshotPart {
	chosen := state.ParseDiskChoices(r.ask.Disk)
	return slices.DeleteFunc(slices.Clone(s.AllParts()), func(p state.SnapshotPart) bool {
		return chosen != nil && !slices.ContainsFunc(chosen, func(c state.DiskChoice) bool { return c.From == p.Of.Name })
	})
}

// isOfItsVolume reports whether all that is to be restored is one volume, which the instance has now.
func (r *restorer) isOfItsVolume(s *state.DiskSnapshot) bool {
	parts := r.chosenParts(s)
	return len(parts) == 1 && slices.ContainsFunc(r.inst.Have.AttachedVolumes(), func(d state.Disk) bool {
		return d.Volume.UUID == parts[0].Of.Volume || d.Volume.Address == s.Volume
	})
}

// describe says which disks come from where.
func (r *restorer) describe() []string {
	var names []string
	for _, one := range r.replaced {
		if names = append(names, one.To.Name); one.To.Name != one.From.Name {
			names[len(names)-1] += " (from " + one.From.Name + ")"
		}
	}
	b := r.source
	text := fmt.Sprintf("%s as of %s, from %s", phrase.List(names, 8), phrase.Time(b.At), b.ID)
	if r.job.Snapshot != nil {
		if b.Instance != "" && b.Instance != r.inst.Address() {
			text += " of " + string(b.Instance)
		}
		if len(r.inst.Have.BackedUpDisks()) > len(r.replaced) {
			text += "; its other disks stay as they are"
		}
		op := &state.Operation{Instance: r.inst.Address(), Backup: &r.job}
		if !slices.ContainsFunc(r.chosenParts(r.job.Snapshot), func(p state.SnapshotPart) bool {
			return !r.given.State.GoesBackTo(op, p)
		}) && !r.inst.IsLostWithHost() {
			text += "; nothing is copied"
		} else if r.given.State.IsLeftBehind(r.job.Snapshot) {
			text += "; it has stayed behind, and is copied in full"
		}
		return append([]string{text}, r.describeSystem()...)
	}
	text += " in " + b.StoreNear(r.job.Store).String()
	if origin := r.given.State.OriginOf(b); origin != nil || b.Instance != r.inst.Address() {
		text += fmt.Sprintf(", a backup of %s of %s", b.Instance, origin)
	}
	return append([]string{text}, r.describeSystem()...)
}

// restoreCommand returns the command that restores the same data to another address.
func restoreCommand(to spec.Address, ask *plan.Ask) string {
	format, operands := "restore %s", []any{to}
	for _, flag := range []struct{ name, value string }{
		{"backup", ask.Name}, {"snapshot", ask.Snapshot}, {"from", ask.From}, {"disk", ask.Disk},
	} {
		if flag.value != "" {
			format, operands = format+" -"+flag.name+" %s", append(operands, flag.value)
		}
	}
	return advise.Command(format, operands...)
}

// describeSystem says which image and properties come back with a root disk. It warns of those that can't.
func (r *restorer) describeSystem() (details []string) {
	st, have := r.given.State, r.inst.Have
	if have.Found != nil ||
		!slices.ContainsFunc(r.replaced, func(one state.Replacement) bool { return one.To.Boots() }) {
		return nil
	}
	next := st.Restored(have, &r.job)
	switch {
	case next.RootOrigin == state.RootUnknown:
		details = append(details, "the image of that root disk is not recorded, so no edit of image will rebuild it")
	case next.Image != have.Image:
		details = append(details, fmt.Sprintf("that root disk is of %s", next.Image))
	case next.ImageDigest != have.ImageDigest:
		details = append(details, fmt.Sprintf("that root disk is of another version of %s", next.Image))
	}
	before, after := have.PropertiesWith(st.WantedImage(have.Image)), next.PropertiesWith(st.WantedImage(next.Image))
	for _, name := range state.BootDifferences(before, after) {
		details = append(details,
			fmt.Sprintf("%s %s -> %s", name, cmp.Or(before[name], "default"), cmp.Or(after[name], "default")))
	}
	if !st.TellsBootProperties(&r.job, have) {
		return details
	}
	had := r.source.Guest.Properties
	for _, name := range state.BootDifferences(had, after) {
		advice := fmt.Sprintf("write %s = %q into the properties of its block", name, had[name])
		if had[name] == "" {
			advice = fmt.Sprintf("give %s its default in the properties of its block", name)
		}
		r.out.Warn(plan.Message{Code: plan.CodeProperties, Address: have.Address, Source: r.inst.Source(),
			Summary: fmt.Sprintf("%s keeps %s %s, but the system in %s ran with %s", have.Address, name,
				cmp.Or(after[name], "unset"), r.source.ID, cmp.Or(had[name], "the default")),
			Detail: []string{"If it doesn't boot, " + advice + "."}})
	}
	return details
}
