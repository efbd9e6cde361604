package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// claimedOperation returns an operation if it is in the given phase and claimed by epoch.
func (t *transition) claimedOperation(id string, epoch uint64, phase Phase) (*Operation, *Refusal) {
	op, ok := t.Operations.Get(id)
	switch {
	case !ok:
		return nil, refuse(Unknown, "there is no operation %s", id)
	case op.Phase != phase:
		return nil, refuse(WrongPhase, "%s is %s", id, op.Phase)
	case op.Epoch != epoch:
		return nil, refuse(WrongEpoch, "%s runs under epoch %d, not %d", id, op.Epoch, epoch)
	}
	return op, nil
}

func (t *transition) step(c *Step) *Refusal {
	op, refused := t.claimedOperation(c.Operation, c.Epoch, Running)
	found := t.withCurrentAddresses(c.Build)
	if refused != nil && refused.Code == WrongPhase && t.Level >= levelRealSize {
		op, refused = t.claimedOperation(c.Operation, c.Epoch, Revoking)
		found = nil // An undo commits facts, and builds nothing.
	}
	if refused != nil {
		return refused
	}
	if !slices.Contains(op.Steps, c.Step) {
		next := *op
		next.Steps = append(slices.Clip(op.Steps), c.Step)
		if op.Action.ExchangesDisks() && found != nil {
			build := *found
			next.Build = &build
		}
		if op.Action == Rescue && found != nil { // the size of the rescue disk is known by now
			next.Size.RescueMiB = max(op.Size.RescueMiB, found.Size.RescueMiB)
		}
		if next.Size == op.Size { // Size is the only indexed field that a step changes.
			t.Operations = t.Operations.With(next.ID, &next)
		} else {
			t.setOperation(&next)
		}
	}
	t.noteBackups(op, c.Backups)
	t.noteBackupStep(c)
	if c.Step == StepTaken {
		t.clearShelvedDigests(op.Instance)
	}
	if !op.Action.ExchangesDisks() {
		t.mergeInstance(op.Instance, found)
		t.recordRoot(op, found)
	}
	return nil
}

// mergeInstance records the instance that an operation reports. The recorded identity, host, size and spec settings
// prevail, and the generation only grows. As an exception, a root disk that is sized by its image gets the reported
// size.
func (t *transition) mergeInstance(address spec.Address, found *Instance) {
	old, ok := t.Instances.Get(string(address))
	if found == nil || !ok {
		return
	}
	if found.Kept == nil && old.KeptSource() == nil { // the kept disks were lost with the host, or are in use again
		old = old.Confirmed()
	}
	in := *found
	if old.KeptSource() != nil || found.KeptSource() != nil { // see recordKeptSource
		in.Kept = old.Kept
	}
	in.Address, in.Stack, in.UUID, in.Incarnation = old.Address, old.Stack, old.UUID, old.Incarnation
	in.Host, in.Pool, in.Size, in.Spare, in.Phase, in.Why = old.Host, old.Pool, old.Size, old.Spare, old.Phase, old.Why
	in.Pool.Path = cmp.Or(old.Pool.Path, found.Pool.Path) // the default pool's path is resolved on the host
	in.Generation = max(old.Generation, found.Generation)
	in.Size.RescueMiB, in.Reverted = found.Size.RescueMiB, old.Reverted
	t.preserveImageRename(old, &in)
	in.ImageProperties, in.KeepsProperties = nil, old.KeepsProperties
	if in.Image == old.Image || old.KeepsProperties {
		in.ImageProperties = old.ImageProperties
	}
	if old.Size.DiskMiB == 0 && old.Phase == Building {
		in.Size.DiskMiB = max(0, found.Size.DiskMiB)
	}
	in.setSpecSettings(old.specSettings())
	in.keepAssignments(old)
	in.CreatedAt, in.StaleDrive, in.FirstBoot = old.CreatedAt, old.StaleDrive, old.FirstBoot
	in.Setback, in.HardwareVersion = old.Setback, old.HardwareVersion
	in.PCI, in.Layers, in.NetworkEdited, in.DeliveredKey = old.PCI, old.Layers, old.NetworkEdited, old.DeliveredKey
	t.setInstance(&in)
}

