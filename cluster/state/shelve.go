package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Shelved is an instance that gave its host back: its disks are images, and nothing of it counts against any host. Its
// name, UUID and addresses stay its own.
type Shelved struct {
	Instance Instance     `json:"instance"` // what the record had of it beside its disks
	Host     spec.Address `json:"host"`     // where the images are; any host for a shared pool
	Pool     Pool         `json:"pool"`
	Images   []DiskImage  `json:"images"`
	At       time.Time    `json:"at"`
}

// DiskImage is a file that holds all that a disk held, and stands on its own.
type DiskImage struct {
	Disk      Disk   `json:"disk"`
	Digest    string `json:"digest,omitempty"`     // "sha256:..." of the file; "" once a guest may have written to it
	FileBytes int64  `json:"file_bytes,omitempty"` // its length
}

// StepTaken is committed by an unshelving before the instance gets the images themselves as its disks: what they hold
// may change from then on, whatever becomes of it.
const StepTaken = "images taken"

// InReach reports whether a host sees the images in the instance's own pool, so that they can be its disks as they are.
func (s *Shelved) InReach(host spec.Address) bool {
	return PoolKey(s.Host, s.Pool) == PoolKey(host, s.Instance.Pool)
}

func (t *transition) setShelved(next *Shelved) {
	t.dropShelved(next.Instance.Address)
	t.Shelved = t.Shelved.With(string(next.Instance.Address), next)
	t.holdAddresses(next.Instance.Address, next.Instance.NICs, 1)
}

func (t *transition) dropShelved(address spec.Address) {
	if old, ok := t.Shelved.Get(string(address)); ok {
		t.Shelved = t.Shelved.Without(string(address))
		t.holdAddresses(address, old.Instance.NICs, -1)
	}
}

// known reports whether an address is that of an instance that has a place, or is shelved.
func (t *transition) known(address spec.Address) bool {
	_, placed := t.Instances.Get(string(address))
	_, shelved := t.Shelved.Get(string(address))
	return placed || shelved
}

// completeShelve notes where the instance is, and where its images go.
func (t *transition) completeShelve(op *Operation) *Refusal {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return refuse(Invalid, "operation %s: %s is not in the record", op.ID, op.Instance)
	}
	op.From, op.Pool.Path = cmp.Or(op.From, in.Host), op.Pool.Dir()
	return nil
}

// shelve takes an instance from its host whose disks are images now. The disks that it had go to the trash.
func (t *transition) shelve(op *Operation, images []DiskImage) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	t.dropInstance(op.Instance)
	t.release(op.Instance)
	t.leftBehind(op, in)
	t.setShelved(in.Shelving(op.Pool, images, t.Time))
}

// completeUnshelve fixes what comes back: the life that was shelved. Where it goes, its volumes and its settings are
// the plan's.
func (t *transition) completeUnshelve(op *Operation) *Refusal {
	if op.Build == nil || op.To == "" || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: to unshelve needs a host and the record of %s", op.ID, op.Instance)
	}
	s, refused := t.unshelvable(op)
	if refused != nil {
		return refused
	}
	in := *op.Build
	in.Incarnation, in.Size, in.Pool = s.Instance.Incarnation, s.Instance.Size, s.Instance.Pool
	in.Host, in.Phase, in.Generation = op.To, Building, s.Instance.Generation+1
	op.Size, op.Build = in.Size, &in
	return nil
}

func (t *transition) unshelvable(op *Operation) (*Shelved, *Refusal) {
	s, ok := t.Shelved.Get(string(op.Instance))
	if !ok || s.Instance.UUID != op.Build.UUID {
		return nil, refuse(WrongPhase, "%s is not shelved as %s", op.Instance, op.Build.UUID)
	}
	return s, nil
}

// imagesTaken notes that a guest may write to the images.
func (t *transition) imagesTaken(address spec.Address) {
	old, ok := t.Shelved.Get(string(address))
	if !ok {
		return
	}
	s := *old
	s.Images = slices.Clone(old.Images)
	for i := range s.Images {
		s.Images[i].Digest, s.Images[i].FileBytes = "", 0
	}
	t.setShelved(&s)
}

// unshelved ends the shelving of an instance that has a place again. Images of which it has copies go to the trash.
func (t *transition) unshelved(op *Operation) {
	s, ok := t.Shelved.Get(string(op.Instance))
	in, placed := t.Instances.Get(string(op.Instance))
	if !ok || !placed {
		return
	}
	t.dropShelved(op.Instance)
	if unused := s.without(in.Disks); len(unused) > 0 {
		t.keepImages(s, in.UUID+"-"+op.ID, op.ID, unused, nil)
	}
}

// without returns the images that aren't among these disks.
func (s *Shelved) without(disks []Disk) []Disk {
	var left []Disk
	for _, image := range s.Images {
		if !slices.ContainsFunc(disks, func(d Disk) bool { return d.Path == image.Disk.Path }) {
			left = append(left, image.Disk)
		}
	}
	return left
}

// keepImages puts images into the trash. With was, the instance can be undeleted from them.
func (t *transition) keepImages(s *Shelved, id, op string, disks []Disk, was *Instance) {
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: s.Instance.Address, UUID: s.Instance.UUID, Host: s.Host, Pool: s.Pool, Disks: disks,
		Operation: op, At: t.Time, Expires: t.Time.Add(s.Instance.TrashRetention), Was: was,
	})
}

// discardShelved ends a shelved instance that nobody wants any more. It can be undeleted when its images are in its own
// pool.
func (t *transition) discardShelved(address spec.Address) {
	s, ok := t.Shelved.Get(string(address))
	if _, returning := t.Instances.Get(string(address)); !ok || returning {
		return
	}
	t.dropShelved(address)
	var was *Instance
	if s.InReach(s.Host) {
		was = &s.Instance
	}
	t.keepImages(s, s.Instance.UUID, "", s.without(nil), was)
	t.event(Event{Kind: "operation", Address: address, Message: "terminated while it was shelved"})
}

// moveShelved gives shelved instances, and what they name, their new addresses.
func (t *transition) moveShelved(m spec.Moved) {
	if t.Shelved.Len() == 0 {
		return
	}
	t.Shelved = rekeyed(t.Shelved, func(s *Shelved) string {
		in := &s.Instance
		if to := m.Now(in.Address); !t.known(to) {
			in.Address = to
		}
		s.Host, in.Host, in.NICs = m.Now(s.Host), m.Now(in.Host), slices.Clone(in.NICs)
		in.rename(m.Now)
		return string(in.Address)
	})
	t.State = t.Reindex()
}
