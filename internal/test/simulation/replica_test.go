package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestFixedHourWithReplicas simulates a third of an hour of a seed with replicas and chores.
func TestFixedHourWithReplicas(t *testing.T) {
	tier.Of(t, tier.CI)
	needReplay(t)
	t.Parallel()
	seed := uint64(65)
	for f := drawFeatures(seed); !f.hasReplicas || f.chorePercent == 0; f = drawFeatures(seed) {
		seed++
	}
	r := trial{Scenario: "faults", Seed: seed, Duration: 20 * time.Minute}.check(t)
	if r.Judged[replicaCopies] == 0 || r.Fencings[caughtUp] == 0 {
		t.Errorf("no replica was checked: %s", r.Coverage)
	}
}

// replicas is what a simulation knows about replicas. One without any has none, and draws no chance for them.
type replicas struct {
	heard map[string]time.Time // each guest's last write while a leader heard its host

	mu    sync.Mutex
	trap  *roundTrap
	files map[string]time.Time // when the record last named each file of a replica or layer, by "host:path"
}

// addReplicas gives the guests with local disks replica blocks, and keeps more volumes in local pools.
func (s *simulation) addReplicas() {
	s.log("guests get replicas")
	s.world.UseExactMarks()
	s.replicas.Store(&replicas{heard: map[string]time.Time{}, files: map[string]time.Time{}})
	w := s.workload
	w.appArmor = s.hasAppArmor
	w.adoptedReplica = &spec.Replica{Interval: 2 * time.Minute, Quiesce: true}
	for _, b := range w.blocks {
		b.replica = &spec.Replica{Interval: time.Minute, CompareInterval: 10 * time.Minute}
		if b.kind == "db" || b.kind == "boot" {
			b.pool, b.onHostLoss = "pool.local", spec.LossRestore
		}
	}
	if w.storage != nil {
		for _, v := range w.storage.volumes {
			if v.of.pool == "pool.local" {
				v.pool = "pool.local"
			}
		}
	}
}

// adaptReplicas gives the adopted guests their replica blocks. Then it removes those of the instances that have a disk
// outside the local directories, as the errors of a plan would advise.
func (w *workload) adaptReplicas(s *spec.Spec) {
	isRefused := func(pool spec.Address) bool {
		return slices.ContainsFunc(s.Pools, func(p spec.Pool) bool {
			return p.Address == pool && (p.Shared || p.Type != spec.PoolDir)
		})
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		hasRefused := func(v spec.Volume) bool {
			isIt := func(a spec.Attach) bool { return a.Volume == v.Address }
			return isRefused(v.Pool) && slices.ContainsFunc(in.Attach, isIt)
		}
		pool := in.Pool
		if in.Adopt != nil && isRefused(pool) { // Its disks stay there if it is adopted again without a pool.
			w.storage.stopReplicating(in.Adopt.UUID)
		}
		if in.Adopt != nil && w.adoptedReplica != nil && w.storage.mayReplicate(in.Adopt.UUID) {
			in.Replica, in.OnHostLoss, pool = cloneReplica(w.adoptedReplica), spec.LossRestore, cmp.Or(pool, "pool.vms")
		}
		if in.Replica != nil && (isRefused(pool) || slices.ContainsFunc(s.Volumes, hasRefused)) {
			in.Replica = nil
		}
	}
}

// mayReplicate reports whether a guest that was made by hand has only qcow2 files in local directories.
func (w *storage) mayReplicate(uuid string) bool {
	return slices.ContainsFunc(w.legacy, func(g *legacyGuest) bool { return g.uuid == uuid && g.allQcow2 && !g.leftLocal })
}

func (w *storage) stopReplicating(uuid string) {
	for _, g := range w.legacy {
		g.leftLocal = g.leftLocal || g.uuid == uuid
	}
}

func cloneReplica(r *spec.Replica) *spec.Replica {
	if r == nil {
		return nil
	}
	return new(*r)
}

// sparesReplicas reports whether this step has only the faults that aim at replicas. Under all the others, few rounds
// and hardly any moves get far. So three steps in four lack them while the members are spared.
func (s *simulation) sparesReplicas() bool {
	return s.replicas.Load() != nil && s.sparesMembers() && s.counts.Steps%4 > 0
}

// doReplicaChore sometimes does one of the things that operators do with replicas.
func (s *simulation) doReplicaChore() {
	live, cold := func() { s.moveOntoReplica(false) }, func() { s.moveOntoReplica(true) }
	chores := []func(){
		s.editReplica, s.editReplica, s.drainReplicated, s.fenceReplicated, live, live, live, live, live, cold, cold, cold,
		s.touchReplica,
	}
	if n := s.random.IntN(100); n < 12 || n < 50 && s.sparesMembers() || s.calm {
		pick(s, chores)()
	}
	s.askForFailover()
}

