package create

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const mib = 1 << 20

// generationsPerLife is more than the hosts that a create tries. Each attempt to bring a guest back has the same UUID,
// so a definition that an earlier one has left on a dead host must have a lower generation.
const generationsPerLife = 100

// admitRevivals returns the candidates that can come back from the backups of a lost fleet. The important ones come
// first, so that they get the room.
func (c *Creator) admitRevivals(candidates []*spec.Instance) (admitted []*spec.Instance) {
	for _, in := range candidates {
		f := c.given.FormerAt(in.Address)
		if f == nil { // ReportUnrevived lists it.
			continue
		}
		r, err := c.given.Revive(f)
		if err != nil {
			guard.ReportNotRevived(c.given, c.draft, in.Address, in.Source, err)
			continue
		}
		if in.State == spec.Shelved || in.State == spec.Rescued {
			r.Details = append(r.Details, fmt.Sprintf("state %s is for the next apply", in.State))
			in = new(*in)
			in.State = spec.Stopped
		}
		if !c.locator.RefuseOriginal(in, f.UUID) && c.mayCreate(in) && !c.refuseUnfit(in, r) {
			c.revivals[in.Address], admitted = r, append(admitted, in)
		}
	}
	slices.SortStableFunc(admitted, func(a, b *spec.Instance) int { return cmp.Compare(b.Priority, a.Priority) })
	return admitted
}

// refuseUnfit refuses to bring a guest back without one of its own disks, or on a blank disk in place of its data.
func (c *Creator) refuseUnfit(in *spec.Instance, r *input.Revival) bool {
	b, why := r.Backup, ""
	_, hasRoot := findDisk(b, "root")
	_, hasEphemeral := findDisk(b, "ephemeral")
	switch boot := in.BootVolume(); {
	case b.Guest.Adopted:
		why = "it was adopted, and novaplan can't build its machine again"
	case hasRoot && boot != "", !hasRoot && boot == "":
		why = "its block and " + b.ID + " differ in whether it boots from a volume"
	case hasEphemeral && c.given.Index.Flavors[in.Flavor].Ephemeral == 0:
		why = fmt.Sprintf("%s has an ephemeral disk, and %s has none", b.ID, in.Flavor)
	case boot != "" && c.given.FormerAt(boot) == nil && !c.given.State.Exists(boot):
		why = fmt.Sprintf("%s, which it boots from, has no backup", boot)
	}
	if why != "" {
		guard.ReportNotRestored(c.draft, in.Address, in.Source, why, adviseDeclared(in, b))
		return true
	}
	for _, at := range in.Attach {
		if isStandIn(c.given, at.Volume) {
			guard.ReportNotRestored(c.draft, in.Address, in.Source, string(at.Volume)+" is not the volume that it had",
				"The error about that volume has the way out.")
			return true
		}
		if c.given.FormerAt(at.Volume) == nil && !c.given.State.Exists(at.Volume) {
			r.Details = append(r.Details, string(at.Volume)+" HAS NO BACKUP, and is made anew")
		}
	}
	return false
}

func adviseDeclared(in *spec.Instance, b *state.Backup) string {
	return "Remove its block. " + advise.Command("restore %s -backup %s", in.Address, b.ID) +
		" then writes a new one, for an ordinary guest with its disks."
}

func findDisk(b *state.Backup, name string) (state.BackupDisk, bool) {
	if at := slices.IndexFunc(b.Disks, func(d state.BackupDisk) bool { return d.Name == name }); at >= 0 {
		return b.Disks[at], true
	}
	return state.BackupDisk{}, false
}

// revivedRootMiB returns the size of a root disk that comes from a backup and that no flavor sizes, or else 0.
func (c *Creator) revivedRootMiB(in *spec.Instance) int64 {
	r := c.revivals[in.Address]
	if r == nil || c.given.Index.Flavors[in.Flavor].Disk != 0 {
		return 0
	}
	root, _ := findDisk(r.Backup, "root")
	return (root.Bytes + mib - 1) / mib
}

