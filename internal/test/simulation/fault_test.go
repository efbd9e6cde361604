package simulation

import (
	"cmp"
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// faultMethods lists the calls into which faults are injected.
var faultMethods = []string{
	"DefineDomain", "StartDomain", "DestroyDomain", "ShutdownDomain", "UndefineDomain", "GetDomain", "ListDomains",
	"CreateVolume", "UploadVolume", "SendVolume", "LoadCopies",
	"DownloadVolume", "DeleteVolume", "GetVolume", "Migrate", "Migrate", "SetClaim", "GetClaim", "SetStamp",
	"SaveDomain", "ResumeDomain", "*",
}

// storageMethods lists further such calls, which only chores lead to.
var storageMethods = []string{
	"StreamDisks",
	"CopyDisk", "BackUpDisks", "CopyVolume", "MirrorDisk", "PivotDisk", "RepointDisks", "EndCopy", "AttachDisk",
	"DetachDisk", "ResizeVolume", "ResizeDisk", "ListVolumes", "InspectDomain", "BackingFiles", "AttachNIC", "DetachNIC",
	"ChecksumFile", "CopyVolume",
	"Thaw", "SnapshotDisks", "SnapshotVolume", "DeleteSnapshot", "FillBase",
}

// injectFaults injects up to two call faults and at most one other fault.
func (s *simulation) injectFaults() {
	if s.chorePercent > 0 {
		if s.springAmbush(); s.random.IntN(8) == 0 {
			s.layAmbush()
		}
	}
	for range s.random.IntN(3) {
		s.injectCallFault()
	}
	switch n := s.random.IntN(100); {
	case n < 34 && s.sparesMembers():
		if n < 10 {
			s.armTripwire()
		}
	case n < 24:
		s.depose()
	case n < 29:
		s.killMember(s.members[s.random.IntN(len(s.members))])
	case n < 34:
		s.cutOneWay()
	case n < 44:
		s.injectHostFault()
	case n < 50:
		kind := []sim.FaultKind{sim.Stick, sim.Break}[s.random.IntN(2)]
		s.inject(sim.Fault{Kind: kind, Host: "*", Method: "Migrate", Times: 1})
	case n < 55:
		s.armTripwire()
	case n < 58:
		s.editRandomDomain()
	case n < 62:
		kind := pick(s, []sim.FaultKind{sim.Churn, sim.Flood, sim.Choke})
		s.inject(sim.Fault{Kind: kind, Host: "*", Method: "Migrate", Times: 1})
	}
}

// sparesMembers reports whether members are currently spared from faults, which is every other ten minutes. The timeout
// for a silent host expires only under a leader that lasts long enough.
func (s *simulation) sparesMembers() bool {
	return (uint64(s.elapsed()/(10*time.Minute))+s.seed)%2 == 1
}

// maxLateDelay is how long after returning an unknown outcome a call may still take effect.
const maxLateDelay = 8 * time.Minute

// injectCallFault injects a random fault into calls to a host.
func (s *simulation) injectCallFault() {
	kinds := []sim.FaultKind{sim.Fail, sim.Drop, sim.Lose, sim.Late, sim.Late, sim.Late, sim.Delay}
	kind, method := kinds[s.random.IntN(len(kinds))], faultMethods[s.random.IntN(len(faultMethods))]
	if s.chorePercent > 0 && s.random.IntN(4) == 0 {
		method = pick(s, storageMethods)
	}
	if kind == sim.Delay && (method == "DeleteVolume" || method == "CreateVolume" || method == "*") {
		kind = sim.Late // to a caller that stops waiting, a delayed call is a late one
	}
	after := time.Duration(s.random.IntN(90)) * time.Second
	if kind == sim.Late && s.random.IntN(2) == 0 {
		after = s.randomDuration(2*time.Minute, maxLateDelay)
	}
	s.inject(sim.Fault{
		Kind: kind, Method: method, Host: hostName(s.random.IntN(hostCount)), After: after, Times: 1 + s.random.IntN(3),
	})
}

func (s *simulation) inject(f sim.Fault) {
	s.log("fault %s %s on %s, %s, %d times", f.Kind, f.Method, f.Host, f.After, f.Times)
	remove := s.world.Inject(f)
	s.schedule(4*time.Minute, remove) // remove the fault if it hasn't triggered by then
}

// schedule schedules do to run after d, unless heal is called first.
func (s *simulation) schedule(d time.Duration, do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scheduleLocked(d, do)
}

// scheduleLocked is schedule for callers that hold s.mu.
func (s *simulation) scheduleLocked(d time.Duration, do func()) {
	s.pending = append(s.pending, task{time.Now().Add(d), do})
}

type task struct {
	at time.Time
	do func()
}

// runDueTasks runs the scheduled tasks that are due.
func (s *simulation) runDueTasks() {
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	var left []task
	for _, e := range pending {
		if time.Now().Before(e.at) {
			left = append(left, e)
			continue
		}
		e.do()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, left...)
}

// randomDuration returns a random duration in [least, most).
func (s *simulation) randomDuration(least, most time.Duration) time.Duration {
	return least + time.Duration(s.random.Int64N(int64(most-least)))
}

// leader returns the member that leads in the highest term; nil when there is none.
func (s *simulation) leader() (best *member) {
	var high uint64
	for _, m := range s.members {
		if _, term := m.controller(); term > high {
			best, high = m, term
		}
	}
	return best
}

// leads reports whether a majority currently accepts m as the leader.
func (s *simulation) leads(m *member) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return m.node.Verify(ctx) == nil
}

