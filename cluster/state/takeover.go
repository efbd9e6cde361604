package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Shelving returns the instance as it is recorded once its disks have become images in a pool.
func (in *Instance) Shelving(pool Pool, images []DiskImage, at time.Time) *Shelved {
	was := *in
	was.Disks, was.Stopped = nil, false
	return &Shelved{Instance: was, Host: in.Host, Pool: pool, Images: images, At: at}
}

// ShelvedBy is Shelving for the record's level.
func (st State) ShelvedBy(op *Operation, in *Instance, images []DiskImage, at time.Time) *Shelved {
	s := in.Shelving(op.Pool, images, at)
	s.WantsReplica = st.Level >= levelTeams && s.IsLocal()
	return s
}

// Took returns the snapshot to record for the operation, given the file that it produced.
func (op *Operation) Took(found *DiskSnapshot, at time.Time) *DiskSnapshot {
	s := *found
	s.Address, s.Instance, s.Asked, s.At = op.Snapshot.Address, op.Instance, op.Snapshot.Asked, at
	s.ScheduledFor, s.AllDisks, s.Temporary = op.Snapshot.ScheduledFor, op.Snapshot.AllDisks, op.Snapshot.Temporary
	s.Only, s.Message = op.Snapshot.Only, op.Snapshot.Message
	s.Parts = slices.Clone(s.Parts)
	for n := range s.Parts {
		s.Parts[n].Overlay = ""
	}
	if op.Volume != nil {
		s.Instance, s.Volume = "", op.Volume.Address
	}
	return &s
}

// Found returns the number of snapshots, shelved instances and volumes in the command.
func (c *RecordFound) Found() int { return len(c.Snapshots) + len(c.Shelved) + len(c.Volumes) }

// recordFound records instances that were found by their stamps. Each may replace an earlier incarnation whose end the
// record missed.
func (t *transition) recordFound(c *RecordFound) *Refusal {
	for i := range c.Instances {
		in := &c.Instances[i]
		if old, ok := t.Instances.Get(string(in.Address)); c.Known && (!ok || old.UUID != in.UUID) {
			return refuse(Unknown, "%s is not %s in the record", in.UUID, in.Address)
		}
		if in.Address == "" || in.UUID == "" || in.Host == "" {
			return refuse(Invalid, "a restored instance needs address, uuid and host, not %q, %q, %q",
				in.Address, in.UUID, in.Host)
		}
		if old, ok := t.Instances.Get(string(in.Address)); ok && !t.isSameOrNewer(old, in) {
			return refuse(Invalid, "%s is in the record as %s, generation %d", in.Address, old.UUID, old.Generation)
		}
		if op := t.Busy(in.Address); op != nil {
			return refuse(WrongPhase, "%s of %s is %s", op.Action, in.Address, op.Phase)
		}
	}
	if refused := cmp.Or(t.checkFoundFiles(c), t.setStops(c.Stops, Event{By: c.By})); refused != nil {
		return refused
	}
	for i := range c.Instances {
		in := c.Instances[i]
		if in.Phase == "" {
			in.Phase = Active
		}
		in.deriveAssignedSizes()
		if in.KeepsProperties {
			t.followImage(&in, nil, t.WantedImage(in.Image))
		}
		t.dropStaleShelved(&in)
		t.restoreKeptSource(&in)
		if old, ok := t.Instances.Get(string(in.Address)); ok && (old.Host != in.Host || old.UUID != in.UUID) {
			t.Placements = t.Placements.Without(old.UUID)
		}
		in.RecordedStop = cmp.Or(in.RecordedStop, t.Restoration.carriedStop(in.UUID)) // A recorded guest keeps its own.
		if old, ok := t.Instances.Get(string(in.Address)); ok && old.UUID == in.UUID {
			in.Layers = old.LayersOn(in.Disks) // No stamp has them.
		}
		t.replaceFound(&in)
		if t.Level >= levelIdentity { // The record may have missed a detach.
			t.releaseVolumes(in.Address)
		}
		t.recordAttachedVolumes(&in)
		t.removeFromTrash(in.Host, in.Pool, in.Files())
		t.reclaimDisks(in.Address)
		t.raiseLives(&in)
	}
	if len(c.Instances) > 0 {
		t.addEvent(Event{
			Kind: "takeover", By: c.By, Request: c.Request, From: c.From,
			Message: fmt.Sprintf("%d instances taken from what is on the hosts", len(c.Instances)),
		})
	}
	t.trashLeftovers(c.Leftovers)
	for _, f := range c.Spared {
		t.takeOutOfTrash(f)
	}
	if t.recordFoundFiles(c); !c.Known {
		t.adoptFound(c)
	}
	return nil
}

// isSameOrNewer reports whether found is the recorded instance, or a later generation or incarnation of it.
func (t *transition) isSameOrNewer(old, found *Instance) bool {
	if old.UUID == found.UUID {
		return old.Generation <= found.Generation
	}
	return old.Incarnation < found.Incarnation
}