// editReplica adds, changes or removes the replica block of an instance block, or those of the adopted guests.
func (s *simulation) editReplica() {
	var wanted *spec.Replica
	if s.random.IntN(4) > 0 {
		wanted = &spec.Replica{Interval: pick(s, []time.Duration{time.Minute, time.Minute, 2 * time.Minute, 5 * time.Minute})}
		wanted.MaxAge = pick(s, []time.Duration{0, 0, wanted.Interval + time.Minute, 10 * time.Minute})
		wanted.CompareInterval = pick(s, []time.Duration{0, wanted.Interval, 20 * time.Minute})
		wanted.Quiesce = s.random.IntN(3) == 0
	}
	if b := pick(s, s.workload.blocks); s.random.IntN(6) == 0 {
		s.workload.adoptedReplica = wanted
		s.log("wanted: adopted guests with the replica %+v", wanted)
	} else {
		b.replica = wanted
		if b.group != "group.pair" && wanted != nil {
			b.pool, b.onHostLoss = "pool.local", pick(s, []spec.HostLoss{spec.LossRestore, spec.LossRestore, spec.LossWait})
		}
		s.log("wanted: %s in %s with the replica %+v, and %q if its host is lost", b.name, b.pool, wanted, b.onHostLoss)
	}
	s.publish(s.randomDuration(5*time.Second, 40*time.Second))
}

// pickReplicated returns a random idle instance that could move onto its replica, and that replica. Both may be nil.
func (s *simulation) pickReplicated() (*state.Instance, *state.Replica) {
	st := s.newestRecord()
	isUp := func(host spec.Address) bool {
		return st.HostMode(host) != spec.ModeFenced && s.world.HostTruth(host.Short()).Condition == sim.Up
	}
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		c, _ := st.UsableReplica(in)
		return c != nil && st.Desired.Index.Instances[in.Address] != nil && s.isIdle(in) && isUp(in.Host) &&
			isUp(c.Host) && st.HostMode(c.Host) != spec.ModeDrain && s.hasRoom(c.Host.Short(), in.Size)
	})
	if in == nil {
		return nil, nil
	}
	return in, st.ReplicaOf(in)
}

func (s *simulation) moveOntoReplica(cold bool) {
	in, r := s.pickReplicated()
	if in == nil {
		return
	}
	if !s.calm && s.random.IntN(2) == 0 {
		s.layRoundTrap(in.UUID, slices.Concat(roundPoints, layerPoints))
	}
	s.ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Host: r.Copy.Host, Cold: cold})
}

// drainReplicated drains the host of a replicated guest or of its replica for a few minutes.
func (s *simulation) drainReplicated() {
	in, r := s.pickReplicated()
	if in == nil {
		return
	}
	host := pick(s, []spec.Address{in.Host, in.Host, r.Copy.Host})
	for i, mode := range s.workload.modes {
		if hostName(i) == host.Short() && mode != spec.ModeDrain {
			s.log("wanted: %s", s.toggleDrainOf(i))
			s.schedule(s.randomDuration(time.Minute, 4*time.Minute), func() { s.workload.modes[i] = spec.ModeActive })
			s.apply(20*time.Second, plan.Options{AllowPartial: true})
		}
	}
}

// fenceReplicated lets the host of a replicated guest die, or cuts it off. Sometimes the spec calls it fenced.
func (s *simulation) fenceReplicated() {
	in, _ := s.pickReplicated()
	s.loseHostOf(in)
}

// loseHostOf is fenceReplicated for one guest, which may be nil.
func (s *simulation) loseHostOf(in *state.Instance) {
	switch lasts := s.randomDuration(2*time.Minute, 4*time.Minute); {
	case in == nil || s.workload.fenced != "":
	case s.calm || !s.workload.fencing.Enabled || s.random.IntN(3) == 0:
		if wanted := s.keepOff(in.Host.Short()); wanted != "" {
			s.log("wanted: %s", wanted)
			s.apply(20*time.Second, plan.Options{AllowPartial: true})
		}
	case time.Now().After(s.singledOut):
		s.endOutages(lasts)
		s.startOutage(in.Host.Short(), pick(s, []sim.Condition{sim.Cut, sim.Down, sim.Down}), lasts)
	}
}

// touchReplica gives a file of a replica another mtime, and sometimes lets its guest's host die before a round sees that.
func (s *simulation) touchReplica() {
	in, r := s.pickReplicated()
	if in == nil {
		return
	}
	file := pick(s, r.Copy.Files())
	s.log("touched %s on %s: %v", file.Path, file.Host, s.world.TouchFiles(file.Host.Short(), file.Path))
	if s.random.IntN(2) == 0 {
		s.loseHostOf(in)
	}
}

// askForFailover sometimes starts a guest that waits for its fenced host on its replica.
func (s *simulation) askForFailover() {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return st.ReplicaOf(in) != nil && st.HostMode(in.Host) == spec.ModeFenced && st.Busy(in.Address) == nil &&
			st.Desired.Index.Instances[in.Address] != nil
	})
	if in != nil && s.random.IntN(4) == 0 {
		s.ask(plan.Ask{Action: plan.AskRestore, Instance: in.Address, Replica: true})
	}
}

// ontoReplica returns the name under which a move or failover onto a replica is counted.
func ontoReplica(kind state.Kind) string {
	return fmt.Sprint(sequenceName(state.Migrate, kind), " onto a replica")
}

// checkedRound counts like a kind of operation.
const checkedRound = "round of a replica"

// replicaCoverage returns the names of what only the seeds with replicas do.
func replicaCoverage() []string {
	return []string{
		string(state.PlaceReplica), checkedRound,
		ontoReplica(state.Live), ontoReplica(state.Cold), ontoReplica(state.RestoreElsewhere),
	}
}
