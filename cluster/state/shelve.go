package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Shelved is an instance whose disks were turned into images and which counts against no host. It keeps its name, UUID
// and IP addresses.
type Shelved struct {
	Instance Instance     `json:"instance"` // without its disks
	Host     spec.Address `json:"host"`     // where the images are; any host for a shared pool
	Pool     Pool         `json:"pool"`
	Images   []DiskImage  `json:"images"`
	At       time.Time    `json:"at"`
	// Replica is a second set of local images, on another host. WantsReplica is set if plans keep one; otherwise only a
	// drain makes it. They come from [CopyShelvedImages], and are unrelated to the type Replica.
	Replica      *ImageSet `json:"replica,omitempty"`
	WantsReplica bool      `json:"wants_replica,omitempty"`
}

// DiskImage is a self-contained file with the full content of a disk. Its Digest begins with "sha256:", or from
// levelDrift on with PieceDigestPrefix.
type DiskImage struct {
	Disk      Disk   `json:"disk"`
	Digest    string `json:"digest,omitempty"`     // of the file; "" once a guest may have written to it
	FileBytes int64  `json:"file_bytes,omitempty"` // its length
}

// StepTaken is committed before an unshelve uses the images directly as disks. From then on their content may change,
// even if the operation fails.
const StepTaken = "images taken"

// InReach reports whether a host sees the images in the instance's own pool, so that they can be its disks as they are.
func (s *Shelved) InReach(host spec.Address) bool {
	return len(s.Images) == 0 || PoolKey(s.Host, s.Pool) == PoolKey(host, s.Instance.Pool)
}

func (t *transition) setShelved(next *Shelved) {
	t.dropShelved(next.Instance.Address)
	t.Shelved = t.Shelved.With(string(next.Instance.Address), next)
	t.indexAddresses(next.Instance.Address, next.Instance.NICs, 1)
}

func (t *transition) dropShelved(address spec.Address) {
	if old, ok := t.Shelved.Get(string(address)); ok {
		t.Shelved = t.Shelved.Without(string(address))
		t.indexAddresses(address, old.Instance.NICs, -1)
	}
}

// hasInstance reports whether the record has an instance at an address, on a host or shelved.
func (t *transition) hasInstance(address spec.Address) bool {
	_, placed := t.Instances.Get(string(address))
	_, shelved := t.Shelved.Get(string(address))
	return placed || shelved
}

// prepareShelve fills in the instance's host and the pool for its images.
func (t *transition) prepareShelve(op *Operation) *Refusal {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return refuse(Invalid, "operation %s: %s is not in the record", op.ID, op.Instance)
	}
	op.From, op.Pool.Path = cmp.Or(op.From, in.Host), op.Pool.Dir()
	return nil
}

// hasOnlyVolumes reports whether all data of an instance is on volumes, so that it is shelved without images.
func (t *transition) hasOnlyVolumes(address spec.Address) bool {
	in, ok := t.Instances.Get(string(address))
	return ok && in.IsVolumeBacked() && !slices.ContainsFunc(in.OwnDisks(), func(d Disk) bool { return d.Role != "config" })
}

// recordShelve replaces an instance with its Shelved entry and moves its disks to the trash.
func (t *transition) recordShelve(op *Operation, images []DiskImage) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	t.dropInstance(op.Instance)
	t.releaseVolumes(op.Instance)
	t.trashLeftDisks(op, in)
	t.setShelved(t.ShelvedBy(op, in, images, t.Time))
	t.retireAbandonedMigrations(in)
}

// prepareUnshelve takes the incarnation, size and pool from the shelved instance. The plan decides the host, volumes
// and settings.
func (t *transition) prepareUnshelve(op *Operation) *Refusal {
	if op.Build == nil || op.To == "" || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: to unshelve needs a host and the record of %s", op.ID, op.Instance)
	}
	s, refused := t.findShelved(op)
	if refused != nil {
		return refused
	}
	in := *op.Build
	in.Incarnation, in.Size, in.Pool = s.Instance.Incarnation, s.Instance.Size, s.Instance.Pool
	in.Host, in.Phase, in.Generation = op.To, Building, s.Instance.Generation+1
	op.Size, op.Build = in.Size, &in
	return nil
}

