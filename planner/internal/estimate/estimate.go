package estimate

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// The assumptions behind the estimates.
const (
	bytesPerSecond         = 110 << 20 // a 1 Gbit/s link
	holesPerSecond         = 20 << 30  // between what QEMU 7.2 and 10.0 achieve
	hashedPerSecond        = 250 << 20 // by a host's QEMU
	memoryFill             = 0.6       // part of a guest's memory that is in use, unless that was measured
	qemuMiB                = 40        // resident memory of a QEMU beside that of its guest
	changesPerSecond       = 256 << 10 // of a disk, in bytes
	secondsPerCreate       = 5
	secondsPerMove         = 3
	secondsPerStop         = 20
	secondsPerOther        = 1
	mib              int64 = 1 << 20
)

// Plan sets the bytes of a plan's changes, and the bytes and seconds of its summary. It may be called again with a
// closer observation.
func Plan(st state.State, seen *observed.Fleet, p *plan.Plan) {
	t := newTimetable(st.Wanted(), len(p.Operations))
	t.turns = newTurns(st)
	sizes, copied := meter{st, seen, st.BasesByLineage()}, map[string]int64{}
	add := func(op *state.Operation) {
		c := sizes.cargoOf(op)
		if t.add(op, c); c.bytes() > 0 {
			copied[op.ID] = c.bytes()
		}
	}
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Action == plan.ActContinue {
			for _, id := range ch.Operations {
				if op, approved := st.Operations.Get(id); approved {
					t.addBarriers(st, op)
					add(op)
				}
			}
		}
	}
	for i := range p.Operations {
		add(&p.Operations[i])
	}
	seconds, bytes := t.seconds(), int64(0)
	for i := range p.Changes {
		ch := &p.Changes[i]
		if ch.Action == plan.ActUpload || ch.Action == plan.ActPrecache {
			seconds += UploadSeconds(ch.Bytes)
		} else {
			ch.Bytes = 0
			for _, id := range ch.Operations {
				ch.Bytes += copied[id]
			}
		}
		bytes += ch.Bytes
	}
	for i := range p.Rollouts {
		p.Rollouts[i].Seconds = int(t.turns.ends[p.Rollouts[i].Scope] + 0.5)
	}
	p.Summary.Bytes, p.Summary.Seconds = bytes, int(seconds+0.5)
}

// UploadSeconds estimates the time to upload images. However many hosts receive them, all bytes leave the controller
// over one link.
func UploadSeconds(bytes int64) float64 { return float64(bytes) / bytesPerSecond }

// timetable adds up the seconds of operations. A plan takes as long as the slowest of these: a chain of operations
// that wait for each other or take turns under an update limit, the fleet's or a host's share of parallel operations, and the link of a host or of the
// controller.
type timetable struct {
	perHost, total  int
	link, bandwidth float64 // in bytes/s; the second is for one migration

	ends         map[string]float64 // by operation
	busy, onLink map[spec.Address]float64
	all, longest float64
	relayed      float64 // on the controller's link

	backupsPerHost int
	turns          *turns // may be nil
}

func newTimetable(desired *state.Desired, operations int) *timetable {
	t := &timetable{
		ends: make(map[string]float64, operations),
		busy: map[spec.Address]float64{}, onLink: map[spec.Address]float64{},
	}
	t.perHost, t.total = desired.Parallel()
	t.backupsPerHost = desired.Spec.Backup.WithDefaults().ParallelPerHost
	t.bandwidth = float64(cmp.Or(int64(desired.Spec.Migration.BandwidthMiBps)*mib, bytesPerSecond))
	t.link = max(bytesPerSecond, t.bandwidth) // Nobody sets a limit above the speed of the network.
	return t
}

// add adds an operation after those that it waits for.
func (t *timetable) add(op *state.Operation, c cargo) {
	onLink := float64(c.bytes()) / t.link
	copying := onLink
	switch {
	case op.Action == state.Migrate && op.Kind == state.Live: // Each disk gets the whole bandwidth.
		copying = max(float64(c.largest)/t.bandwidth, float64(c.disks)/t.link) + float64(c.memory)/t.bandwidth
	case op.Action == state.Migrate && op.Kind == state.Cold && !op.OntoReplica: // Both hosts then hash at once.
		copying = float64(c.disks)/t.bandwidth + float64(c.disks)/hashedPerSecond
	case c.limit > 0: // A host's other backups wait for it.
		copying = max(copying, float64(c.disks)/float64(c.limit))
		onLink = max(onLink, copying/float64(t.backupsPerHost))
	}
	if c.isRelayed {
		t.relayed += float64(c.bytes()) / t.link
	}
	seconds, begins := fixedSeconds(op.Variant())+copying+float64(c.holes)/holesPerSecond, 0.0
	seconds += (c.comparing + c.rewriting).Seconds()
	for _, id := range op.After {
		begins = max(begins, t.ends[id])
	}
	ends := t.turns.take(op, begins, seconds)
	t.ends[op.ID], t.all, t.longest = ends, t.all+seconds, max(t.longest, ends)
	for i, host := range []spec.Address{cmp.Or(op.From, c.host), op.To} {
		if host == "" || i == 1 && host == cmp.Or(op.From, c.host) {
			continue
		}
		if op.Action == state.Create || op.Action == state.Migrate || op.Action == state.Terminate {
			t.busy[host] += seconds
		}
		t.onLink[host] += onLink
		t.longest = max(t.longest, t.busy[host]/float64(max(1, t.perHost)), t.onLink[host])
	}
}

// addBarriers adds the barriers that an approved operation waits for. They have no line in a plan.
func (t *timetable) addBarriers(st state.State, op *state.Operation) {
	for _, id := range op.After {
		if _, isAdded := t.ends[id]; !isAdded {
			if before, ok := st.Operations.Get(id); ok && before.Action == state.Barrier {
				t.add(before, cargo{})
			}
		}
	}
}

func (t *timetable) seconds() float64 {
	return max(t.longest, t.relayed, t.all/float64(max(1, t.total)))
}

// fixedSeconds estimates an operation without its copies.
func fixedSeconds(v state.Variant) float64 {
	switch {
	case v.Action == state.Create:
		return secondsPerCreate
	case v.Lane == state.LaneCheck, v.Action == state.Barrier:
		return 0
	case v.Action == state.Migrate, v.Action == state.MoveDisks, v.Action == state.CopyShelvedImages:
		return secondsPerMove
	case v.Guest.ShutsDown(), v.Guest == state.GuestEnded:
		return secondsPerStop
	}
	return secondsPerOther
}
