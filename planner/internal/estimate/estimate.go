package estimate

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// The assumptions behind the estimates.
const (
	bytesPerSecond         = 110 << 20 // a 1 Gbit/s link
	memoryFill             = 0.6       // part of a guest's memory that is in use, and copied
	overlayFill            = 0.1       // part of a local overlay's size that was written
	secondsPerCreate       = 5
	secondsPerMove         = 3
	secondsPerStop         = 20
	secondsPerOther        = 1
	mib              int64 = 1 << 20
)

// Total estimates the bytes and seconds of a whole draft. The time is bounded by the fleet-wide limit on parallel
// operations or by the busiest host, whichever takes longer.
func Total(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) (bytes int64, secs int) {
	perHost, total := given.Desired.Parallel()
	var all float64
	busy := make([]float64, len(hosts.All))
	for _, j := range out.Jobs {
		if j.Dropped {
			continue
		}
		s := jobSeconds(j, given.Spec.Migration.BandwidthMiBps)
		all += s
		for _, at := range []int{j.From, j.To} {
			if at >= 0 {
				busy[at] += s
			}
		}
	}
	longest := all / float64(max(1, total))
	for _, b := range busy {
		longest = max(longest, b/float64(max(1, perHost)))
	}
	for _, ch := range out.Changes {
		bytes += ch.Bytes
		if ch.Action == plan.ActUpload || ch.Action == plan.ActPrecache {
			longest += UploadSeconds(ch.Bytes)
		}
	}
	return bytes, int(longest + 0.5)
}

// MoveBytes estimates the bytes that a move copies: the memory if it is live, and the local disks and volumes.
func MoveBytes(inst *fleet.Instance, kind state.Kind, carried []placement.Volume) int64 {
	var bytes float64
	if kind == state.Live {
		bytes += float64(float64(inst.Have.Size.MemoryMiB*mib) * memoryFill)
	}
	var local int64
	if !inst.Have.Pool.Shared {
		local = inst.Have.Size.TotalDiskMiB()
	}
	for _, d := range inst.Have.Disks {
		if d.Role == state.DiskData && !d.Borrowed && inst.Have.Travels(d) {
			local += d.MiB()
		}
	}
	for _, v := range carried {
		local += v.MiB
	}
	fill := overlayFill
	if !inst.Have.Pool.Traits().Thin {
		fill = 1
	}
	if !kind.FromDead() {
		bytes += float64(float64(local*mib) * fill)
	}
	return int64(bytes)
}

// DiskBytes estimates the bytes that a copy of disks of that many MiB takes.
func DiskBytes(sizeMiB int64) int64 { return int64(float64(sizeMiB*mib) * overlayFill) }

// UploadSeconds estimates the time to upload images. However many hosts receive them, all bytes leave the controller
// over one link.
func UploadSeconds(bytes int64) float64 { return float64(bytes) / bytesPerSecond }

// jobSeconds estimates one operation.
func jobSeconds(j *draft.Job, bandwidthMiBps int) float64 {
	switch j.Op.Action {
	case state.Create:
		return secondsPerCreate
	case state.Migrate, state.MoveDisks, state.Replicate:
		rate := float64(bytesPerSecond)
		if bandwidthMiBps > 0 {
			rate = min(rate, float64(int64(bandwidthMiBps)*mib))
		}
		var bytes int64
		if j.Change != nil {
			bytes = j.Change.Bytes
		}
		return secondsPerMove + float64(bytes)/rate
	case state.Stop, state.Terminate, state.Reboot, state.Resize, state.Rebuild, state.Rescue, state.Unrescue,
		state.Revert, state.Shelve:
		return secondsPerStop
	}
	return secondsPerOther
}
