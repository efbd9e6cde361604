package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// claimed returns a running operation that this epoch has.
func (t *transition) claimed(id string, epoch uint64, phase Phase) (*Operation, *Refusal) {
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
	op, refused := t.claimed(c.Operation, c.Epoch, Running)
	if refused != nil {
		return refused
	}
	found := t.nowCalled(c.Build)
	if !slices.Contains(op.Steps, c.Step) {
		next := *op
		next.Steps = append(slices.Clip(op.Steps), c.Step)
		if op.Action.ExchangesDisks() && found != nil {
			build := *found
			next.Build = &build
		}
		if op.Action == Rescue && found != nil { // the size of its disk is known by now
			next.Size.RescueMiB = max(op.Size.RescueMiB, found.Size.RescueMiB)
		}
		t.setOperation(&next)
	}
	if c.Step == StepTaken {
		t.imagesTaken(op.Instance)
	}
	if !op.Action.ExchangesDisks() {
		t.merge(op.Instance, found)
	}
	return nil
}

// merge takes over what an operation found out about its instance. Identity, place, size and what only the
// spec decides are the record's own; the generation only grows. The size of a root disk that is as large as
// its image is found out with the image.
func (t *transition) merge(address spec.Address, found *Instance) {
	old, ok := t.Instances.Get(string(address))
	if found == nil || !ok {
		return
	}
	if found.Kept == nil { // lost with its host, or what it goes on with
		old = old.Confirmed()
	}
	in := *found
	in.Address, in.Stack, in.UUID, in.Incarnation = old.Address, old.Stack, old.UUID, old.Incarnation
	in.Host, in.Pool, in.Size, in.Spare, in.Phase, in.Why = old.Host, old.Pool, old.Size, old.Spare, old.Phase, old.Why
	in.Pool.Path = cmp.Or(old.Pool.Path, found.Pool.Path) // the default one is found out where the disks are made
	in.Generation = max(old.Generation, found.Generation)
	in.Size.RescueMiB, in.Reverted = found.Size.RescueMiB, old.Reverted
	t.keepImage(old, &in)
	if in.ImageProperties = nil; in.Image == old.Image {
		in.ImageProperties = old.ImageProperties
	}
	if old.Size.DiskMiB == 0 && old.Phase == Building {
		in.Size.DiskMiB = max(0, found.Size.DiskMiB)
	}
	in.set(old.settings())
	in.CreatedAt = old.CreatedAt
	t.setInstance(&in)
}

func (t *transition) finish(c *Finish) *Refusal {
	op, refused := t.claimed(c.Operation, c.Epoch, Running)
	if refused != nil {
		return refused
	}
	// it is at its target, off
	halfway := c.Error != "" && op.Action == Migrate && op.did(StepMoved) && t.Level >= LevelLifecycle
	if c.Error != "" && !halfway {
		t.leftOn(op, c.Left)
		t.failed(op, c.Error)
		return nil
	}
	if op.Action == Shelve && len(c.Images) == 0 {
		return refuse(Invalid, "%s: without images nothing would be left of %s", op.ID, op.Instance)
	}
	found := t.nowCalled(c.Build)
	if op.Action.ExchangesDisks() {
		t.replace(op, found)
	}
	before, _ := t.Instances.Get(string(op.Instance))
	t.keepWayBack(op, before)
	t.merge(op.Instance, found)
	t.snapshotTaken(op, c.Snapshot)
	if op.Action == Shelve {
		t.shelve(op, c.Images)
	}
	if op.Action == CacheImage && c.Cached != nil {
		cached := *c.Cached
		cached.Host, cached.Image = t.now(cached.Host), t.now(cached.Image)
		t.noteImages(&NoteImages{Used: []CachedImage{cached}})
	}
	phase, ended := Done, " done"+t.how(op)
	if halfway {
		phase, ended = Failed, " failed after it moved: "+c.Error
	}
	t.end(*op, phase, c.Error)
	t.succeeded(op)
	if op.Keep > 0 && before != nil {
		t.keepSource(op, before)
	}
	if op.Kind == RebuildElsewhere && before != nil {
		t.leftBehind(op, before)
		t.outlast(op.Instance)
		t.builtAnew(op)
	}
	t.event(Event{Kind: "operation", Address: op.Subject(), Message: describe(op) + ended, Request: op.Request})
	return nil
}