func (t *transition) finish(c *Finish) *Refusal {
	op, refused := t.claimedOperation(c.Operation, c.Epoch, Running)
	if refused != nil {
		return refused
	}
	// A migration that fails after StepMoved leaves the instance at its target, shut off.
	halfway := c.Error != "" && op.Action == Migrate && op.hasStep(StepMoved)
	if c.Error != "" && !halfway {
		t.trashStrandedDisks(op, c.Left)
		t.recordFailure(op, c.Error)
		return nil
	}
	if op.Action == Shelve && len(c.Images) == 0 && !t.hasOnlyVolumes(op.Instance) {
		return refuse(Invalid, "%s: without images nothing would be left of %s", op.ID, op.Instance)
	}
	found := t.withFirstPaths(op, t.withCurrentAddresses(c.Build))
	if op.Action.ExchangesDisks() {
		t.trashReplacedDisks(op, found)
	}
	t.trashRestoredElsewhere(op, found)
	t.releaseCopied(op)
	if op.Action == MoveDisks {
		t.recordDiskMove(op, found, t.holdOnlyCopies(op, c.Left))
	}
	if c.Snapshot != nil {
		t.recordOverlays(op, c.Snapshot)
	}
	before, _ := t.Instances.Get(string(op.Instance))
	t.makeRootRestorable(op, before)
	if before != nil && found != nil && op.Recovery.LeavesPool() {
		t.setInstance(op.Recovery.Relocate(before))
	}
	t.mergeInstance(op.Instance, found)
	t.recordRoot(op, found)
	t.recordSnapshot(op, c.Snapshot)
	t.recordSnapshotMove(op, c.Snapshot)
	if op.Action == Shelve {
		t.recordShelve(op, c.Images)
	} else if op.Action == CopyShelvedImages {
		t.recordImageCopies(op, c.Images)
	}
	if op.Action == CacheImage && c.Cached != nil {
		cached := *c.Cached
		cached.Host, cached.Image = t.currentAddress(cached.Host), t.currentAddress(cached.Image)
		t.noteImages(&NoteImages{Used: []CachedImage{cached}})
	}
	ended := t.endCarriedOut(op, c.Error)
	if op.Action == Migrate && before != nil {
		t.turnReplica(op, before, c.Replica)
		t.reclaimDisks(op.Instance)
		t.recordKeptSource(op, before)
		t.trashMigrationSource(op, before)
	}
	if op.Kind == RebuildElsewhere && before != nil {
		if found == nil || !t.leavesRevertibleDisks(op) {
			t.trashLeftDisks(op, before)
		}
		t.pinBackups(op.Instance)
		t.clearTakenBack(op)
	}
	if op.IsFailover() && before != nil && t.ReplicaOf(before) != nil &&
		!t.ReplicaOf(before).Copy.Covers(before.ReplicatedDisks()) {
		t.pinBackups(op.Instance) // They have the disks that have come empty.
	}
	t.followOperation(op, before)
	t.followLayers(op, before)
	t.noteLeftBases(op, before)
	t.addOperationEvent(op, t.describeOperation(op)+ended+t.describeSource(op))
	return nil
}

// recordFailure ends an operation that failed and was undone on its host.
func (t *transition) recordFailure(op *Operation, reason string) {
	if op.CancelReason != "" && strings.HasPrefix(reason, op.CancelReason) || op.GaveWay() {
		t.undoOperation(op, Revoked, reason)
		return
	}
	t.undoOperation(op, Failed, reason)
	if op.Action == Create {
		t.countFailedBuild(op.To)
	}
	t.stopRollout(op)
}

