package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// allowAllRepairs lets the drift controller also make changes that interrupt or destroy, and any number of them.
func (s *simulation) allowAllRepairs() {
	m := s.leader()
	if m == nil {
		return
	}
	all := &state.SetSettings{Settings: state.Settings{AutoApply: state.ApplyAll, CapPercent: 100}, By: byOperator}
	s.log("auto_apply is all")
	if r, err := m.node.Propose(context.Background(), state.Command{SetSettings: all}); err != nil || r.Refused != nil {
		s.harnessf("the settings can't be set: %v, %v", err, r.Refused)
	}
}

// editRandomDomain edits the definition of one managed domain by hand.
func (s *simulation) editRandomDomain() {
	domains := s.world.Truth().Domains
	for _, i := range s.random.Perm(len(domains)) {
		if s.editDomain(domains[i]) {
			return
		}
	}
}

// editDomain reduces the memory in a managed domain's definition, as virsh edit would, and reports whether it did. The
// controller must repair the definition without disturbing the guest.
func (s *simulation) editDomain(d sim.DomainTruth) bool {
	if d.Stamp == nil || d.Migrating || d.Power == hypervisor.PowerIncoming || d.Definition.MemoryMiB <= editedMiB {
		return false
	}
	d.Definition.MemoryMiB -= editedMiB
	if err := s.world.OpenDirect(d.Host).DefineDomain(context.Background(), d.Definition); err != nil {
		s.log("%s on %s can't be edited: %v", d.Name, d.Host, err)
		return false
	}
	s.counts.Faults++
	s.log("somebody edited %s on %s", d.Name, d.Host)
	return true
}

// editedMiB is how much memory editDomain removes.
const editedMiB = 64

// repairDeadline is how long a repair may take without an apply or an event. Hosts are observed every minute.
const repairDeadline = 4 * time.Minute

// longestHold is how long repairs wait on a host that keeps dropping out.
const longestHold = 16 * time.Minute

// checkDriftRepair leaves the healthy fleet to the drift controller, powers off a guest on each host, and drops the
// events. Each guest must be restarted, or reported as backing off after many recent restarts. On a host that is
// reported as held, that may take until the hold ends. On half of the hosts, another pool hangs meanwhile.
func (s *simulation) checkDriftRepair() {
	_, c := s.pickController()
	if c == nil {
		return
	}
	time.Sleep(2 * time.Minute) // long enough to observe every host
	victims := s.cutPower()
	s.counts.PoweredOff += len(victims)
	hung := s.hangPoolsBeside(victims)
	time.Sleep(repairDeadline - time.Minute)
	_, reports := s.stillOff(c, victims)
	time.Sleep(time.Minute)
	off, _ := s.stillOff(c, victims)
	s.checkHungPools(c, hung)
	var hold time.Duration
	for _, d := range off {
		r, isNoticed := reports[d.Stamp.Address]
		if r.HeldUntil.IsZero() {
			s.stuckf("I6: somebody cut the power of %s on %s, and nobody started it in %s (noticed: %t)",
				d.Name, d.Host, repairDeadline, isNoticed)
		}
		hold = min(max(hold, time.Until(r.HeldUntil.Add(time.Minute))), longestHold)
	}
	time.Sleep(hold)
	off, _ = s.stillOff(c, off)
	for _, d := range off {
		s.stuckf("I6: somebody cut the power of %s on %s, and nobody started it after the host's hold", d.Name, d.Host)
	}
	s.mendHosts()
	s.check()
}

// stillOff returns the victims that neither run nor are backing off, and the reports of stopped guests by address.
func (s *simulation) stillOff(
	c *reconcile.Controller, victims []sim.DomainTruth,
) (off []sim.DomainTruth, reports map[string]drift.Report) {
	status, _ := c.DriftStatus()
	reports = map[string]drift.Report{}
	for _, r := range status.Reports {
		if r.Kind == drift.Stopped {
			reports[string(r.Address)] = r
		}
	}
	for _, cut := range victims {
		r, isReported := reports[cut.Stamp.Address]
		if slices.ContainsFunc(s.world.Truth().Domains, func(d sim.DomainTruth) bool {
			return d.UUID == cut.UUID && d.Host == cut.Host && d.Power != hypervisor.PowerRunning
		}) && !(isReported && r.Tries.Waits(time.Now())) {
			off = append(off, cut)
		}
	}
	return off, reports
}

// cutPower powers off one guest of the spec on each host without delivering an event.
func (s *simulation) cutPower() (cut []sim.DomainTruth) {
	defer s.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery})()
	done, wanted := map[string]bool{}, map[string]bool{}
	for _, in := range s.newestRecord().Instances.All() {
		wanted[in.UUID] = s.newestRecord().Desired.Index.Instances[in.Address] != nil
	}
	for _, d := range s.world.Truth().Domains {
		if d.Stamp == nil || d.Power != hypervisor.PowerRunning || done[d.Host] || !wanted[d.UUID] {
			continue
		}
		if err := s.world.OpenDirect(d.Host).DestroyDomain(context.Background(), d.UUID); err != nil {
			s.harnessf("the power of %s can't be cut: %v", d.Name, err)
		}
		done[d.Host] = true
		s.log("somebody cuts the power of %s on %s", d.Name, d.Host)
		cut = append(cut, d)
	}
	return cut
}
