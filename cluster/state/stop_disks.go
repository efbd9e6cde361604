package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// From levelDefaults on, a stop that binds a tenant follows the guest's disks, also into their copies. A guest that is
// to boot from them gets the stop too. They may still be attached to a guest that has a system of its own.

// stopOn returns the stop that holds the data with a key, or nil; see dataKeys.
func (st State) stopOn(key string) *RecordedStop {
	if stop, ok := st.StoppedDisks.Get(key); ok || key == "" {
		return stop
	}
	for _, in := range st.RecordedStops() {
		if in.StopBindsTenant() && slices.Contains(st.dataKeys(in), key) {
			return in.RecordedStop
		}
	}
	return nil
}

// dataKeys returns the UUIDs of a guest and its volumes, and the paths of those of its snapshots that have no UUID.
func (st State) dataKeys(in *Instance) []string {
	all := []string{in.UUID}
	for _, d := range in.AttachedVolumes() {
		all = append(all, d.Volume.UUID)
	}
	for _, s := range st.Snapshots.All() {
		if s.UUID == "" && s.Instance == in.Address && !s.At.Before(in.CreatedAt) {
			all = append(all, s.Disk.Path)
		}
	}
	return all
}

func (st State) stopOnSnapshot(s *DiskSnapshot) *RecordedStop {
	return cmp.Or(st.stopOnCopy(s.AsBackup()), st.stopOn(s.Disk.Path))
}

// stopOnRestored is stopOn for what a restore brings back. job may be nil.
func (st State) stopOnRestored(job *BackupJob) *RecordedStop {
	if job != nil && job.Snapshot != nil {
		return st.stopOnSnapshot(job.Snapshot)
	}
	return st.stopOnCopy(st.SourceOf(job))
}

// stopOnCopy is stopOn for a backup, or a snapshot as one. b may be nil.
func (st State) stopOnCopy(b *Backup) *RecordedStop {
	if b == nil {
		return nil
	}
	stop := st.stopOn(b.UUID)
	for _, d := range b.Disks {
		stop = cmp.Or(stop, st.stopOn(d.Volume))
	}
	return stop
}

// stopOnSource returns the stop that holds the data at an address. If a volume or snapshot is yet to
// be made, its block says of what.
func (st State) stopOnSource(a spec.Address, visited ...spec.Address) *RecordedStop {
	if a == "" || a.Kind() == "image" || slices.Contains(visited, a) {
		return nil
	}
	if s, ok := st.Snapshots.Get(string(a)); ok {
		return st.stopOnSnapshot(s)
	}
	if v, ok := st.Volumes.Get(string(a)); ok {
		return st.stopOn(v.UUID)
	}
	if in, ok := st.Instances.Get(string(a)); ok {
		return st.stopOn(in.UUID)
	}
	if want := st.Desired.Index.Volumes[a]; want != nil {
		return st.stopOnSource(cmp.Or(want.Snapshot, want.SourceVolume, want.Image), append(visited, a)...)
	}
	for _, want := range st.Desired.Spec.Snapshots {
		if want.Address == a {
			return st.stopOnSource(cmp.Or(want.Volume, want.Instance), append(visited, a)...)
		}
	}
	return nil
}

// StopOnSystemOf returns the stop that holds what a block's new guest would boot from, or nil. A guest without a system
// of its own may boot from any of its volumes.
func (st State) StopOnSystemOf(want *spec.Instance) *RecordedStop {
	if st.Level < levelDefaults || want.Address.Tenant() == "" {
		return nil
	}
	stop := st.stopOnSource(want.Image)
	for _, at := range want.Attach {
		if at.Boot || want.Image == "" && want.BootVolume() == "" {
			stop = cmp.Or(stop, st.stopOnSource(at.Volume))
		}
	}
	return stop
}

// stopOnArrivingDisks returns the stop that holds the disks which an operation gives a guest to boot from, or nil.
func (st State) stopOnArrivingDisks(op *Operation, in *Instance) (stop *RecordedStop) {
	switch {
	case op.IsRestore():
		if b := st.SourceOf(op.Backup); b != nil && b.UUID != in.UUID {
			return st.stopOnRestored(op.Backup)
		}
	case op.Action == Rescue && op.Build != nil:
		return st.stopOnSource(op.Build.Rescue)
	case op.IsRebuild() && op.Build != nil:
		return st.stopOnSource(op.Build.Image)
	case op.Action == Attach && op.Volume != nil && in.IsBlank():
		return cmp.Or(st.stopOn(op.Volume.UUID), st.stopOnSource(op.Volume.Address))
	case op.Action == Create:
		if !op.Kind.Returns() {
			stop = st.stopOnSource(in.Image)
		}
		for _, d := range in.AttachedVolumes() {
			if d.Volume.Boot || in.IsBlank() {
				stop = cmp.Or(stop, st.stopOn(d.Volume.UUID))
			}
		}
	}
	return stop
}

