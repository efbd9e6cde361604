package estimate

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// The assumptions behind a comparison. Its data is copied on its host and then hashed, and its holes are only copied.
const (
	comparedPerSecond      = 100 << 20
	comparedHolesPerSecond = 10 << 30
	secondsPerComparedDisk = 5
)

// Comparison estimates how long it takes to compare a guest's disks with their replica.
func Comparison(st state.State, seen *observed.Fleet, in *state.Instance) time.Duration {
	var seconds int64
	for _, d := range in.ReplicatedDisks() {
		data := Held(st, seen, in, d.Disk)
		seconds += secondsPerComparedDisk + data/comparedPerSecond + (d.Bytes-data)/comparedHolesPerSecond
	}
	return time.Duration(seconds) * time.Second
}

// rewrittenPerSecond is how fast a host copies a disk within its pool, beside its guests.
const rewrittenPerSecond = 400 << 20

// RewritesReplicas reports whether a host can merge the layer of a live move only through a second copy of the disk.
func RewritesReplicas(inv state.Inventory) bool { return inv.Capabilities["live_commit"] == "false" }

// Held estimates the bytes that a disk of a guest holds.
func Held(st state.State, seen *observed.Fleet, in *state.Instance, d state.Disk) int64 {
	return meter{st: st, seen: seen}.held(in.Hosted(d))
}

// Rewrite estimates how long a guest's disks take to be rewritten after a live move onto its replica on a host. It
// returns 0 if that host commits layers.
func Rewrite(st state.State, seen *observed.Fleet, in *state.Instance, to spec.Address) time.Duration {
	h, seconds := seen.Hosts[to], int64(0)
	if h == nil || !RewritesReplicas(h.Inventory) {
		return 0
	}
	for _, d := range in.ReplicatedDisks() {
		seconds += secondsPerComparedDisk + 2*Held(st, seen, in, d.Disk)/rewrittenPerSecond
	}
	return time.Duration(seconds) * time.Second
}