// withIdentity returns a new instance with the UUID, the image and the places of devices that it has in a backup.
func (c *Creator) withIdentity(b *state.Instance, r *input.Revival) *state.Instance {
	b.UUID, b.PCI, b.RestoredIn = r.UUID, r.Backup.Guest.PCI, c.given.ClusterID()
	b.Generation += uint64(b.Incarnation-1) * generationsPerLife
	position := func(d state.Disk) int {
		at := slices.IndexFunc(r.Backup.Disks, func(was state.BackupDisk) bool { return was.Volume == d.Volume.UUID })
		switch {
		case d.Volume.Boot:
			return -1
		case at < 0:
			return len(r.Backup.Disks)
		}
		return at
	}
	volumes := slices.SortedStableFunc(slices.Values(b.Disks), func(x, y state.Disk) int {
		return cmp.Compare(position(x), position(y))
	})
	if !b.IsVolumeBacked() { // Restored wants to see the disk that the operation has yet to make.
		b.Disks = []state.Disk{{Role: "root", Bytes: b.Size.DiskMiB * mib}}
		b = c.given.State.Restored(b, &state.BackupJob{IDs: r.Job.IDs, Disk: "root"})
	}
	b.Disks = volumes
	return b
}

// fillFromBackup makes the job that creates an instance take its disks from a backup.
func fillFromBackup(j *draft.Job, r *input.Revival) {
	j.Op.Kind, j.Op.Backup, j.Op.Reason = state.Restore, r.Job, guard.RevivalReason(r)
	details := slices.DeleteFunc(j.Change.Details, func(text string) bool { return text == emptyDisk })
	j.Change.Reason, j.Change.Details = j.Op.Reason, slices.Concat(r.Details, details)
}

// isStandIn reports whether the record has another instance or volume at an address than the lost fleet had there.
func isStandIn(given *input.Given, a spec.Address) bool {
	f := given.FormerAt(a)
	return given.State.Exists(a) && f != nil && !f.WasBack
}

// ReportUnrevived says what a plan that restores all leaves out, and what becomes of the lost fleet's backups.
func ReportUnrevived(given *input.Given, holds input.Holds, out *draft.Draft) {
	if given.Options.RestoreAll == nil || refuseUnknownFleet(given, out) {
		return
	}
	var without, standIns, undeclared []spec.Address
	classify := func(a spec.Address) {
		switch {
		case holds.Has(a), given.Excludes(a), !given.Owns(a):
		case isStandIn(given, a):
			standIns = append(standIns, a)
		case given.FormerAt(a) == nil && !given.State.Exists(a) && !isPlanned(out, a):
			without = append(without, a)
		}
	}
	files := cmp.Or(given.Desired.Unselected, given.Spec) // The proposal lacks the blocks that have no backup.
	for i := range files.Instances {
		in := &files.Instances[i]
		if f := given.FormerAt(in.Address); in.Adopt == nil || given.Excludes(in.Address) {
			classify(in.Address)
		} else if f != nil && !holds.Has(in.Address) && !given.State.Exists(in.Address) && !isPlanned(out, in.Address) {
			guard.ReportNotRestored(out, in.Address, in.Source, "it was adopted, and its block describes no machine",
				adviseDeclared(in, f.Backups[0]))
		}
	}
	for i := range files.Volumes {
		classify(files.Volumes[i].Address)
	}
	for _, f := range given.Formers() {
		if given.Owns(f.Address) && !given.Declares(f.Address) && !given.Excludes(f.Address) && !f.WasBack {
			undeclared = append(undeclared, f.Address)
		}
	}
	refuseStandIns(out, standIns)
	reportWithoutBackup(given, out, without)
	awaitTheRest(given, out, files)
	warnOfUnread(given, out)
	if len(undeclared) > 0 {
		out.Warn(plan.Message{Code: plan.CodeNotRestored,
			Summary: "backed up, but not in these files, and not restored: " + phrase.List(undeclared, 20),
			Detail:  []string{"If they were not deleted on purpose, put their blocks back and run the command again."}})
	}
}

