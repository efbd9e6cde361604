package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// The policy's times are short, so that they fit between two changes of the leader.
const (
	patience  = 30 * time.Second
	quietTime = 40 * time.Second
)

// wiring has the plugs of each host's switches, by level. "" is the BMC.
var wiring = [hostCount][][]string{{{""}}, {{"a", "b"}}, {{""}, {"a", "b"}}, {{""}, {"a"}}, nil}

// addFencing gives the hosts their switches.
func (s *simulation) addFencing() {
	w := s.workload
	w.fencing = &spec.Fencing{Enabled: s.hasFencing, Patience: patience, QuietTime: quietTime}
	if s.hasLeases {
		w.fencing.Leases = "/srv/share/leases"
	}
	for i, b := range w.blocks {
		b.priority = (i + s.priorities) % 3
	}
	for i := range hostCount {
		for _, plug := range slices.Concat(wiring[i]...) {
			s.world.AddSupply(hostName(i), plug)
		}
	}
}

// addFences gives the host of that index its fence blocks. Their secrets only look sealed.
func addFences(h *spec.Host, index int) {
	for level, plugs := range wiring[index] {
		for _, plug := range plugs {
			f := spec.Fence{Agent: "fence_ipmilan", Level: level + 1}
			if plug != "" {
				f.Agent, f.Options = "fence_apc", map[string]spec.Secret{"plug": {HMAC: []byte(plug), Sealed: []byte(plug)}}
			}
			if h.Fence == nil {
				h.Fence = &f
			} else {
				h.MoreFences = append(h.MoreFences, f)
			}
		}
	}
}

func unseal(s spec.Secret) (string, error) { return string(s.Sealed), nil }

func hostAddress(name string) spec.Address { return spec.NewAddress("host", name) }

// injectFencingFault sometimes does one of the things that fencing has to cope with, besides the outages of hosts.
func (s *simulation) injectFencingFault() {
	s.springTrap()
	i := s.random.IntN(hostCount)
	name, lasts := hostName(i), s.randomDuration(90*time.Second, 4*time.Minute)
	switch n := s.random.IntN(300); {
	case n < 30:
		s.layTrap()
	case n < 34:
		s.breakSwitch(i, 3*lasts)
	case n < 35:
		s.count("storm")
		for _, i := range s.random.Perm(hostCount)[:3+s.random.IntN(3)] {
			s.startOutage(hostName(i), sim.Cut, lasts/2)
		}
	case n < 37:
		s.requestFence(name)
	case n < 45:
		s.requestUnfence()
	case n < 90 && time.Now().After(s.singledOut):
		s.singleOut(i, lasts)
	}
}

// endOutages ends the outages of all hosts, which together mostly look like a storm. One can then be singled
// out for d.
func (s *simulation) endOutages(d time.Duration) {
	s.log("all outages end")
	s.mu.Lock()
	for name := range s.conditions {
		s.startOutageLocked(name, sim.Up, 0)
	}
	s.mu.Unlock()
	s.singledOut = time.Now().Add(d)
}

// singleOut makes one host the only one that is silent.
func (s *simulation) singleOut(host int, d time.Duration) {
	s.endOutages(d)
	switch name, n := hostName(host), s.random.IntN(16); {
	case n < 1:
		s.rebootInRoll(name, d)
	case n < 3:
		s.cutMembersFrom(name, d)
	case n < 8 && s.workload.fencing.Leases != "":
		s.singledOut = s.singledOut.Add(time.Minute)
		s.breakLease(name, d+time.Minute)
	case n < 12: // The fault has its worst effect before any check can find it.
		s.breakSwitch(host, d)
		s.startOutage(name, pick(s, []sim.Condition{sim.Cut, sim.Cut, sim.Down}), d)
	default:
		s.startOutage(name, pick(s, []sim.Condition{sim.Cut, sim.Down}), d)
	}
}

// count counts an event of fencing.
func (s *simulation) count(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fencings[event]++
}