// undoOperation ends an operation as Failed or Revoked, and reverses the changes that its start made to the record.
// Effects that could not be undone on the host, such as grown disks or files on a dead host, are recorded.
func (t *transition) undoOperation(op *Operation, phase Phase, reason string) {
	t.endOperation(*op, phase, reason)
	t.noteStaleDrive(op, phase)
	t.recordSetback(op, op.Action == RebuildOrRestore || op.Action == Resize)
	switch op.Action {
	case Create:
		t.trashPartialCreate(op)
		t.dropInstance(op.Instance)
		t.retireFailedReturn(op)
		t.demoteImages(op)
		t.releaseVolumes(op.Instance)
	case Adopt:
		if op.Brings() {
			t.dropInstance(op.Instance)
		}
	case Migrate:
		t.undoFailover(op)
		t.dropOfferedBases(op)
		in, _ := t.Instances.Get(string(op.Instance))
		t.followLayers(op, in)
	case CopyShelvedImages:
		t.demoteImages(op)
	case Terminate:
		t.setPhase(op.Instance, Active)
	case DeliverKey:
		t.recordKey(op, phase)
	case Resize:
		t.recordPartialResize(op)
	case RebuildOrRestore, Rescue, Revert:
		t.trashPartialExchange(op)
	case CreateVolume, GrowVolume, Attach:
		t.undoVolumeOperation(op)
	}
	message := t.describeOperation(op) + " " + string(phase) + ": " + reason
	t.addOperationEvent(op, message)
}

func (t *transition) recordSuccess(op *Operation) {
	t.recordPlacement(op)
	t.noteAskedAutostart(op.Instance)
	t.doubtKey(op)
	t.noteStaleDrive(op, Done)
	t.noteFreshDrive(op)
	switch op.Action {
	case Create:
		t.setPhase(op.Instance, Active)
		t.resetFailedBuilds(op.To)
		switch op.Kind {
		case Undelete:
			t.Trash = t.Trash.Without(op.Build.UUID)
		case Unshelve:
			t.recordUnshelve(op)
		}
	case Adopt:
		t.recordAdoption(op)
	case Terminate:
		t.recordTermination(op)
	case RebuildOrRestore:
		t.clearTakenBack(op)
		t.recordRestore(op)
	case Forget:
		if in, ok := t.Instances.Get(string(op.Instance)); ok {
			t.trashKeptDisks(op, in) // the kept disks do not belong to the forgotten guest
			t.noteForgotten(in)
		}
		t.dropInstance(op.Instance)
		for _, v := range t.volumesOf(op.Instance) { // the volumes stay with the forgotten guest
			t.dropVolume(v.Address)
		}
	case PlaceReplica:
		t.recordPlacedReplica(op)
	case DeliverKey:
		t.recordKey(op, Done)
	case ClaimHost:
		t.recordClaim(op.To)
	case Unclaim:
		t.recordUnclaim(op.From)
		t.forgetHost(op.From)
	case Migrate, StartUp, Stop, Reboot, Resize, Rescue, Unrescue, Confirm, Revert:
		t.recordInstanceChange(op)
	case CreateVolume, DeleteVolume, GrowVolume, Attach, Detach, RestoreVolume:
		t.recordVolumeChange(op)
	}
}

// recordInstanceChange records the effect of a successful operation on an instance that continues to exist.
func (t *transition) recordInstanceChange(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	in := *old
	switch op.Action {
	case Migrate:
		in.Host = op.To
		in.SetAssignments(op.Assignment, op.KeptAssignment)
		in.Generation++
		t.recordAttachedVolumes(&in)
		t.TakeOverAutostart(op, &in)
		in.LeaveNova(op)
		if op.Kind != Live {
			in.releaseHotplugged()
		}
	case StartUp, Rescue, Unrescue:
		in.noteStarted()
	case Stop:
		in.Stopped = in.Stopped || op.Kind != ForRestart
		in.releaseHotplugged()
	case Reboot:
		in.releaseHotplugged()
	case Resize:
		in.applyResize(op, t.Time)
	case Confirm:
		in = *t.trashKeptDisks(op, old)
	case Revert:
		if op.Kind == Rebuilt {
			t.recordRebuildRevert(op)
			return
		}
		in.applyRevert(op)
	}
	t.setInstance(&in)
}

