package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// syncWithSpec copies to the record those changes of the spec that need no work on a host: the shutdown timeout, the
// trash retention, the names of equivalent flavors, images and networks, and whether a pool is shared. It includes the
// instances that open operations are building.
func (t *transition) syncWithSpec() {
	t.imageRefs = nil // the cache is valid for one spec
	open := t.Open()  // Once an instance has changed, this would walk all operations.
	var changed []*Instance
	for _, in := range t.Instances.All() {
		want := t.Desired.Index.Instances[in.Address]
		if next, differs := t.syncedWithBlock(in, want); differs {
			changed = append(changed, next)
		}
	}
	for _, in := range changed {
		t.setInstance(in)
	}
	t.expireNoAutostart()
	t.syncVolumes()
	t.syncShelvedAndTrash()
	var ops []*Operation
	for op := range open {
		if op.Build == nil {
			continue
		}
		if build, differs := t.syncedInstance(op.Build); differs {
			next := *op
			next.Build = build
			ops = append(ops, &next)
		}
	}
	for _, op := range ops {
		t.setOperation(op)
	}
}

// syncInstance is syncWithSpec for one address, which may have no instance.
func (t *transition) syncInstance(a spec.Address) {
	if in, ok := t.Instances.Get(string(a)); ok {
		if next, differs := t.syncedInstance(in); differs {
			t.setInstance(next)
		}
	}
}

// syncShelvedAndTrash applies renames of images and networks to shelved and trashed instances, which may be restored.
func (t *transition) syncShelvedAndTrash() {
	if t.Level < levelContent {
		return
	}
	for _, old := range t.Shelved.All() {
		s, want := *old, t.Desired.Index.Instances[old.Instance.Address]
		if want != nil {
			t.switchImage(&s.Instance, t.updatedImageRef(&old.Instance, want))
		}
		s.Instance.NICs = t.updatedNICs(old.Instance.NICs, want)
		if s.Instance.imageRef() != old.Instance.imageRef() || !slices.Equal(s.Instance.NICs, old.Instance.NICs) {
			t.setShelved(&s)
		}
	}
	for id, old := range t.Trash.All() {
		if old.Was == nil {
			continue
		}
		was := *old.Was
		was.setImageRef(t.imageRefFor(old.Was, t.Desired.Index.Images[was.Image]))
		was.NICs = t.updatedNICs(old.Was.NICs, nil)
		if was.imageRef() != old.Was.imageRef() || !slices.Equal(was.NICs, old.Was.NICs) {
			trash := *old
			trash.Was = &was
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}

// syncedInstance returns a copy of in that is updated from the spec, or false if nothing would change.
func (t *transition) syncedInstance(in *Instance) (*Instance, bool) {
	return t.syncedWithBlock(in, t.Desired.Index.Instances[in.Address])
}

func (t *transition) syncedWithBlock(in *Instance, want *spec.Instance) (*Instance, bool) {
	if want == nil {
		return nil, false
	}
	retention, timeout := want.TrashRetention, want.ShutdownTimeout
	if want.Ignores("trash_retention") {
		retention = in.TrashRetention
	}
	if want.Ignores("shutdown_timeout") {
		timeout = in.ShutdownTimeout
	}
	flavor, shared := in.Flavor, in.Pool.Shared
	if flavor != want.Flavor && !want.Ignores("flavor") && t.hasFlavorOf(in, want) {
		flavor = want.Flavor
	}
	if now := t.isPoolShared(in.Pool); now != shared && t.Busy(in.Address) == nil {
		shared = now
	}
	reverted := in.Reverted
	if f := t.Desired.Index.Flavors[want.Flavor]; reverted != nil &&
		(f == nil || !in.IsSizeOf(*reverted, f) || t.Level >= levelTeams && t.hasFlavorOf(in, want)) {
		reverted = nil // the spec no longer asks for the reverted size
	}
	image, takenBack, nics := t.updatedImageRef(in, want), t.updatedTakenBack(in, want), t.updatedNICs(in.NICs, want)
	disks := t.syncedDisks(in.Disks)
	if disks != nil && t.Busy(in.Address) != nil {
		disks = nil
	}
	if image == in.imageRef() && takenBack == in.TakenBack && slices.Equal(nics, in.NICs) && disks == nil &&
		in.TrashRetention == retention && in.ShutdownTimeout == timeout &&
		slices.Equal(in.MovesDespite, want.MovesDespite()) && (in.AskedAutostart || !want.Autostart) &&
		in.Flavor == flavor && in.Pool.Shared == shared && in.Reverted == reverted {
		return nil, false
	}
	next := *in
	t.switchImage(&next, image)
	if disks != nil {
		next.Disks = disks
	}
	next.TakenBack, next.NICs, next.MovesDespite = takenBack, nics, want.MovesDespite()
	next.AskedAutostart = in.AskedAutostart || want.Autostart
	next.TrashRetention, next.ShutdownTimeout, next.Flavor, next.Pool.Shared, next.Reverted = retention, timeout,
		flavor, shared, reverted
	return &next, true
}

// isPoolShared reports whether the spec declares the pool at p's path as shared. Without such a pool it returns
// p.Shared.
func (t *transition) isPoolShared(p Pool) bool {
	for i := range t.Desired.Spec.Pools {
		if pool := &t.Desired.Spec.Pools[i]; pool.Path == p.Dir() {
			return pool.Shared
		}
	}
	return p.Shared
}

// IsOf reports whether s matches a flavor. A flavor without a disk size matches any root disk.
func (s Size) IsOf(f *spec.Flavor) bool {
	return s.VCPUs == f.VCPUs && s.MemoryMiB == int64(f.RAM) && (f.Disk == 0 || s.DiskMiB == int64(f.Disk)) &&
		s.EphemeralMiB == int64(f.Ephemeral) && s.SwapMiB == int64(f.Swap)
}

// specSettings are the fields of an instance that only the spec decides. A running operation holds the values from its
// start and must not write them back.
type specSettings struct {
	retention, timeout time.Duration
	flavor             spec.Address
	shared             bool
	movesDespite       []string
	askedAutostart     bool
}

func (in *Instance) specSettings() specSettings {
	return specSettings{
		in.TrashRetention, in.ShutdownTimeout, in.Flavor, in.Pool.Shared, in.MovesDespite, in.AskedAutostart,
	}
}

func (in *Instance) setSpecSettings(s specSettings) {
	in.TrashRetention, in.ShutdownTimeout, in.Flavor, in.Pool.Shared = s.retention, s.timeout, s.flavor, s.shared
	in.MovesDespite, in.AskedAutostart = s.movesDespite, s.askedAutostart
}
