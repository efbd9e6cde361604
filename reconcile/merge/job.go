package merge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/replica"
	"github.com/novaplan/novaplan/spec"
)

// errAwaitsMerge means that the overlay of a base is in the trash too.
var errAwaitsMerge = waitsf("what stands on it is in the trash too")

// endPatience limits the wait for a host to end a job that was given up.
const endPatience = 30 * time.Second

// job is one merge into a base.
type job struct {
	fleet *reach.Fleet
	hostwork.Access
	rounds *replica.Rounds
	tell   func(*state.Trash)
	st     state.State
	trash  *state.Trash
	owner  string // the UUID of the base's guest or volume

	base    disk.Ref
	h       hypervisor.Host
	files   []hypervisor.Volume // those of the owner in the base's pool
	overlay string              // the only file that stands on the base
	above   string              // the only file that stands on the overlay, or ""
	seal    string              // of the snapshot that has the overlay, or ""
	guest   *state.Instance     // the one whose disk is the overlay or stands on it, or nil

	wasOff     bool // the guest was off before the base was filled
	isFilled   bool // an interrupted merge has pointed above at the base
	isRecorded bool // the base has taken the overlay's place
}

func (j *job) run(ctx context.Context) error {
	if err := j.survey(ctx); err != nil || j.overlay == "" {
		return err
	}
	if j.isFilled {
		return j.switchOver(ctx)
	}
	if j.guest != nil && j.guest.UUID != j.owner { // A host knows the merges of all its disks by the guest's UUID.
		held, release, err := j.Merges.Hold(ctx, j.guest.UUID)
		if err != nil {
			return err
		}
		defer release()
		if now, _ := j.Record.State().Instances.Get(string(j.guest.Address)); now == nil || len(now.Layers) > 0 ||
			now.Generation != j.guest.Generation {
			return waitsf("%s is being worked on", j.guest.Address)
		}
		ctx = held
	}
	return hostwork.CauseOf(ctx, j.fillAndSwitch(ctx))
}

func (j *job) fillAndSwitch(ctx context.Context) error {
	if j.guest != nil {
		release, err := j.rounds.Suspend(ctx, j.guest)
		if err != nil {
			return err
		}
		defer release()
	}
	if err := j.checkUnused(ctx); err != nil {
		return err
	}
	began, err := j.fill(ctx)
	if err == nil {
		err = j.switchOver(ctx)
	}
	if began && err != nil && !j.isRecorded {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), endPatience)
		defer cancel()
		if j.CheckLeader() == nil { // Otherwise the next merge or operation ends it.
			_ = j.h.EndCopy(ending, j.domain())
		}
	}
	return err
}

// domain returns the UUID under which the host knows the job. It isn't that of a guest which has left these files.
func (j *job) domain() string {
	if j.guest != nil {
		return j.guest.UUID
	}
	return j.trash.UUID
}

// survey finds the overlay and what has it. It leaves j.overlay empty if nothing stands on the base.
func (j *job) survey(ctx context.Context) error {
	err := waitsf("no host that has %s answers", j.trash.Pool.Dir())
	for _, host := range j.fleet.HostsReaching(j.st, j.trash.Host, j.trash.Pool) {
		if seen := j.fleet.LastObservation().Hosts[host]; seen != nil && seen.Reachable && !j.IsFenced(host) {
			if err = j.list(ctx, host); err == nil {
				break
			}
		}
	}
	overlays := j.overlaysOn(j.base.Path())
	switch {
	case err != nil || len(overlays) == 0:
		return err
	case j.findFilled(overlays):
		return nil
	case len(overlays) > 1 && !mutant.MergeIntoNeededBase:
		return waitsf("%d files stand on it", len(overlays))
	}
	j.overlay = overlays[0]
	if err := j.findHolder(); err != nil {
		return err
	}
	if j.guest == nil {
		return nil
	}
	if why := whyRests(j.st, j.fleet.LastObservation(), j.guest); why != "" {
		return waitsf("%s", why)
	}
	if len(j.guest.Layers) > 0 || j.st.OperationOn(j.guest.UUID) != nil {
		return waitsf("%s is being worked on", j.guest.Address)
	}
	if j.guest.Host == j.base.Host {
		return nil
	}
	return j.list(ctx, j.guest.Host)
}