// how says how long an operation took and why it was done, and what else somebody should know of one that ended well.
func (t *transition) how(op *Operation) string {
	if t.Level < LevelLifecycle {
		return ""
	}
	text := " in " + t.Time.Sub(op.Started).Round(time.Second).String()
	if op.did(StepForced) {
		text += ", with its power cut because it didn't shut down in time"
	}
	if op.Reason.Message != "" {
		text += ": " + op.Reason.Message
	}
	return text
}

// failed ends an operation that its executor has undone: a failed create leaves nothing.
func (t *transition) failed(op *Operation, why string) {
	t.end(*op, Failed, why)
	switch op.Action {
	case Create:
		t.halfMade(op)
		t.dropInstance(op.Instance)
		t.release(op.Instance)
		t.countBuild(op.To, true)
	case Terminate:
		t.setPhase(op.Instance, Active)
	case Resize:
		t.keepGrown(op)
	case Rebuild, Rescue:
		t.halfExchanged(op)
	case CreateVolume, GrowVolume, Attach:
		t.undoneVolume(op)
	}
	t.event(Event{
		Kind: "operation", Address: op.Subject(), Message: describe(op) + " failed: " + why, Request: op.Request,
	})
	t.stopRolling(op)
}

func (t *transition) succeeded(op *Operation) {
	switch op.Action {
	case Create:
		t.setPhase(op.Instance, Active)
		t.countBuild(op.To, false)
		switch op.Kind {
		case Undelete:
			t.Trash = t.Trash.Without(op.Build.UUID)
		case Unshelve:
			t.unshelved(op)
		}
	case Terminate:
		t.discard(op)
	case Rebuild:
		t.builtAnew(op)
	case Forget:
		if in, ok := t.Instances.Get(string(op.Instance)); ok {
			t.dropKept(op, in) // it isn't the guest's that is left alone
		}
		t.dropInstance(op.Instance)
		for _, v := range t.volumesOf(op.Instance) { // they are the guest's that is left alone
			t.dropVolume(v.Address)
		}
	case ClaimHost:
		t.setClaim(op.To, true)
	case Unclaim:
		t.setClaim(op.From, false)
		t.forgetHost(op.From)
	case Migrate, StartUp, Stop, Reboot, Resize, Rescue, Unrescue, Confirm, Revert:
		t.changed(op)
	case CreateVolume, DeleteVolume, GrowVolume, Attach, Detach:
		t.volumeDone(op)
	}
}

// changed records what a successful operation did to an instance that stays.
func (t *transition) changed(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	in := *old
	switch op.Action {
	case Migrate:
		in.Host = op.To
		in.Generation++
		t.followVolumes(&in)
		if op.Kind != Live {
			in.startsAnew()
		}
	case StartUp, Rescue, Unrescue:
		in.Stopped = false
	case Stop:
		in.Stopped = true
		in.startsAnew()
	case Reboot:
		in.startsAnew()
	case Resize:
		in.resized(op, t.Time)
	case Confirm:
		in = *t.dropKept(op, old)
	case Revert:
		if op.Kind == Rebuilt {
			t.tookBack(op)
			return
		}
		in.reverted(op)
	}
	t.setInstance(&in)
}

// discard moves the disks of a terminated instance to the trash.
func (t *transition) discard(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	t.replace(op, in.OnItsOwn()) // what it was rescued with doesn't come back when it is undeleted
	in = t.dropKept(op, in.OnItsOwn())
	t.dropInstance(op.Instance)
	t.release(op.Instance)
	disks := in.OwnDisks()
	if len(disks) == 0 {
		return
	}
	trash := &Trash{
		ID: in.UUID, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	}
	if t.Level >= LevelLifecycle {
		was := *in
		was.Disks = nil
		trash.Was = &was
	}
	t.Trash = t.Trash.With(in.UUID, trash)
}

