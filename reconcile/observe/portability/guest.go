// Package portability decides whether a guest can move, where to, and whether it can start again. `init`, `adopt`, the
// planner and the operations all ask it, so that none promises what another refuses.
//
// [Guest.Obstacles] holds wherever the guest goes, and [Guest.ObstaclesAt] adds what one host lacks. [Plan] asks both
// for every move of a plan. Nothing here changes a host.
package portability

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// FileReader is the part of a host by which its files are compared with those of another host.
type FileReader interface {
	hypervisor.Files
	SampleFile(ctx context.Context, path string) (string, error)
}

// Guest is a domain to judge.
type Guest struct {
	Domain  hypervisor.Domain // only its UUID, name and NVRAM count
	Found   hypervisor.Found
	Adopted bool // or about to be
	// Source is the host that it is on, or nil if that is dead.
	Source FileReader
	// IsShared reports whether other hosts see a file, so that a migration doesn't copy it.
	IsShared func(file string) bool
	Volumes  []string // the paths of its attached volumes
	Pooled   []string // the paths of its logical volumes and RBD images in declared pools
	Plugged  []string // the MACs of the NICs whose networks the caller sees to
	// Restorable are the paths of the disks of a lost guest that a restore makes anew.
	Restorable []string
	// Outdated are the paths in the document of a lost guest that a snapshot or a merge has replaced.
	Outdated []string

	address spec.Address // "" unless it is recorded
	nics    []state.NIC
}

// Inspect reads a recorded instance on its host.
func Inspect(ctx context.Context, h hypervisor.Host, in *state.Instance) (g *Guest, err error) {
	if g = recorded(in); !g.Adopted {
		g.Found, err = h.InspectDisks(ctx, in.UUID)
		return g, err
	}
	g.Source = h
	g.Found, err = h.InspectDomain(ctx, in.UUID)
	if err == nil {
		g.Domain, err = h.GetDomain(ctx, in.UUID)
	}
	return g, err
}

// Lost returns an instance of a dead host as the record knows it.
func Lost(in *state.Instance) *Guest {
	g := recorded(in)
	if g.Adopted {
		g.Found.Document = in.Found.Document
	}
	for _, d := range in.BackedUpDisks() {
		g.Restorable = append(g.Restorable, d.Path)
		if d.Documented != "" && d.Documented != d.Path {
			g.Outdated = append(g.Outdated, d.Documented)
		}
	}
	return g
}

func recorded(in *state.Instance) *Guest {
	g := &Guest{Domain: hypervisor.Domain{UUID: in.UUID, Name: in.Domain}, Adopted: in.Found != nil}
	g.address, g.nics = in.Address, in.NICs
	g.IsShared = func(file string) bool {
		return !slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Path == file && in.Travels(d) })
	}
	for _, d := range in.AttachedVolumes() {
		g.Volumes = append(g.Volumes, d.Path)
	}
	for _, d := range in.Disks {
		if !d.Borrowed {
			g.Pooled = append(g.Pooled, d.Path)
		}
	}
	for _, n := range in.NICs {
		g.Plugged = append(g.Plugged, n.MAC)
	}
	return g
}

// Obstacles returns what the guest can't do on any host, and why.
func (g *Guest) Obstacles() []hypervisor.Obstacle {
	all := slices.Clone(g.Found.Obstacles)
	for _, d := range g.Found.Disks {
		for _, o := range g.diskObstacles(d) {
			ownDisksOnly := []hypervisor.Ability{hypervisor.CanChangePool, hypervisor.CanMirror, hypervisor.CanShelve}
			if !slices.Contains(g.Volumes, d.Path) || !slices.Contains(ownDisksOnly, o.Prevents) {
				all = append(all, o)
			}
		}
	}
	for _, n := range g.Found.NICs {
		if n.Neutron && !slices.Contains(g.Plugged, n.MAC) {
			all = append(all, hypervisor.Obstacle{Prevents: hypervisor.CanMove,
				Why: "it has no network for Neutron's port " + n.MAC, Cure: "apply a nic block with that mac"})
		}
	}
	return append(all, g.startObstacles()...)
}

// VolumeObstacles is Obstacles for the move of one attached volume to another pool.
func (g *Guest) VolumeObstacles(file string) []hypervisor.Obstacle {
	if i := slices.IndexFunc(g.Found.Disks, func(d hypervisor.FoundDisk) bool { return d.Path == file }); i >= 0 {
		return g.diskObstacles(g.Found.Disks[i])
	}
	return nil
}

func isOwn(d hypervisor.FoundDisk) bool {
	return d.Path != "" && !d.Block && !d.CDROM && !d.ReadOnly && !d.Shareable
}

// diskObstacles returns an obstacle to each way of copying a disk that would lose a part of it. A file is copied byte
// by byte, with its snapshots, only while its guest is off and if it isn't merged with its backing files.
func (g *Guest) diskObstacles(d hypervisor.FoundDisk) (all []hypervisor.Obstacle) {
	if g.isBorrowedDevice(d) {
		return deviceObstacles(d)
	}
	if g.Adopted && hypervisor.IsCinderFile(d.Path) {
		all = g.cinderObstacles(d)
	}
	var why, cure string
	add := func(ability hypervisor.Ability, applies bool) {
		if applies {
			all = append(all, hypervisor.Obstacle{Prevents: ability, Why: why, Cure: cure})
		}
	}
	travels := !g.IsShared(d.Path)
	if d.ChainDiffers {
		why = "the definition gives " + d.Target + " other backing files than the header of " + d.Path
		cure = "merge them into it with `virsh blockpull`, or write them there with `qemu-img rebase -u`"
		add(hypervisor.CanMove, travels)
		add(hypervisor.CanCopyDisks, isOwn(d))
	}
	if d.DataFile != "" {
		why = d.Target + " keeps its data in the external data file " + d.DataFile
		cure = "make one file of the two with `qemu-img convert` while the guest is off"
		add(hypervisor.CanMove, travels)
		add(hypervisor.CanChangePool, isOwn(d))
	}
	if d.Snapshots > 0 && isOwn(d) {
		why = describeSnapshots(d) + ", which a copy would lose"
		cure = "delete them with `qemu-img snapshot -d` while the guest is off"
		merged := len(d.Backing) > 0
		add(hypervisor.CanMove, travels && merged && g.Adopted) // Other guests find their image at the destination.
		add(hypervisor.CanMoveLive, travels && !(merged && g.Adopted))
		add(hypervisor.CanChangePool, merged)
		add(hypervisor.CanMirror, !merged)
		add(hypervisor.CanShelve, !g.Adopted)
	}
	return all
}

func describeSnapshots(d hypervisor.FoundDisk) string {
	return fmt.Sprintf("%s has snapshots inside %s (%d)", d.Target, d.Path, d.Snapshots)
}

// NotInCopies describes the internal disk snapshots that a backup or snapshot of the guest omits.
func (g *Guest) NotInCopies() (clauses []string) {
	for _, d := range g.Found.Disks {
		if d.Snapshots > 0 && isOwn(d) {
			clauses = append(clauses, describeSnapshots(d))
		}
	}
	return clauses
}

// ToRecord converts obstacles to the form that the record and the planner have.
func ToRecord(obstacles []hypervisor.Obstacle) (all []state.Obstacle) {
	for _, o := range obstacles {
		all = append(all, state.Obstacle{
			Prevents: state.Ability(o.Prevents), Why: o.Why, Cure: o.Cure, Subject: o.Subject, Maybe: o.Maybe,
			NetworkDisk: o.NetworkDisk,
		})
	}
	return all
}