// findFilled reports whether an earlier merge of a snapshot's base has ended, but was not recorded. QEMU points the file
// above at the base only once that is complete.
func (j *job) findFilled(overlays []string) bool {
	was := j.trash.Merge
	if was == nil || !slices.Contains(overlays, was.Top) || !slices.Contains(overlays, was.Above) {
		return false
	}
	if s, n := j.st.PartIn(was.Top); s != nil && s.Parts[n].Seal == was.Seal {
		j.overlay, j.seal, j.isFilled = was.Top, was.Seal, true
	}
	return j.isFilled
}

// list reads the owner's files through a host, which is to do the merge.
func (j *job) list(ctx context.Context, host spec.Address) (err error) {
	j.base = disk.At(host, j.trash.Pool, j.trash.Disks[0].Path)
	j.h, err = j.StorageHost(ctx, host, j.base.Pool)
	if err != nil {
		return err
	}
	beside := disk.StemOf(j.base.Name) + "."
	j.files, err = j.h.SelectVolumes(ctx, j.base.Pool, func(name string) bool {
		return state.OwnerOfFile(name) == j.owner || name == j.base.Name || strings.HasPrefix(name, beside)
	})
	return err
}

func (j *job) overlaysOn(file string) (all []string) {
	for _, v := range j.files {
		if v.BackingPath == file {
			all = append(all, v.Path)
		}
	}
	return all
}

// findHolder finds out whether the overlay is a disk or the base of a snapshot, and which guest stands on it.
func (j *job) findHolder() error {
	chain := append(disk.LayersAbove(j.files, j.overlay), j.overlay)
	for _, in := range j.st.Instances.All() {
		if slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return slices.Contains(chain, d.Path) }) {
			j.guest = in
		}
	}
	above := j.overlaysOn(j.overlay)
	s, n := j.st.PartIn(j.overlay)
	switch {
	case s == nil && j.isTrashedBase(j.overlay):
		return errAwaitsMerge
	case s == nil && (!j.isDisk(j.overlay) || len(above) > 0):
		return waitsf("%s stands on it", j.describeOverlay())
	case s == nil:
		return nil
	case len(above) > 1:
		return waitsf("%s stands on it, and several files on that", s.Address)
	case len(above) == 1:
		// Its header changes, so it must not be a file that a fingerprint vouches for, as that of a replica.
		j.above = above[0]
		if next, _ := j.st.PartIn(j.above); next == nil && !j.isDisk(j.above) && !j.isTrashedBase(j.above) {
			return waitsf("%s stands on it, and %s on that", s.Address, disk.NameOf(j.above))
		}
	}
	j.seal = s.Parts[n].Seal
	if !slices.Contains(disk.SealsOf(j.base.Sibling(disk.NameOf(j.overlay)), j.files), j.seal) {
		return waitsf("%s stands on it, and has lost its seal", s.Address)
	}
	return nil
}

// describeOverlay names the entry of the trash that has the overlay, or else its file.
func (j *job) describeOverlay() string {
	for _, trash := range j.st.Trash.All() {
		if slices.ContainsFunc(trash.Disks, func(d state.Disk) bool { return d.Path == j.overlay }) {
			return "a disk of " + string(trash.Instance) + " in the trash"
		}
	}
	return disk.NameOf(j.overlay)
}

// isDisk reports whether a file is a disk of the guest, or a volume that no guest has.
func (j *job) isDisk(file string) bool {
	if j.guest != nil && slices.ContainsFunc(j.guest.Disks, func(d state.Disk) bool { return d.Path == file }) {
		return true
	}
	v := j.st.VolumeIn(file)
	return v != nil && v.Instance == ""
}