// leftBehind puts the disks into the trash that a dead host has of an instance which was made anew elsewhere. That one
// has the UUID, so the trash has an id of its own.
func (t *transition) leftBehind(op *Operation, in *Instance) {
	id, disks := fmt.Sprintf("%s@%s-%d", in.UUID, op.ID, len(op.Tried)), in.OwnDisks()
	if in.Kept != nil {
		disks = append(disks, in.Kept.Disks...)
	}
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	})
}

// keepSource puts the files into the trash that a cold migration has left at its source.
func (t *transition) keepSource(op *Operation, in *Instance) {
	kept := *in
	kept.TrashRetention = op.Keep
	t.throwAway(op, &kept, in.OwnDisks())
}

// halfMade puts what a create has made on a host that died into the trash: nobody can delete it now. What it was to
// bring back stays where it was.
func (t *transition) halfMade(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	h := t.Desired.host(op.To)
	if !ok || t.Level < LevelLifecycle || h == nil || h.Mode != spec.ModeFenced {
		return
	}
	made := *in
	made.Disks = in.OwnDisks()
	if trash, ok := t.Trash.Get(in.UUID); ok && op.Kind == Undelete {
		made.Disks = slices.DeleteFunc(made.Disks, func(d Disk) bool { return trash.has(in.Host, in.Pool, []Disk{d}) })
	}
	if s, ok := t.Shelved.Get(string(op.Instance)); ok && op.Kind == Unshelve {
		made.Disks = slices.DeleteFunc(made.Disks, func(d Disk) bool {
			return len(s.without([]Disk{d})) < len(s.Images)
		})
	}
	if len(made.Disks) > 0 {
		t.leftBehind(op, &made)
	}
}

func (t *transition) retarget(c *Retarget) *Refusal {
	op, refused := t.claimed(c.Operation, c.Epoch, Running)
	if refused != nil {
		return refused
	}
	if op.Action != Create && op.Action != Migrate {
		return refuse(Invalid, "%s is a %s: it has no other target", op.ID, op.Action)
	}
	if c.To == op.To || c.To == op.From {
		return refuse(Invalid, "%s: %s is no other target", op.ID, c.To)
	}
	next := *op
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		next.Size = in.Size // it may know its disk by now
	}
	if r := t.roomFor(&next, c.To); r != nil {
		return r
	}
	if r := t.volumesReady(&next, c.To); r != nil {
		return r
	}
	if op.Action == Migrate {
		if r := t.migrationLimits(op, c.To); r != nil {
			return r
		}
	}
	next.To, next.Attempt, next.Steps = c.To, op.Attempt+1, nil
	next.Tried = append(slices.Clip(op.Tried), op.To)
	t.setOperation(&next)
	if op.Action == Create {
		t.halfMade(op)
		t.countBuild(op.To, true)
		t.begin(&next)
	}
	t.event(Event{Kind: "operation", Address: op.Subject(), Request: op.Request,
		Message: fmt.Sprintf("%s failed: %s; trying %s", describe(op), c.Error, c.To)})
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

// countBuild keeps the build_failure weigher's raw value.
func (t *transition) countBuild(host spec.Address, failed bool) {
	h := t.hostCopy(host)
	if failed {
		h.FailedBuilds++
	} else {
		h.FailedBuilds = 0
	}
	t.Hosts = t.Hosts.With(string(host), h)
}

func describe(op *Operation) string {
	switch {
	case op.Kind.FromDead():
		return fmt.Sprintf("%s %s -> %s", op.Kind, op.From, op.To)
	case op.Kind.Returns():
		return fmt.Sprintf("%s on %s", op.Kind, op.To)
	case op.Action == Migrate:
		return fmt.Sprintf("%s-migrate %s -> %s", op.Kind, op.From, op.To)
	case op.MakesBackup():
		return "backup"
	case op.Action == CacheImage:
		return "cache " + op.Image.Short()
	case op.Kind == Rebuilt:
		return "revert of a rebuild"
	case op.Action == Reboot:
		return string(op.Kind) + " reboot"
	case op.Action == Resize:
		return "resize to " + op.Flavor.Short()
	case op.Volume != nil && op.Instance != "":
		return fmt.Sprintf("%s %s", op.Action, op.Volume.Address)
	case op.To != "" && op.Instance != "":
		return fmt.Sprintf("%s on %s", op.Action, op.To)
	}
	return string(op.Action)
}
