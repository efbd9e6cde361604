package simulation

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// injectWipe sometimes gives a host that is without power new disks and a new system, once in a run.
func (s *simulation) injectWipe() {
	host := hostName(s.random.IntN(hostCount))
	if s.hasWipes && s.wiped == "" && s.isDown(host) && host != s.workload.fenced && s.random.IntN(8) == 0 {
		s.wipe(host)
		s.world.SetCondition(host, sim.Down) // It returns when its outage ends.
	}
}

// wipe takes a host's claim, domains, firmware and local files.
func (s *simulation) wipe(host string) {
	s.count(wipedHosts)
	s.log("%s is wiped", host)
	s.wiped = host
	delete(s.ledger.foreign, host)
	s.clones = slices.DeleteFunc(s.clones, func(c *clone) bool { return c.host == host })
	s.world.Wipe(host)
	s.world.Reinstall(host)
}

// lacksDisks reports whether one of some recorded disks with data is not on a host.
func (s *simulation) lacksDisks(host spec.Address, disks []state.Disk) bool {
	return slices.ContainsFunc(disks, func(d state.Disk) bool {
		_, err := s.readFile(host.Short(), d.Path)
		return err != nil && d.Role != string(hypervisor.DiskConfig)
	})
}

// recoverWiped does what a plan advises for the guests whose disks a wiped host has lost: the operator restores them,
// or else rebuilds them.
func (s *simulation) recoverWiped() {
	for _, in := range s.newestRecord().Instances.All() {
		if in.Host.Short() != s.wiped || !s.lacksDisks(in.Host, in.Disks) {
			continue
		}
		for _, action := range []plan.AskAction{plan.AskRestore, plan.AskRebuild} {
			if ids := s.askWith(nil, plan.Ask{Action: action, Instance: in.Address}); len(ids) > 0 {
				s.noteRemedy(remedy{in.UUID, string(in.Address), "its host was wiped", string(action)})
				s.awaitOperations(ids)
				break
			}
		}
	}
}

// giveUpWiped applies the spec once without the guests and volumes whose files are still lost.
func (s *simulation) giveUpWiped() {
	st, lost := s.newestRecord(), map[spec.Address]bool{}
	note := func(a, host spec.Address, disks ...state.Disk) {
		if host.Short() == s.wiped && s.wiped != "" && s.lacksDisks(host, disks) {
			lost[a] = true
		}
	}
	for _, in := range st.Instances.All() {
		note(in.Address, in.Host, in.Disks...)
	}
	for _, v := range st.Volumes.All() {
		note(v.Address, v.Host, state.Disk{Path: v.Path})
	}
	for _, shelved := range st.Shelved.All() {
		note(shelved.Instance.Address, shelved.Host, shelved.Sets()[0].Disks()...)
	}
	s.applyWithout(lost)
}
