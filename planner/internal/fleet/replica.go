package fleet

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
)

// ReplicaRoom returns the room that a replica of an instance takes on its host.
func ReplicaRoom(in *state.Instance) (room *placement.Data) {
	for _, part := range in.ReplicaRoom() {
		room = room.Plus(part.Pool, part.MiB)
	}
	return room
}

// WithOwnDisks returns an instance that is yet to be created with the root and ephemeral disks that it will get.
func WithOwnDisks(build *state.Instance) *state.Instance {
	if slices.ContainsFunc(build.ReplicatedDisks(), func(d state.NamedDisk) bool { return !d.IsVolume() }) {
		return build // It is adopted, or returns with its disks.
	}
	in := new(*build)
	add := func(role string, mib int64) {
		in.Disks = append(slices.Clip(in.Disks),
			state.Disk{Role: role, Path: role, Format: in.Pool.Traits().Format, Bytes: mib << 20})
	}
	if !in.IsVolumeBacked() {
		add("root", in.Size.DiskMiB)
	}
	if in.Size.EphemeralMiB > 0 {
		add("ephemeral", in.Size.EphemeralMiB)
	}
	return in
}

// NewReplica returns the replica for a move of an instance between two hosts, by their ordinals. It has the room of the
// instance's own disks, and of the volumes that the move's occupant carries.
func NewReplica(in *state.Instance, from, to int, carried []placement.Volume) *placement.Replica {
	c := &placement.Replica{From: from, To: to}
	c.Disks = c.Disks.Plus(in.Pool, in.Size.TotalDiskMiB()-in.Size.WithoutReplicated().TotalDiskMiB())
	for _, v := range carried {
		c.Disks = c.Disks.Plus(v.Pool, v.MiB)
	}
	return c
}