// breakSwitch gives one switch of a host a fault, mostly one of the first level.
func (s *simulation) breakSwitch(host int, d time.Duration) {
	if wiring[host] == nil {
		return
	}
	name, plug := hostName(host), pick(s, slices.Concat(wiring[host]...))
	if s.random.IntN(4) > 0 {
		plug = pick(s, wiring[host][0])
	}
	s.setSwitchFault(name, plug, pick(s, []sim.SwitchFault{
		sim.SwitchSilent, sim.SwitchDies, sim.SwitchStuck, sim.SwitchLate, sim.SwitchLies,
	}))
	s.schedule(d, func() { s.setSwitchFault(name, plug, sim.SwitchWorks) })
}

func (s *simulation) setSwitchFault(host, plug string, f sim.SwitchFault) {
	s.log("switch %s/%s %s", host, plug, f)
	s.world.SetSwitchFault(host, plug, f)
}

// breakLease cuts a host off from its lease, mostly from the members too, and sometimes after its watchdog has stopped.
func (s *simulation) breakLease(host string, d time.Duration) {
	hasWatchdog := s.random.IntN(4) > 0
	s.log("%s can't renew its lease; it has a watchdog: %t", host, hasWatchdog)
	s.world.SetWatchdog(host, hasWatchdog)
	s.world.SetLeaseCut(host, true)
	s.schedule(d, func() { s.mendLease(host) })
	if s.random.IntN(4) > 0 {
		s.startOutage(host, sim.Cut, d)
		if s.random.IntN(2) == 0 {
			s.cutFromCeph(host, d)
		}
	}
}

func (s *simulation) mendLease(host string) {
	s.world.SetLeaseCut(host, false)
	s.world.SetWatchdog(host, true)
}

// cutMembersFrom leaves a host with only one member that reaches it.
func (s *simulation) cutMembersFrom(host string, d time.Duration) {
	spared := pick(s, s.members)
	s.log("only %s reaches %s", spared.id, host)
	var others []string
	for _, m := range s.members {
		if m != spared {
			others = append(others, m.id)
		}
	}
	s.world.SetCutClients(host, others...)
	s.schedule(d, func() { s.world.SetCutClients(host) })
}

// rebootInRoll records a host as being serviced by a roll, and keeps it off for a while.
func (s *simulation) rebootInRoll(host string, d time.Duration) {
	ref := state.HostRef{Name: host, URI: "sim://" + host}
	s.count("reboot in a roll")
	s.log("a roll services %s", host)
	s.setRoll(&state.Roll{Hosts: []state.RollHost{{Host: ref, Wave: 1, Stage: state.RollEmpty}}})
	s.startOutage(host, sim.Down, d)
	s.schedule(d, s.endRoll)
}

func (s *simulation) endRoll() {
	if s.newestRecord().Roll != nil {
		s.setRoll(nil)
		s.schedule(0, s.endRoll)
	}
}

func (s *simulation) setRoll(roll *state.Roll) {
	c := &state.SetRoll{Roll: roll, Message: "simulated"}
	if was := s.newestRecord().Roll; was != nil {
		c.Version = was.Version
	}
	if m := s.leader(); m != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, _ = m.node.Propose(ctx, state.Command{SetRoll: c}) // Callers go by the record.
	}
}

// byOperator is the author of requests to fence.
const byOperator = "operator"

// requestFence asks for a host to be fenced. Operators give their word only for a host that is off.
func (s *simulation) requestFence(host string) {
	r := planner.FenceRequest{Host: hostAddress(host), By: byOperator, IfSilent: s.random.IntN(3) == 0}
	r.ByHand = s.random.IntN(3) == 0
	if r.ByHand {
		s.startOutage(host, sim.Down, 2*time.Minute)
	}
	if m, c := s.pickController(); c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), s.randomDuration(time.Second, 40*time.Second))
		defer cancel()
		s.log("%s was asked to fence %+v: %v", m.id, r, c.Fence(ctx, r))
	}
}

