package reconcile_test

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// disturbance is one thing that happens behind the controller's back. A guest that runs writes to its disks in each.
type disturbance struct {
	what    string
	applies func(point) bool
	begin   func(*trial) error
	react   func(*trial) // what the operator does once the apply has returned; may be nil
	end     func(*trial) // how the operator ends it; may be nil
}

var disturbances = []disturbance{
	{"cancel", func(point) bool { return true }, (*trial).cancel, (*trial).checkCancelled, nil},
	{"write", point.runs, byHand(nil), nil, nil},
	{"start", point.isOff, byHand(nil), nil, nil},
	{"start and stop", point.isOff, byHand(hypervisor.Host.DestroyDomain), nil, (*trial).startIfItCannotBePaused},
	{"power off", point.runs, byHand(hypervisor.Host.DestroyDomain), nil, (*trial).startIfItCannotBePaused},
	{"suspend", point.canRun, byHand(hypervisor.Host.SaveDomain), nil, (*trial).resumeGuest},
	{"suspend and resume", point.waitsIfSuspended, byHand(hypervisor.Host.SaveDomain), nil, (*trial).resumeByHand},
	{"snapshot", point.runs, (*trial).snapshotByHand, nil, (*trial).commitOverlays},
	{"host dies", func(p point) bool { return p.host != "" },
		func(tr *trial) error { return tr.lose(tr.host, sim.Down) }, (*trial).fenceLost, (*trial).bringBack},
	{"destination dies", func(p point) bool { return p.dest != "" },
		func(tr *trial) error { return tr.lose(tr.dest, sim.Down) }, (*trial).fenceLost, (*trial).bringBack},
	{"old host is cut off", point.hasLeftHost,
		func(tr *trial) error { return tr.lose(tr.host, sim.Cut) }, nil, (*trial).bringBack},
	{"deletions fail", func(p point) bool { return p.hasLeftHost() || p.tidies && p.host != "" },
		func(tr *trial) error {
			tr.world.Inject(sim.Fault{Kind: sim.Fail, Host: tr.host, Method: "DeleteVolume"})
			return nil
		}, nil, func(tr *trial) { tr.world.ClearFaults(tr.host) }},
}

func (p point) runs() bool { return p.power == hypervisor.PowerRunning }
func (p point) isOff() bool {
	return p.power == hypervisor.PowerOff || p.power == hypervisor.PowerSaved
}
func (p point) canRun() bool { return p.runs() || p.isOff() }

func (p point) hasLeftHost() bool { return p.pastFinal && p.host != "" && p.dest != "" }

func (tr *trial) isUp(host string) bool { return tr.world.HostTruth(host).Condition == sim.Up }

func (tr *trial) findInstance(uuid string) *state.Instance {
	for _, in := range tr.rec.State().Instances.All() {
		if in.UUID == uuid {
			return in
		}
	}
	return nil
}

// findGuest returns the domain that an operator would take for a guest: the one that isn't off, or else the one on the
// recorded host, or else any. So no disturbance starts a second copy.
func (tr *trial) findGuest(uuid string) (found sim.DomainTruth) {
	in := tr.findInstance(uuid)
	for _, d := range tr.world.Truth().Domains {
		switch {
		case d.UUID != uuid || !tr.isUp(d.Host):
		case d.Power != hypervisor.PowerOff:
			return d
		case found.Host == "" || in != nil && d.Host == in.Host.Short():
			found = d
		}
	}
	return found
}

// guestWrite is a value that a guest has written to one disk, and to no other.
type guestWrite struct {
	uuid, path string
	value      uint32
	recorded   bool // the record had the file as a disk of the guest
}

// The blocks that guests write before the scenario's change, and in the disturbance.
const earlyBlock, lateBlock = 6, 7

// work starts a guest unless it runs, has it write a block of each disk, and then calls after, which may be nil.
func (tr *trial) work(d sim.DomainTruth, block int, after domainCall) error {
	h, in := tr.world.OpenDirect(d.Host), tr.findInstance(d.UUID)
	if !d.Power.Active() {
		if err := h.StartDomain(tr.t.Context(), d.UUID); err != nil {
			return err
		}
	}
	for i, disk := range d.Sees {
		w := guestWrite{uuid: d.UUID, path: disk.Path, value: uint32((1000+len(tr.writes))*len(sim.Data{}) + block)}
		w.recorded = slices.ContainsFunc(in.Disks, func(has state.Disk) bool { return has.Path == disk.Path })
		if _, err := tr.world.WriteDisk(d.Host, d.UUID, i, w.value); err != nil {
			return err
		}
		tr.writes = append(tr.writes, w)
	}
	if after == nil {
		return nil
	}
	return after(h, tr.t.Context(), d.UUID)
}