func (j *job) isTrashedBase(file string) bool {
	for _, trash := range j.st.TrashedBases() {
		if trash.Disks[0].Path == file {
			return true
		}
	}
	return false
}

// checkUnused fails unless only the overlay needs the base. The gate decides that, as if both were to be deleted.
func (j *job) checkUnused(ctx context.Context) error {
	if mutant.MergeIntoNeededBase {
		return nil
	}
	if holder := j.st.Holders()(j.trash); holder != "" {
		return waitsf("it is in use again, by %s", holder)
	}
	for _, token := range disk.SealsOf(j.base, j.files) {
		if token != j.trash.Seal && token != j.seal && (j.trash.Merge == nil || token != j.trash.Merge.Seal) {
			return waitsf("it holds a snapshot that the record doesn't know; `novaplan takeover` looks for that")
		}
	}
	target := func(name string) *disk.Target {
		return &disk.Target{
			Through: disk.Viewer{Name: j.HostName(j.base.Host), Host: j.h}, Pool: j.base.Pool, Name: name,
			Shared: reach.IsShared(j.st, j.trash.Pool), IsBase: true,
		}
	}
	gate, base := j.fleet.Gate(ctx, j.st), target(j.base.Name)
	if j.guest != nil {
		gate.Owner = j.guest.UUID
		if err := j.checkDomain(ctx); err != nil {
			return err
		}
	}
	err := gate.Open(base, target(disk.NameOf(j.overlay))).Check(ctx, base)
	if errors.Is(err, disk.ErrInUse) || errors.Is(err, disk.ErrUnread) {
		return waitsf("%v", err)
	}
	return err
}

// checkDomain fails unless the guest's domain is at rest on its recorded disks.
func (j *job) checkDomain(ctx context.Context) error {
	g := j.For(j.guest)
	d, err := j.h.GetDomain(ctx, j.guest.UUID)
	if err == nil {
		err = g.CheckStamp(d, j.guest.Generation, j.guest.Host)
	}
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return waitsf("the domain of %s is missing", j.guest.Address)
	case err != nil:
		return err
	case d.Power == hypervisor.PowerSaved:
		return waitsf("%s is suspended", j.guest.Address)
	case hostwork.IsInTransition(&d) || !j.areRecorded(d.Disks) || d.Next != nil && !j.areRecorded(d.Next.Disks):
		return waitsf("the domain of %s is not as recorded", j.guest.Address)
	}
	j.wasOff = d.Power == hypervisor.PowerOff
	found, err := j.h.InspectDisks(ctx, j.guest.UUID)
	if slices.ContainsFunc(found.Disks, func(d hypervisor.FoundDisk) bool { return d.Path == j.overlay && d.Snapshots > 0 }) {
		return waitsf("the merge would lose the snapshots inside %s; `virsh snapshot-list` may name them", j.overlay)
	}
	return err
}

// areRecorded reports whether a domain has the same files of the owner as the recorded guest.
func (j *job) areRecorded(disks []string) bool {
	return !slices.ContainsFunc(j.files, func(v hypervisor.Volume) bool {
		return slices.Contains(disks, v.Path) != slices.ContainsFunc(j.guest.Disks, func(d state.Disk) bool {
			return d.Path == v.Path
		})
	})
}

