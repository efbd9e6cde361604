package estimate

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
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
		data := meter{st, seen}.held(in.Host, in.PoolOf(d.Disk), d.Path, d.Bytes)
		seconds += secondsPerComparedDisk + data/comparedPerSecond + (d.Bytes-data)/comparedHolesPerSecond
	}
	return time.Duration(seconds) * time.Second
}