// checkFoundFiles validates the snapshots, volumes and shelved instances that a takeover found. The record may still
// have a shelved instance on a host.
func (t *transition) checkFoundFiles(c *RecordFound) *Refusal {
	if refused := t.requireLevel(levelFailover); refused != nil && len(c.Spared) > 0 {
		return refused
	}
	if c.Found() == 0 {
		return nil
	}
	for i := range c.Snapshots {
		s := &c.Snapshots[i]
		if s.Address == "" || s.Host == "" || s.Disk.Path == "" {
			return refuse(Invalid, "a restored snapshot needs address, host and file, not %q, %q, %q",
				s.Address, s.Host, s.Disk.Path)
		}
		if old, ok := t.Snapshots.Get(string(s.Address)); ok && old.Disk.Path != s.Disk.Path &&
			!(t.KeepsBases() && old.IsSameAs(s)) {
			return refuse(Invalid, "%s is in the record as %s", s.Address, old.Disk.Path)
		}
	}
	for i := range c.Volumes {
		v := &c.Volumes[i]
		if v.Address == "" || v.UUID == "" || v.Host == "" || v.Path == "" {
			return refuse(Invalid, "a restored volume needs address, uuid, host and file, not %q, %q, %q, %q",
				v.Address, v.UUID, v.Host, v.Path)
		}
		if old, ok := t.Volumes.Get(string(v.Address)); ok && old.UUID != v.UUID && !t.givesWay(old, v) {
			return refuse(Invalid, "%s is in the record as %s", v.Address, old.UUID)
		}
	}
	for i := range c.Shelved {
		if refused := t.checkRestoredShelved(&c.Shelved[i]); refused != nil {
			return refused
		}
	}
	return nil
}

// givesWay reports whether a found volume replaces a recorded one, as its later file or its later incarnation. A
// takeover finds one that the record has as attached only if its guest is on no host.
func (t *transition) givesWay(old, found *Volume) bool {
	return t.Level >= levelIdentity && (old.Instance == "" || t.Level >= levelFailover) && old.Incarnation <= found.Incarnation
}

// checkRestoredShelved checks that the record has no newer version of a shelved instance that a takeover found.
func (t *transition) checkRestoredShelved(s *Shelved) *Refusal {
	found := &s.Instance
	if found.Address == "" || found.UUID == "" || s.Host == "" || len(s.Images) == 0 {
		return refuse(Invalid, "a restored shelved instance needs address, uuid, host and images, not %q, %q, %q, %d",
			found.Address, found.UUID, s.Host, len(s.Images))
	}
	if op := t.Busy(found.Address); op != nil {
		return refuse(WrongPhase, "%s of %s is %s", op.Action, found.Address, op.Phase)
	}
	old, ok := t.Instances.Get(string(found.Address))
	if !ok {
		if shelved, has := t.Shelved.Get(string(found.Address)); has {
			old, ok = &shelved.Instance, true
		}
	}
	if ok && !t.isSameOrNewer(old, found) {
		return refuse(Invalid, "%s is in the record as %s, generation %d", found.Address, old.UUID, old.Generation)
	}
	return nil
}

// recordFoundFiles records the snapshots, shelved instances and volumes that a takeover found in pools.
func (t *transition) recordFoundFiles(c *RecordFound) {
	for i := range c.Snapshots {
		s := c.Snapshots[i]
		t.Snapshots = t.Snapshots.With(string(s.Address), &s)
		for _, p := range s.AllParts() {
			t.removeFromTrash(s.Host, p.Pool, []Disk{p.Disk})
		}
	}
	for i := range c.Shelved {
		s := c.Shelved[i]
		s.Instance.deriveAssignedSizes()
		s.Instance.RecordedStop = cmp.Or(s.Instance.RecordedStop, t.Restoration.carriedStop(s.Instance.UUID))
		t.dropInstance(s.Instance.Address)
		t.releaseVolumes(s.Instance.Address)
		t.setShelved(&s)
		for _, set := range s.Sets() {
			t.removeFromTrash(set.Host, s.Pool, set.Disks())
		}
		t.raiseLives(&s.Instance)
	}
	for i := range c.Volumes {
		v := c.Volumes[i]
		old, ok := t.Volumes.Get(string(v.Address))
		if ok && !t.givesWay(old, &v) {
			continue // already recorded, for example through its instance
		} else if ok {
			t.detachVolume(old, old.Instance)
		}
		v.Instance, v.CreatedAt = "", t.Time
		t.setVolume(&v)
		t.Trash = t.Trash.Without(v.UUID)
		if t.Level >= levelFailover { // The file may have been a replica's.
			t.takeOutOfTrash(HostedDisk{v.Host, v.Pool, Disk{Path: v.Path}})
		}
		if lives, _ := t.Lives.Get(string(v.Address)); lives < v.Incarnation {
			t.Lives = t.Lives.With(string(v.Address), v.Incarnation)
		}
	}
	t.recordDeletedSnapshots(c)
	if c.Found() > 0 {
		t.addEvent(Event{Kind: "takeover", By: c.By, Request: c.Request, From: c.From,
			Message: fmt.Sprintf("taken from what is in the pools: snapshots %d, shelved instances %d, volumes %d",
				len(c.Snapshots), len(c.Shelved), len(c.Volumes))})
	}
}

// raiseLives raises the incarnation count of an instance's address to at least the instance's incarnation.
func (t *transition) raiseLives(in *Instance) {
	if lives, _ := t.Lives.Get(string(in.Address)); lives < in.Incarnation {
		t.Lives = t.Lives.With(string(in.Address), in.Incarnation)
	}
}

// dropStaleShelved drops the Shelved entry of an instance that was found on a host. Images that the instance does not
// use as disks go to the trash.
func (t *transition) dropStaleShelved(in *Instance) {
	s, ok := t.Shelved.Get(string(in.Address))
	if !ok {
		return
	}
	t.dropShelved(in.Address)
	t.trashSecondSet("", s, in.Disks)
	if unused := s.imagesExcept(in.Disks); len(unused) > 0 {
		t.trashImages(s, fmt.Sprintf("%s@g%d", s.Instance.UUID, s.Instance.Generation), "", unused, nil)
	}
}