// recordTermination drops a terminated instance and moves its disks to the trash.
func (t *transition) recordTermination(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	t.trashReplacedDisks(op, in.OnItsOwn()) // an undelete must not restore the rescue disk
	in = t.trashKeptDisks(op, in.OnItsOwn())
	t.dropInstance(op.Instance)
	t.releaseVolumes(op.Instance)
	disks := in.OwnDisks()
	if len(disks) == 0 && in.Found == nil && !in.IsVolumeBacked() {
		return
	}
	trash := &Trash{
		ID: in.UUID, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention), Destroyed: t.isDestroy(op),
	}
	was := *in
	was.Disks = nil
	trash.Was = &was
	t.Trash = t.Trash.With(in.UUID, trash)
	t.retireAbandonedMigrations(in)
}

// trashPartialCreate moves to the trash the disks that an unfinished create made on a fenced host, where they cannot be
// deleted now. Disks that it was to undelete or unshelve stay where they were.
func (t *transition) trashPartialCreate(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || t.HostMode(op.To) != spec.ModeFenced {
		return
	}
	made := *in
	made.Disks = in.OwnDisks()
	if trash, ok := t.Trash.Get(in.UUID); ok && op.Kind == Undelete {
		made.Disks = slices.DeleteFunc(made.Disks, func(d Disk) bool {
			return trash.containsAny(in.Host, in.Pool, []Disk{d})
		})
	}
	if s, ok := t.Shelved.Get(string(op.Instance)); ok && op.Kind == Unshelve {
		made.Disks = slices.DeleteFunc(made.Disks, func(d Disk) bool {
			return len(s.imagesExcept([]Disk{d})) < len(s.Images)
		})
	}
	if len(made.Disks) > 0 {
		t.trashLeftDisks(op, &made)
	}
}

func (t *transition) retarget(c *Retarget) *Refusal {
	op, refused := t.claimedOperation(c.Operation, c.Epoch, Running)
	if refused != nil {
		return refused
	}
	if op.Action != Create && op.Intent() != Migrate {
		return refuse(Invalid, "%s is a %s: it has no other target", op.ID, op.Intent())
	}
	if c.To == op.To || c.To == op.From || op.OntoReplica {
		return refuse(Invalid, "%s: %s is no other target", op.ID, c.To)
	}
	next := *op
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		next.Size = in.Size // the root disk's size may be known by now
	}
	next.Assignment, next.KeptAssignment = c.Assignment, c.KeptAssignment
	if op.Build != nil && c.Assignment != nil {
		next.Build = new(*op.Build)
		next.Build.Assignment = c.Assignment
	}
	if r := t.checkPlacement(&next, c.To); r != nil {
		return r
	}
	if r := t.checkInitialVolumes(&next, c.To); r != nil {
		return r
	}
	if op.Action == Migrate {
		if r := t.checkMigrationLimits(op, c.To); r != nil {
			return r
		}
	}
	next.To, next.Attempt, next.Steps, next.Decision = c.To, op.Attempt+1, nil, c.Decision
	next.Tried = append(slices.Clip(op.Tried), op.To)
	t.withdrawAssignedResizes(op)
	t.setOperation(&next)
	if op.Action == Create {
		t.trashPartialCreate(op)
		t.countFailedBuild(op.To)
		t.beginCreate(&next)
	}
	t.addOperationEvent(op, fmt.Sprintf("%s failed: %s; trying %s", t.describeOperation(op), c.Error, c.To))
	return nil
}

// setPhase changes the phase of an instance, unless it is frozen.
func (t *transition) setPhase(address spec.Address, phase InstancePhase) {
	old, ok := t.Instances.Get(string(address))
	if !ok || old.Phase == Frozen || old.Phase == phase {
		return
	}
	in := *old
	in.Phase = phase
	if phase == Active && in.CreatedAt.IsZero() {
		in.CreatedAt = t.Time
	}
	t.setInstance(&in)
}

// countFailedBuild raises a host's raw value for the build_failure weigher.
func (t *transition) countFailedBuild(host spec.Address) {
	h := t.hostCopy(host)
	h.FailedBuilds++
	t.Hosts = t.Hosts.With(string(host), h)
}

func (t *transition) resetFailedBuilds(host spec.Address) {
	if h, ok := t.Hosts.Get(string(host)); ok && h.FailedBuilds == 0 {
		return
	}
	h := t.hostCopy(host)
	h.FailedBuilds = 0
	t.Hosts = t.Hosts.With(string(host), h)
}
