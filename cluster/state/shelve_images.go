package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// ImageSet is the images of a shelved instance on one host.
type ImageSet struct {
	Host   spec.Address `json:"host"`
	Images []DiskImage  `json:"images"`
}

// Disks returns the files of the set.
func (set ImageSet) Disks() []Disk { return (&Shelved{Images: set.Images}).imagesExcept(nil) }

// IsLocal reports whether the instance has images that only their own host can read.
func (s *Shelved) IsLocal() bool { return len(s.Images) > 0 && !s.Pool.Shared }

// Sets returns the images, and then their second set if there is one.
func (s *Shelved) Sets() []ImageSet {
	if s.Replica == nil {
		return []ImageSet{{s.Host, s.Images}}
	}
	return []ImageSet{{s.Host, s.Images}, *s.Replica}
}

// IsOn reports whether a host has one of the sets.
func (s *Shelved) IsOn(host spec.Address) bool {
	return s.Host == host || s.Replica != nil && s.Replica.Host == host
}

// Promoted returns the entry with the roles of its two sets of images exchanged.
func (s *Shelved) Promoted() *Shelved {
	next := *s
	next.Host, next.Images, next.Replica = s.Replica.Host, s.Replica.Images, &ImageSet{s.Host, s.Images}
	next.Instance.Host = next.Host
	return &next
}

// WithImageCopies returns the entry after a CopyShelvedImages. Its generation tells a takeover which label is the
// newest.
func (s *Shelved) WithImageCopies(op *Operation, copies []DiskImage) *Shelved {
	next := *s
	next.Instance.Generation++
	next.Replica = nil
	if op.To != op.From {
		next.Replica, next.WantsReplica = &ImageSet{op.To, copies}, true
	}
	return &next
}

func (t *transition) checkImageCopy(op *Operation) *Refusal {
	s, ok := t.Shelved.Get(string(op.Instance))
	switch _, returning := t.Instances.Get(string(op.Instance)); {
	case !ok || returning || !s.IsLocal() || !s.IsOn(op.From):
		return refuse(WrongPhase, "%s is not shelved on %s", op.Instance, op.From)
	case op.To != op.From && s.IsOn(op.To):
		return refuse(WrongPhase, "%s has the images of %s already", op.To, op.Instance)
	case t.Desired.host(op.To) == nil:
		return refuse(NoCapacity, "%s is not in the spec", op.To)
	}
	return nil
}

// chooseImages promotes the second set if the operation that starts is to read it.
func (t *transition) chooseImages(op *Operation) {
	s, ok := t.Shelved.Get(string(op.Instance))
	if ok && s.Replica != nil && (op.FromReplica || op.From == s.Replica.Host) {
		t.setShelved(s.Promoted())
	}
}

// demoteImages has the next operation prefer the other set, because the one that a failed operation has read may be
// damaged.
func (t *transition) demoteImages(op *Operation) {
	if s, ok := t.Shelved.Get(string(op.Instance)); ok && s.Replica != nil {
		t.setShelved(s.Promoted())
	}
}

func (t *transition) recordImageCopies(op *Operation, copies []DiskImage) {
	if s, ok := t.Shelved.Get(string(op.Instance)); ok {
		t.trashSecondSet(op.ID, s, nil)
		t.setShelved(s.WithImageCopies(op, copies))
	}
}

// trashSecondSet moves the files of the second set to the trash, unless they have become the instance's disks.
func (t *transition) trashSecondSet(op string, s *Shelved, inUse []Disk) {
	if s.Replica == nil {
		return
	}
	if unused := s.Promoted().imagesExcept(inUse); len(unused) > 0 {
		t.trashImages(s.Promoted(), fmt.Sprintf("%s-replica-%d", s.Instance.UUID, t.Index), op, unused, nil)
	}
}