type domainCall func(h hypervisor.Host, ctx context.Context, uuid string) error

func byHand(after domainCall) func(*trial) error {
	return func(tr *trial) error { return tr.work(tr.findGuest(tr.uuid), lateBlock, after) }
}

func (tr *trial) writeEverywhere() {
	for _, in := range tr.rec.State().Instances.All() {
		switch d := tr.findGuest(in.UUID); d.Power {
		case hypervisor.PowerRunning:
			tr.must(tr.work(d, earlyBlock, nil))
		case hypervisor.PowerOff:
			tr.must(tr.work(d, earlyBlock, hypervisor.Host.DestroyDomain))
		}
	}
}

// startIfItCannotBePaused follows the plan's advice for a guest that is off, and is to be paused or suspended.
func (tr *trial) startIfItCannotBePaused() {
	d := tr.findGuest(tr.uuid)
	if d.Power == hypervisor.PowerOff && (tr.op.Action == state.Pause || tr.op.Action == state.Suspend) {
		tr.must(tr.world.OpenDirect(d.Host).StartDomain(tr.t.Context(), d.UUID))
	}
}

// resumeGuest resolves a suspended guest that holds up its operation. Whoever has suspended it then resumes it.
func (tr *trial) resumeGuest() {
	if tr.rec.State().Busy(tr.op.Instance) != nil {
		tr.resolve(tr.op.Instance, "")
	}
	tr.resumeByHand()
}

func (p point) waitsIfSuspended() bool { return p.canRun() && p.op.Action == state.MoveDisks }

func (tr *trial) resumeByHand() {
	if d := tr.findGuest(tr.uuid); d.Power == hypervisor.PowerSaved {
		tr.must(tr.world.OpenDirect(d.Host).StartDomain(tr.t.Context(), d.UUID))
	}
}

// snapshotByHand takes an external snapshot. libvirt refuses that while a disk is mirrored, and the guest only writes.
func (tr *trial) snapshotByHand() (err error) {
	d := tr.findGuest(tr.uuid)
	tr.overlays, err = tr.world.SnapshotDisks(d.Host, d.UUID, "nightly")
	if err != nil && tr.op.Action != state.MoveDisks {
		return err
	}
	return tr.work(d, lateBlock, nil)
}

// commitOverlays merges the overlays that the guest still has into their disks. A migration may have flattened them.
func (tr *trial) commitOverlays() {
	d := tr.findGuest(tr.uuid)
	for _, o := range tr.overlays {
		if !slices.Contains(d.Disks, o.To) {
			continue
		}
		if err := tr.world.CommitDisk(d.Host, d.UUID, o.To); !errors.Is(err, hypervisor.ErrNotFound) {
			tr.must(err)
		}
	}
}

func (tr *trial) lose(host string, how sim.Condition) (err error) {
	if tr.runs() {
		err = byHand(nil)(tr)
	}
	tr.lost = host
	tr.world.SetCondition(host, how)
	return err
}

func (tr *trial) fenceLost() {
	for i, h := range tr.spec.Hosts {
		if h.Name == tr.lost {
			tr.setMode(i+1, spec.ModeFenced)
		}
	}
}

// bringBack revives the lost host, and any that the scenario has killed.
func (tr *trial) bringBack() {
	tr.world.SetCondition(tr.lost, sim.Up)
	for i, h := range tr.spec.Hosts {
		if h.Mode == spec.ModeFenced {
			tr.world.SetCondition(h.Name, sim.Up)
			tr.setMode(i+1, spec.ModeActive)
		}
	}
	if tr.op.Action != state.Adopt {
		return
	}
	// The plan asks for guests that match their blocks, and for a takeover if one has got its stamp.
	for _, d := range tr.world.Truth().Domains {
		if tr.findInstance(d.UUID) == nil && !strings.HasPrefix(d.Name, "foreign-") {
			if tr.must(tr.world.OpenDirect(d.Host).StartDomain(tr.t.Context(), d.UUID)); d.Stamp != nil {
				tr.takeover()
			}
		}
	}
}