// fill writes the overlay's data into the base. It reports whether the host may have begun that.
func (j *job) fill(ctx context.Context) (began bool, err error) {
	forbids, err := hostwork.ForbidsCommits(ctx, j.h)
	if err != nil {
		return false, err
	}
	if forbids && j.above != "" {
		return false, waitsf("a later snapshot stands on it, and AppArmor on %s forbids their merge",
			j.HostName(j.base.Host))
	}
	g := j.For(cmp.Or(j.guest, &state.Instance{UUID: j.owner}))
	room, err := g.FindRoomToFill(ctx, j.h, j.base, forbids)
	if err != nil {
		return false, err
	}
	if err := j.endEarlierJob(ctx); err != nil {
		return false, err
	}
	if err := j.unseal(ctx); err != nil {
		return false, err
	}
	begun := &state.MergeJob{Host: j.base.Host, UUID: j.domain(), Top: j.overlay, Above: j.above, Seal: j.seal}
	if err := j.note(ctx, state.MergeBase{Job: begun}); err != nil {
		return false, err
	}
	if j.tell != nil {
		j.tell(j.trash)
	}
	l := hypervisor.Layer{Base: j.base.Path(), Top: j.overlay}
	return true, hostwork.WhilePoolsLast(ctx, j.h, []hostwork.Room{room}, func(ctx context.Context) error {
		return j.h.FillBase(ctx, j.domain(), l, j.above, nil)
	})
}

// unseal deletes what says that the base holds a snapshot. A seal of the overlay's snapshot stays, because an earlier
// merge has written it only when the base had that data already.
func (j *job) unseal(ctx context.Context) error {
	err := j.CheckLeader()
	if err == nil {
		err = disk.DropLabels(ctx, j.h, j.base.Pool, j.base.Name)
	}
	for _, token := range disk.SealsOf(j.base, j.files) {
		if err == nil && token != j.seal {
			err = disk.Delete(ctx, j.h, j.base.Pool, j.base.Seal(token).Name)
		}
	}
	return err
}

// endEarlierJob ends what an earlier merge into the base, or a round of the guest's replica, has left running.
func (j *job) endEarlierJob(ctx context.Context) error {
	if was := j.trash.Merge; was != nil && (was.Host != j.base.Host || was.UUID != j.domain()) {
		if err := j.EndMerge(ctx, was); err != nil {
			return err
		}
	}
	return j.h.EndCopy(ctx, j.domain())
}

func (j *job) note(ctx context.Context, note state.MergeBase) error {
	note.Epoch, note.Trash = j.Epoch, j.trash.ID
	err := j.Commit(ctx, state.Command{MergeBase: &note})
	if refused := commit.RefusalOf(err); refused != nil && refused.Code != state.WrongEpoch {
		return waitsf("%v", refused)
	}
	return err
}

// switchOver has the base take the overlay's place.
func (j *job) switchOver(ctx context.Context) error {
	overlay := j.base.Sibling(disk.NameOf(j.overlay))
	written, err := j.Fingerprint(ctx, overlay)
	if err != nil {
		return err
	}
	if !j.wasOff { // A running guest's base is complete only with the pivot.
		written = ""
	}
	if top, err := overlay.Get(ctx, j.h); err != nil || top.BackingPath != j.base.Path() {
		return err // It has pulled in the base, which the purge can delete now.
	}
	base, err := j.base.Get(ctx, j.h)
	if err == nil && j.seal != "" {
		err = disk.WriteSeal(ctx, j.h, j.base, j.seal)
	}
	if err != nil {
		return err
	}
	note := state.MergeBase{Replaces: j.overlay, Used: base.Allocated}
	if j.guest != nil {
		note.Instance = j.guest.Address
	}
	// No plan that names the overlay may be approved after this.
	j.fleet.Approving.Lock()
	err = j.note(ctx, note)
	j.fleet.Approving.Unlock()
	j.isRecorded = err == nil
	if err != nil || j.seal != "" || j.guest == nil {
		return err
	}
	// An operation would only begin this again, so it waits.
	ctx = hostwork.WithoutGivingWay(ctx)
	in, _ := j.Record.State().Instances.Get(string(j.guest.Address))
	g := j.For(cmp.Or(in, j.guest))
	if err := g.LeaveFilledLayer(ctx, state.Layer{Base: j.base.Path(), Top: j.overlay}, written); err != nil {
		return fmt.Errorf("taking %s off %s: %w", j.guest.Address, j.overlay, err)
	}
	return restamp(ctx, g)
}