// requestUnfence asks for a host that isn't up to be switched on and taken back.
func (s *simulation) requestUnfence() {
	m, c := s.pickController()
	for _, i := range s.random.Perm(hostCount) {
		r := planner.FenceRequest{Host: hostAddress(hostName(i)), By: byOperator}
		if c == nil || hostName(i) == s.workload.fenced || !s.newestRecord().HostFencing(r.Host).Switched {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		s.log("%s was asked to unfence %s: %v", m.id, r.Host, c.Unfence(ctx, r))
		cancel()
		s.unfenced[hostName(i)] = time.Now()
		s.count("unfence")
		return
	}
}

// followPower has somebody switch on the hosts again that switches and watchdogs have left off.
func (s *simulation) followPower() {
	for i := range hostCount {
		name, h := hostName(i), s.world.HostTruth(hostName(i))
		s.mu.Lock()
		if _, isOut := s.conditions[name]; !isOut && h.Condition == sim.Down && !s.healed {
			s.startOutageLocked(name, sim.Down, 2*time.Minute)
		}
		s.mu.Unlock()
	}
}

// mendHosts repairs all devices and cables, and switches everything on.
func (s *simulation) mendHosts() {
	s.world.SetCephHung(cephPool, false)
	for i := range hostCount {
		name := hostName(i)
		s.mendLease(name)
		s.mendPools(name)
		s.world.SetIgnoresShutdown(name, "", false)
		s.world.SetCephCut(name, false)
		s.world.SetCutClients(name)
		s.world.SetCondition(name, sim.Up)
		for _, plug := range slices.Concat(wiring[i]...) {
			s.world.SetSwitchFault(name, plug, sim.SwitchWorks)
			s.world.AddSupply(name, plug)
		}
	}
}

// trap is a fault that waits for a point of a fencing. The leader stalls there, and then something happens to it or to
// the host.
type trap struct {
	point  string
	member *member // that has stalled; nil until then
	host   string
	sprung chan struct{}
}

// These are the points of a fencing besides its stages.
const (
	atSwitch     = "switched off"
	atEvacuation = "evacuation"
)

var trapPoints = []string{
	string(state.HostSuspect), string(state.HostFencing), atSwitch, string(state.HostFenced), atEvacuation,
	string(state.HostReturning),
}

// layTrap replaces a trap that nothing has run into.
func (s *simulation) layTrap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trap == nil || s.trap.member == nil {
		s.trap = &trap{point: pick(s, trapPoints), sprung: make(chan struct{})}
	}
}

// maxTrapStall is how long a leader stalls in a trap at most.
const maxTrapStall = 20 * time.Second

func (s *simulation) stallIfTrapped(ctx context.Context, m *member, host, point string) {
	s.mu.Lock()
	t := s.trap
	caught := t != nil && t.member == nil && t.point == point
	if caught {
		t.member, t.host = m, host
	}
	s.mu.Unlock()
	if caught {
		s.log("%s stalls at %s of %s", m.id, point, host)
		select {
		case <-ctx.Done():
		case <-t.sprung:
		case <-time.After(maxTrapStall):
		}
	}
}

func (s *simulation) springTrap() {
	s.mu.Lock()
	t := s.trap
	if t == nil || t.member == nil {
		s.mu.Unlock()
		return
	}
	s.trap = nil
	s.mu.Unlock()
	defer close(t.sprung)
	switch n := s.random.IntN(4); {
	case n < 2 && s.isDown(t.host):
		s.count("switched on by hand at " + t.point)
		s.startOutage(t.host, pick(s, []sim.Condition{sim.Up, sim.Up, sim.Cut}), time.Minute)
	case n%2 == 0:
		s.count("leader lost at " + t.point)
		s.killMember(t.member)
	default:
		s.count("leader lost at " + t.point)
		s.pause(t.member)
	}
}