// newestRecord returns the newest record seen on any member. Applied entries are committed, so it stays valid.
func (s *simulation) newestRecord() state.State {
	for _, m := range s.members {
		if m.up() && m.node.State().Index > s.newestSeen.Index {
			s.newestSeen = m.node.State()
		}
	}
	return s.newestSeen
}

// depose removes the current leader in a random way.
func (s *simulation) depose() {
	m := s.leader()
	if m == nil {
		return
	}
	if st := s.newestRecord(); len(st.Running()) > 0 {
		s.midway = true
	} else if s.random.IntN(3) > 0 {
		return // prefer to depose leaders during an operation
	}
	switch s.random.IntN(4) {
	case 0:
		s.log("%s hands over", m.id)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = m.node.TransferLeadership(ctx, "")
	case 1:
		s.killMember(m)
	case 2:
		s.isolate(m)
	case 3:
		s.pause(m)
	}
	s.counts.Faults++
}

func (s *simulation) killMember(m *member) {
	if !m.up() {
		return
	}
	s.counts.Faults++
	s.counts.Kills++
	s.log("%s is killed", m.id)
	m.kill()
	m.gate.release()
	s.schedule(s.randomDuration(time.Second, 90*time.Second), func() { s.restartMember(m) })
}

func (s *simulation) restartMember(m *member) {
	if !m.up() {
		s.log("%s starts again", m.id)
		m.start()
	}
}

// isolate cuts a member off from the others, both ways. It still reaches the hosts.
func (s *simulation) isolate(m *member) {
	s.counts.Partitions++
	s.log("%s is cut off", m.id)
	s.network.Isolate(m.address)
	s.schedule(s.randomDuration(2*time.Second, 60*time.Second), func() { s.reconnect(m) })
}

func (s *simulation) reconnect(m *member) {
	s.log("%s is back on the network", m.id)
	for _, other := range s.members {
		s.network.Restore(m.address, other.address)
		s.network.Restore(other.address, m.address)
	}
}

// cutOneWay cuts one direction between two members.
func (s *simulation) cutOneWay() {
	a, b := s.members[s.random.IntN(len(s.members))], s.members[s.random.IntN(len(s.members))]
	if a == b {
		return
	}
	s.counts.Faults++
	s.counts.Partitions++
	s.log("%s does not reach %s", a.id, b.id)
	s.network.Cut(a.address, b.address)
	s.schedule(s.randomDuration(2*time.Second, 2*time.Minute), func() { s.network.Restore(a.address, b.address) })
}

// pause suspends a member, so that it sends nothing to members or hosts. On resuming, it delivers its held calls and
// believes that it leads until it learns otherwise.
func (s *simulation) pause(m *member) {
	s.counts.Pauses++
	s.log("%s stops", m.id)
	m.gate.hold()
	s.network.Isolate(m.address)
	s.schedule(s.randomDuration(3*time.Second, 3*time.Minute), func() {
		s.log("%s goes on", m.id)
		m.gate.release()
		s.reconnect(m)
	})
}

// injectHostFault makes a random host unavailable for a while.
func (s *simulation) injectHostFault() {
	name := hostName(s.random.IntN(hostCount))
	condition := []sim.Condition{sim.Cut, sim.Hung, sim.Hung, sim.Down}[s.random.IntN(4)]
	s.startOutage(name, condition, s.randomDuration(5*time.Second, 4*time.Minute))
}

// startOutage counts and logs an outage, and starts it.
func (s *simulation) startOutage(host string, condition sim.Condition, d time.Duration) {
	s.counts.Faults++
	s.counts.Hosts++
	s.log("%s is %s", host, cmp.Or(condition, "up"))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startOutageLocked(host, condition, d)
}

// startOutageLocked puts a host in a condition for d, or until its next outage. A fenced host stays off. The
// caller must hold s.mu.
func (s *simulation) startOutageLocked(host string, condition sim.Condition, d time.Duration) {
	if host == s.keptOff {
		return
	}
	if _, isOut := s.conditions[host]; !isOut {
		s.outSince[host] = time.Now()
	}
	s.outages[host]++
	s.conditions[host] = condition
	outage := s.outages[host]
	s.world.SetCondition(host, condition)
	s.scheduleLocked(d, func() {
		s.mu.Lock()
		over := s.outages[host] == outage
		if over {
			delete(s.conditions, host)
		}
		s.mu.Unlock()
		if over {
			s.log("%s is up", host)
			s.world.SetCondition(host, sim.Up)
		}
	})
}

// isDown reports whether a host is without power.
func (s *simulation) isDown(host string) bool { return s.world.HostTruth(host).Condition == sim.Down }

// heal ends all faults.
func (s *simulation) heal() {
	s.log("all is healed")
	s.world.ClearFaults("*")
	s.cancelTasks()
	s.unfence()
	s.healed = true
	s.mendHosts()
	s.failBoots(0)
	for _, d := range s.world.Truth().Domains { // migrations that never end
		if d.Migrating {
			_ = s.world.OpenDirect(d.Host).AbortMigration(context.Background(), d.UUID)
		}
	}
	s.network.Heal()
	for _, m := range s.members {
		m.clockOffset.Store(0)
		m.gate.release()
		s.restartMember(m)
	}
}

// cancelTasks cancels all scheduled tasks and tripwires.
func (s *simulation) cancelTasks() {
	if r := s.replicas.Load(); r != nil {
		r.takeRoundTrap(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending, s.tripwires, s.ambush, s.trap, s.releaseStall = nil, nil, nil, nil, nil
	clear(s.conditions)
}