func (t *transition) findShelved(op *Operation) (*Shelved, *Refusal) {
	s, ok := t.Shelved.Get(string(op.Instance))
	if !ok || s.Instance.UUID != op.Build.UUID {
		return nil, refuse(WrongPhase, "%s is not shelved as %s", op.Instance, op.Build.UUID)
	}
	return s, nil
}

// clearShelvedDigests forgets the digests and lengths of shelved images, because a guest may now write to them.
// The replica would lack those writes, and goes to the trash.
func (t *transition) clearShelvedDigests(address spec.Address) {
	old, ok := t.Shelved.Get(string(address))
	if !ok {
		return
	}
	s := *old
	t.trashSecondSet("", old, nil)
	s.Images, s.Replica = slices.Clone(old.Images), nil
	for i := range s.Images {
		s.Images[i].Digest, s.Images[i].FileBytes = "", 0
	}
	t.setShelved(&s)
}

// recordUnshelve drops the Shelved entry of an instance that is on a host again. Images that were copied rather than
// used directly go to the trash.
func (t *transition) recordUnshelve(op *Operation) {
	s, ok := t.Shelved.Get(string(op.Instance))
	in, placed := t.Instances.Get(string(op.Instance))
	if !ok || !placed {
		return
	}
	t.dropShelved(op.Instance)
	t.trashSecondSet(op.ID, s, nil)
	if unused := s.imagesExcept(in.Disks); len(unused) > 0 {
		t.trashImages(s, in.UUID+"-"+op.ID, op.ID, unused, nil)
	}
}

// imagesExcept returns the images that are not among disks.
func (s *Shelved) imagesExcept(disks []Disk) []Disk {
	var left []Disk
	for _, image := range s.Images {
		if !slices.ContainsFunc(disks, func(d Disk) bool { return d.Path == image.Disk.Path }) {
			left = append(left, image.Disk)
		}
	}
	return left
}

// trashImages moves shelved images to the trash. If was is not nil, the instance can be undeleted from them.
func (t *transition) trashImages(s *Shelved, id, op string, disks []Disk, was *Instance) {
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: s.Instance.Address, UUID: s.Instance.UUID, Host: s.Host, Pool: s.Pool, Disks: disks,
		Operation: op, At: t.Time, Expires: t.Time.Add(s.Instance.TrashRetention), Was: was,
	})
}

// discardShelved terminates a shelved instance. It can be undeleted if its images are in its own pool.
func (t *transition) discardShelved(address spec.Address, c *Approve) {
	s, ok := t.Shelved.Get(string(address))
	if _, returning := t.Instances.Get(string(address)); !ok || returning || t.Busy(address) != nil {
		return
	}
	t.dropShelved(address)
	t.trashSecondSet("", s, nil)
	var was *Instance
	if s.InReach(s.Host) {
		was = &s.Instance
	}
	t.trashImages(s, s.Instance.UUID, "", s.imagesExcept(nil), was)
	if trash, ok := t.Trash.Get(s.Instance.UUID); ok && c.Destroy && t.Level >= levelRealSize {
		destroyed := *trash
		destroyed.Destroyed = true
		t.Trash = t.Trash.With(trash.ID, &destroyed)
	}
	t.addEvent(Event{Kind: "operation", Address: address, Message: "terminated while it was shelved"})
}

// moveShelved applies a moved block to shelved instances and their references.
func (t *transition) moveShelved(m spec.Moved) {
	if t.Shelved.Len() == 0 || m.From.Kind() == "instance" && !hasKeyWithPrefix(t.Shelved, string(m.From)) {
		return
	}
	t.Shelved = rebuildMap(t.Shelved, func(s *Shelved) string {
		in := &s.Instance
		if to := m.Now(in.Address); !t.hasInstance(to) {
			in.Address = to
		}
		s.Host, in.Host, in.NICs = m.Now(s.Host), m.Now(in.Host), slices.Clone(in.NICs)
		in.renameReferences(m.Now)
		return string(in.Address)
	})
	if t.Level >= levelDrift {
		t.followInstances()
	}
	for op := range t.Open() {
		if op.Action == CopyShelvedImages && !t.hasInstance(op.Instance) {
			next := *op
			next.Instance = m.Now(op.Instance)
			t.Operations = t.Operations.With(op.ID, &next)
		}
	}
	t.State = t.Reindex()
}