// reportWithoutBackup lists the instances and volumes of which no backup was found. It is an error if one may be in a
// place that was not read.
func reportWithoutBackup(given *input.Given, out *draft.Draft, all []spec.Address) {
	isUnread := func(a spec.Address) bool { return len(given.UnreadPlaces(a)) > 0 }
	if lacking := slices.DeleteFunc(slices.Clone(all), isUnread); len(lacking) > 0 {
		out.WarnUnreached(plan.Message{Code: plan.CodeNotRestored,
			Summary: "without a backup, and not created: " + phrase.List(lacking, len(lacking)),
			Detail:  []string{"If another place has their backups, restore from that too. Otherwise apply."}})
	}
	unread := slices.DeleteFunc(all, func(a spec.Address) bool { return !isUnread(a) })
	if len(unread) == 0 {
		return
	}
	reading := "If that is only out of reach, " + guard.AdviseReading(given)
	if given.Options.RestoreAll.From != "" {
		reading = advise.Command("restore -all") + ", without -from, reads every place."
	}
	out.Fail(plan.Message{Code: plan.CodeNotRestored,
		Summary: "without a backup, and not created: " + phrase.List(unread, len(unread)),
		Detail: []string{
			"Their blocks name what is empty or was not read: " + joinPlaces(unread, given.UnreadPlaces) + ".", reading,
			advise.Command("apply -fresh %s", unread[0]) + " does without the data of one, and creates it empty.",
		}})
}

// awaitTheRest has the record note what a tenant's plan leaves out. For the host stack, its scans have done that.
func awaitTheRest(given *input.Given, out *draft.Draft, files *spec.Spec) {
	at := slices.IndexFunc(out.Jobs, func(j *draft.Job) bool { return j.Op.Revives() && !j.Approved && !j.Dropped })
	if at < 0 || !given.IsTenant() {
		return
	}
	var left []spec.Address
	for b := range (&spec.Spec{Instances: files.Instances, Volumes: files.Volumes}).Heads() {
		if len(given.UnreadPlaces(b.Address)) > 0 && !isPlanned(out, b.Address) {
			left = append(left, b.Address)
		}
	}
	out.Jobs[at].Op.Backup.Awaited = given.NewlyAwaited(left)
}

// warnOfUnread warns that what comes back may have newer backups in places that were not read.
func warnOfUnread(given *input.Given, out *draft.Draft) {
	var doubtful []spec.Address
	for _, j := range out.Jobs {
		if a := j.Op.Subject(); j.Op.Revives() && len(given.UnreadPlaces(a)) > 0 {
			doubtful = append(doubtful, a)
		}
	}
	if len(doubtful) > 0 {
		out.Warn(plan.Message{Code: plan.CodeNotRestored,
			Summary: "may come back with older data than was backed up: " + phrase.List(doubtful, 20),
			Detail: []string{
				"Their blocks name what is empty or was not read: " + joinPlaces(doubtful, given.UnreadPlaces) + ".",
				"If that is lost, go on. If it is only out of reach, stop here, " + guard.AdviseReading(given),
			}})
	}
}

// joinPlaces names once each place that some instances and volumes have.
func joinPlaces(all []spec.Address, placesOf func(spec.Address) []string) string {
	var places []string
	for _, a := range all {
		places = append(places, placesOf(a)...)
	}
	slices.Sort(places)
	return strings.Join(slices.Compact(places), ", ")
}

// refuseUnknownFleet blocks a plan that can't tell which fleet to restore.
func refuseUnknownFleet(given *input.Given, out *draft.Draft) bool {
	err := given.LostFleetError()
	if err != nil {
		out.Fail(plan.Message{Code: plan.CodeNotRestored, Blocks: true, Summary: "nothing can be restored: " + err.Why,
			Detail: err.Choices})
	}
	return err != nil
}

func isPlanned(out *draft.Draft, a spec.Address) bool {
	return slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool { return j.Op.Subject() == a })
}

// refuseStandIns reports the instances and volumes that an apply has made in place of the lost ones. They are never
// replaced unasked, because they may have got data of their own.
func refuseStandIns(out *draft.Draft, all []spec.Address) {
	if len(all) == 0 {
		return
	}
	operands := make([]any, len(all))
	for i, a := range all {
		operands[i] = a
	}
	destroy := advise.Command("destroy -target %s"+strings.Repeat(" -target %s", len(all)-1), operands...)
	out.Fail(plan.Message{Code: plan.CodeNotRestored,
		Summary: "not restored, because this fleet has made others in their place: " + phrase.List(all, 20),
		Detail: []string{
			"If those are blank, " + destroy + " moves them to the trash.",
			"Then restore again. To keep one as it is, add -exclude with its address.",
		}})
}