// StopPassedBy returns the fleet's stop if an operation gives its disks to a tenant's guest that lacks it. That guest
// inherits the stop if it is off and stays so. Otherwise the operation is refused.
func (st State) StopPassedBy(op *Operation) (stop *RecordedStop, isInherited bool) {
	in, _ := st.Instances.Get(string(op.Instance))
	if op.Action == Create {
		in = op.Build
	}
	if st.Level < levelDefaults || in == nil || op.Instance.Tenant() == "" || in.StopBindsTenant() {
		return nil, false
	}
	return st.stopOnArrivingDisks(op, in), in.Stopped && op.Action != Rescue
}

func (t *transition) checkStoppedDisks(op *Operation) *Refusal {
	if stop, isInherited := t.StopPassedBy(op); stop != nil && !isInherited {
		return refuse(WrongPhase, "%s would boot the disks of a guest that was %s; %s", op.Instance, stop, OnlyFleetEnds)
	}
	return nil
}

// passStop follows the start of an operation. passed is its result of StopPassedBy from before.
func (t *transition) passStop(op *Operation, passed *RecordedStop) {
	if t.Level < levelDefaults || op.Subject().Tenant() == "" {
		return
	}
	in, _ := t.Instances.Get(string(op.Instance))
	if in != nil && passed != nil {
		t.putStop(in, passed, Event{}, "it gets the disks of a guest that was "+passed.String())
		in, _ = t.Instances.Get(string(op.Instance))
	}
	if s, ok := t.Shelved.Get(string(op.Instance)); ok && in == nil {
		in = &s.Instance
	}
	if in.StopBindsTenant() { // The operation may take its disks from it.
		t.holdDisks(t.dataKeys(in), in.RecordedStop)
	}
	if op.Action != CreateVolume && op.Action != RestoreVolume {
		return
	}
	stop := t.stopOnRestored(op.Backup)
	if want := t.Desired.Index.Volumes[op.Volume.Address]; want != nil && op.Action == CreateVolume &&
		op.Kind != Undelete {
		stop = cmp.Or(stop, t.stopOnSource(cmp.Or(want.Snapshot, want.SourceVolume, want.Image)))
	}
	if stop != nil {
		t.holdDisks([]string{op.Volume.UUID}, stop)
	}
}

// holdDisks adds keys to StoppedDisks. If one is new, it first drops those of which the record has no data any more.
func (t *transition) holdDisks(keys []string, stop *RecordedStop) {
	if slices.ContainsFunc(keys, func(key string) bool { _, ok := t.StoppedDisks.Get(key); return !ok }) {
		t.StoppedDisks = t.stoppedDisksInUse()
	}
	for _, key := range keys {
		t.StoppedDisks = t.StoppedDisks.With(key, stop)
	}
}

func (st State) stoppedDisksInUse() (kept Map[*RecordedStop]) {
	keep := func(key string) {
		if stop, ok := st.StoppedDisks.Get(key); ok {
			kept = kept.With(key, stop)
		}
	}
	keepCopy := func(b *Backup) {
		keep(b.UUID)
		for _, d := range b.Disks {
			keep(d.Volume)
		}
	}
	for _, in := range st.RecordedStops() {
		keep(in.UUID)
	}
	for _, v := range st.Volumes.All() {
		keep(v.UUID)
	}
	for _, trash := range st.Trash.All() {
		keep(trash.UUID)
		for _, d := range trash.Disks {
			keep(d.Volume.UUID)
			keep(d.Path)
		}
	}
	for _, s := range st.Snapshots.All() {
		keep(s.Disk.Path)
		keepCopy(s.AsBackup())
	}
	for _, b := range st.Backups.All() {
		keepCopy(b)
	}
	return kept
}

// releaseStoppedDisks frees the disks of a guest whose stop has ended, and all others of that stop once no guest has
// it.
func (t *transition) releaseStoppedDisks(was *Instance) {
	if t.StoppedDisks.Len() == 0 {
		return
	}
	isSame := func(s *RecordedStop) bool { return s.At.Equal(was.RecordedStop.At) && s.By == was.RecordedStop.By }
	isLast := !slices.ContainsFunc(t.RecordedStops(), func(in *Instance) bool { return isSame(in.RecordedStop) })
	own := t.dataKeys(was)
	for key, stop := range t.StoppedDisks.All() {
		if isLast && isSame(stop) || slices.Contains(own, key) {
			t.StoppedDisks = t.StoppedDisks.Without(key)
		}
	}
}
