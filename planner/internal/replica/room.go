package replica

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
)

// freedRoom is the jobs that give room back in the pools of a host, and how much they give.
type freedRoom struct {
	jobs []*draft.Job
	mib  int64
}

func (f *freedRoom) add(j *draft.Job, mib int64) { f.jobs, f.mib = append(f.jobs, j), f.mib+mib }

// listDepartures notes the room that the guests' jobs give back. A guest gives its replica up when it leaves the fleet,
// and when a copy of all its disks brings it to the replica's host.
func (p *placer) listDepartures() {
	p.freed = make([]freedRoom, len(p.hosts.All))
	for _, j := range p.draft.Jobs {
		in, recorded := p.given.State.Instances.Get(string(j.Op.Instance))
		if !recorded || j.From < 0 || j.Op.OntoReplica {
			continue
		}
		mib := in.Size.TotalDiskMiB()
		for _, d := range in.AttachedVolumes() {
			mib += d.MiB()
		}
		p.freed[j.From].add(j, mib)
		r := p.given.State.ReplicaOf(in)
		if r != nil && (j.Vacates() || j.Op.Action == state.Migrate && j.Op.To == r.Host) {
			p.release(p.hosts.Ordinal(r.Host), fleet.ReplicaRoom(in), j)
		}
	}
}

// release frees the room of a replica that a job takes off host i. i may be -1.
func (p *placer) release(i int, room *placement.Data, j *draft.Job) {
	if i >= 0 {
		p.future.HoldAll(i, room, -1)
		p.freed[i].add(j, room.MiB())
		p.releases++
	}
}

// take reserves the room of a replica that a job places on host i. Unless the replica fits even beside all that is to
// leave the host, the job waits for those departures.
func (p *placer) take(i int, room *placement.Data, j *draft.Job) {
	if room.Lack(p.future.Hosts[i], p.freed[i].mib) != "" {
		for _, departure := range p.freed[i].jobs {
			j.WaitFor(departure)
		}
	}
	p.future.HoldAll(i, room, 1)
}
