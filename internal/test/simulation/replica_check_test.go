package simulation

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// instant is what the disks of a guest hold together.
type instant map[diskID]sim.Data

// readReplica returns what a copy has of the guest's present disks: each layer's own blocks over its base.
func (s *simulation) readReplica(truth sim.Truth, in *state.Instance, c *state.ReplicaCopy) (instant, error) {
	held, host := instant{}, c.Host.Short()
	for _, of := range in.ReplicatedDisks() {
		d := c.DiskOf(of.Path)
		if d == nil {
			continue
		}
		data, err := s.world.ReadFile(host, d.Base)
		if err != nil {
			return nil, err
		}
		for _, at := range []string{d.Base, d.Layer} {
			i := slices.IndexFunc(truth.Disks, func(f sim.DiskTruth) bool {
				return f.Path == at && (f.Host == host || f.Host == "")
			})
			switch {
			case at == "":
			case i < 0 || truth.Disks[i].Incomplete:
				return nil, fmt.Errorf("%s on %s is missing or incomplete", at, host)
			case at == d.Layer:
				data = truth.Disks[i].Layer.Over(data)
			}
		}
		held[identifyRecorded(in.UUID, in.Disks, of.Index)] = data
	}
	return held, nil
}

// hadTogether reports whether the disks had that data at one instant, which is no earlier than since.
func (c *contents) hadTogether(held instant, since time.Time) bool {
	future := time.Now().Add(time.Second)
	periods := map[diskID][]version{}
	ends := []time.Time{future}
	for id, data := range held {
		disk := c.disks[id]
		if disk == nil {
			disk = &guestDisk{now: &branch{}, history: []version{{}}}
		}
		for n, v := range disk.history {
			if n == len(disk.history)-1 {
				v.until = future
			}
			if v.data == data {
				periods[id], ends = append(periods[id], v), append(ends, v.until)
			}
		}
	}
	return slices.ContainsFunc(ends, func(end time.Time) bool {
		for id := range held {
			if !slices.ContainsFunc(periods[id], func(v version) bool { return v.from.Before(end) && !v.until.Before(end) }) {
				return false
			}
		}
		return !end.Before(since)
	})
}

func (s *simulation) describeInstant(held instant) string {
	var all []string
	for id, data := range held {
		all = append(all, fmt.Sprintf("%s as its %s", s.describeData(data), id.name))
	}
	slices.Sort(all)
	return strings.Join(all, ", and ")
}

// checkReplicas checks that each recorded replica is all its guest's disks as they were at one instant, no earlier than
// the record says. The record must be the newest.
func (s *simulation) checkReplicas(truth sim.Truth, st state.State) {
	known := s.replicas.Load()
	for _, r := range st.Replicas.All() {
		in, ok := st.Instances.Get(string(r.Instance))
		if !ok || in.UUID != r.UUID {
			s.failf("I2: the record has a replica of %s, but not that instance", r.Instance)
			continue
		}
		if r.Copy == nil || !s.isJudgeable(truth, st, in, r.Copy) {
			continue
		}
		held, err := s.readReplica(truth, in, r.Copy)
		switch {
		case err != nil:
			s.failf("I2: the replica of %s is broken: %v", in.Address, err)
		case !s.content.hadTogether(held, r.Copy.At):
			s.failf("I2: the replica of %s is said to be of %s, and has %s", in.Address, r.Copy.At.Sub(s.began),
				s.describeInstant(held))
		case !known.judged[r.UUID].Equal(r.Copy.At):
			known.judged[r.UUID] = r.Copy.At
			s.coverage[checkedRound]++
		}
	}
}

// isJudgeable reports whether a copy must be a replica now. Its files may instead be becoming the guest's disks, or
// have been left behind by the outsider who shared their folder. And the new disks that an operation gives a guest are
// known only once it runs or is idle.
func (s *simulation) isJudgeable(truth sim.Truth, st state.State, in *state.Instance, c *state.ReplicaCopy) bool {
	op := st.Busy(in.Address)
	if op != nil && op.OntoReplica && slices.ContainsFunc(truth.Domains, func(d sim.DomainTruth) bool {
		return d.UUID == in.UUID && d.Host == c.Host.Short() && d.Power != hypervisor.PowerIncoming
	}) {
		return false
	}
	if w := s.workload.storage; w != nil && w.vmsShared &&
		slices.ContainsFunc(c.Disks, func(d state.ReplicaDisk) bool { return path.Dir(d.Base) == legacyFolder }) {
		return false
	}
	return op == nil || truth.Runs[in.UUID] != nil || !slices.ContainsFunc(s.openPermits(in.UUID), func(p *permit) bool {
		return p.op.Phase == state.Done && p.op.Action.ExchangesDisks()
	})
}

// failover is the replica that an operation began with.
type failover struct {
	held instant
	err  error
}

// noteFailover reads the replica of a failover that is about to start, or has just started.
func (s *simulation) noteFailover(st state.State, id string) {
	r := s.replicas.Load()
	op, ok := st.Operations.Get(id)
	if r == nil || !ok || !op.IsFailover() || len(op.Steps) > 0 {
		return
	}
	if in, ok := st.Instances.Get(string(op.Instance)); ok && st.ReplicaOf(in) != nil && st.ReplicaOf(in).Copy != nil {
		f := &failover{}
		f.held, f.err = s.readReplica(s.world.Truth(), in, st.ReplicaOf(in).Copy)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failovers[id] = f
	}
}

// promiseOfFailover is promise for a failover: exactly what the replica held at its start, if that is one instant which
// is as new as the operation says.
func (s *simulation) promiseOfFailover(p *permit, id diskID) func(sim.Data) bool {
	r := s.replicas.Load()
	r.mu.Lock()
	f := r.failovers[p.op.ID]
	r.mu.Unlock()
	if id.name == string(hypervisor.DiskRescue) {
		return nil
	}
	return func(data sim.Data) bool {
		if f == nil || f.err != nil {
			return false
		}
		held, has := f.held[id]
		return has && data == held && s.content.hadTogether(f.held, p.op.DataAt)
	}
}

// noteHeardWrite notes that a guest writes, if a settled leader has been able to hear its host for a while.
func (s *simulation) noteHeardWrite(d sim.DomainTruth) {
	r, m := s.replicas.Load(), s.leader()
	if r == nil || m == nil {
		return
	}
	w := m.witness.Load()
	w.mu.Lock()
	isHeard := time.Since(w.hosts[d.Host].heard) <= time.Second
	w.mu.Unlock()
	if isHeard && s.world.HostTruth(d.Host).SpeakerFor(m.id) == hypervisor.SpeakerLibvirt {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.heard[d.UUID] = time.Now()
	}
}

// judgeFailover checks that a failover that nobody asked for obeys max_age, and passes over no newer backup.
func (s *simulation) judgeFailover(st state.State, op *state.Operation, in *state.Instance, want *spec.Instance) {
	at := st.ReplicaOf(in).Copy.At
	s.count("automatic failover")
	s.judgeAge(in, want, at)
	if b := newestWholeBackup(st, op, in); b != nil && b.At.After(at) {
		s.failf("I2: %s is started on its replica of %s, but backup %s is newer", in.Address, at.Sub(s.began), b.ID)
	}
}

// judgeAge checks that the data of some instant, on which a guest is started unasked, is within its max_age.
func (s *simulation) judgeAge(in *state.Instance, want *spec.Instance, at time.Time) {
	if want.Replica == nil || want.Replica.MaxAge == 0 {
		return
	}
	r := s.replicas.Load()
	r.mu.Lock()
	lacks := r.heard[in.UUID].Sub(at)
	r.mu.Unlock()
	if s.count("max_age compared"); lacks > want.Replica.MaxAge+noticeTime {
		s.failf("I2: %s has max_age = %s, and is started on data that lacks %s", in.Address, want.Replica.MaxAge, lacks)
	}
}

// noteReplicaFiles remembers the files that the record names for replicas and layers.
func (s *simulation) noteReplicaFiles(st state.State) {
	if r := s.replicas.Load(); r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.Copy(r.files, replicaFiles(st))
		for _, in := range st.Instances.All() {
			for _, l := range in.Layers {
				r.covered[in.Host.Short()+":"+l.Base] = true
			}
		}
	}
}

// replicaFiles returns "host:path" of the files of all replicas and layers.
func replicaFiles(st state.State) map[string]bool {
	files := map[string]bool{}
	for _, r := range st.Replicas.All() {
		for _, f := range r.Files() {
			files[f.Host.Short()+":"+f.Path] = true
		}
	}
	for _, in := range st.Instances.All() {
		for _, l := range in.Layers {
			files[in.Host.Short()+":"+l.Top] = true
		}
	}
	return files
}

// rereadReplicaClones accepts what merges write underneath the clones of a guest's disk. A disk that becomes a replica
// goes on getting its guest's writes, and so does one whose layer is merged back.
func (s *simulation) rereadReplicaClones() {
	r := s.replicas.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range s.clones {
		at := c.host + ":" + c.plain
		if data, err := s.world.ReadDisk(c.host, c.uuid, 0); err == nil && (r.files[at] || r.covered[at]) {
			c.data = data
		}
	}
}

// catchUpDeadline is how long the replicas of a healthy fleet may take to have a write. Failed rounds back off.
const catchUpDeadline = 20 * time.Minute

// checkReplicasCatchUp checks, without the past of the disks, that each wanted replica comes to hold what its guest
// sees now, and that no layer stays on a guest.
func (s *simulation) checkReplicasCatchUp() {
	if s.replicas.Load() == nil || s.failed() {
		return
	}
	began := time.Now()
	for len(s.findLaggingReplicas(began)) > 0 && time.Since(began) < catchUpDeadline {
		time.Sleep(20 * time.Second)
	}
	for _, why := range s.findLaggingReplicas(began) {
		s.stuckf("I6: after %s without faults, %s", catchUpDeadline, why)
	}
	truth, st := s.liveTruth(), s.newestRecord()
	for _, in := range st.Instances.All() {
		r := st.ReplicaOf(in)
		d, defined := findDomain(truth, in.UUID)
		if r == nil || !defined || d.Host != in.Host.Short() || !r.Copy.Covers(in) || r.Copy.At.Before(began) {
			continue
		}
		held, err := s.readReplica(truth, in, r.Copy)
		for n, id := range identify(in.UUID, d.Sees) {
			if data, has := held[id]; err != nil || has && data != d.Sees[n].Data {
				s.failf("I2: the replica of %s has %v as its %s, and the guest %v: %v", in.Address, data, id.name,
					d.Sees[n].Data, err)
			}
		}
		s.count(caughtUp)
	}
}

// findLaggingReplicas describes the replicas that are older than some time or unwanted, and the layers on guests.
func (s *simulation) findLaggingReplicas(since time.Time) (all []string) {
	st := s.newestRecord()
	for _, in := range st.Instances.All() {
		r, want := st.ReplicaOf(in), st.Desired.Index.Instances[in.Address]
		// A restored archive can name layers that are long gone. Without rounds, the next operation finds that out.
		isLeft := func(l state.Layer) bool {
			isFile := func(d sim.DiskTruth) bool { return path.Base(d.Path) == path.Base(l.Top) }
			return r != nil || s.counts.Restores == 0 || slices.ContainsFunc(s.world.Truth().Disks, isFile)
		}
		switch {
		case slices.ContainsFunc(in.Layers, isLeft):
			all = append(all, fmt.Sprintf("%s has the layers %+v", in.Address, in.Layers))
		case want == nil || want.Replica == nil || in.WhyNoReplica() != "":
			if r != nil && want != nil && want.Replica == nil {
				all = append(all, fmt.Sprintf("%s has a replica that nobody wants", in.Address))
			}
		case r == nil:
			all = append(all, fmt.Sprintf("%s has no replica", in.Address))
		case !r.Copy.Covers(in) || r.Copy.Host != r.Host || r.Copy.At.Before(since):
			all = append(all, fmt.Sprintf("the replica of %s on %s is %+v", in.Address, r.Host, r.Copy))
		}
	}
	return all
}

// isThawedByRound reports whether a frozen guest has a replica, and is thawed as soon as a round would do that.
func (s *simulation) isThawedByRound(d sim.DomainTruth) bool {
	if _, isReplicated := s.newestRecord().Replicas.Get(d.UUID); !isReplicated {
		return false
	}
	time.Sleep(3 * time.Second)
	now, _ := findDomain(s.world.Truth(), d.UUID)
	return !now.Quiesced
}

// mostMarks is how many marks of one series a disk may have: two, and one from a late call. Rounds are a series,
// and so are the backups of each guest or volume. A volume keeps those of the guests that it has outlived.
const mostMarks = 3

// markSuffix is what tells the marks of a series apart.
var markSuffix = regexp.MustCompile(`(-\d{8}T\d{6}Z)?-[a-z0-9]+$`)

// hasPiledUp reports whether there are too many marks of one series.
func hasPiledUp(marks []string) bool {
	counts := map[string]int{}
	return slices.ContainsFunc(marks, func(mark string) bool {
		series := markSuffix.ReplaceAllString(mark, "")
		counts[series]++
		return counts[series] > mostMarks
	})
}

// checkReplicaLeaks checks that the record still knows each file of a replica or layer that exists, unless it was
// created late, and that marks don't pile up.
func (s *simulation) checkReplicaLeaks() {
	r := s.replicas.Load()
	if r == nil || s.failed() {
		return
	}
	truth, st := s.world.Truth(), s.newestRecord()
	known, named := recordedFiles(st), replicaFiles(st)
	for _, d := range truth.Domains { // Some were given back.
		for _, at := range d.Disks {
			known[at] = known[at] || d.Stamp == nil
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range truth.Disks {
		_, isExempt := s.unrecorded.Load(d.Path)
		isExempt = isExempt || s.content.overlays[d.Path] != "" // novaplan deletes no backing file.
		if at := d.Host + ":" + d.Path; r.files[at] && !named[at] && !known[d.Path] && !isExempt {
			s.stuckf("I6: %s of a replica is left over", at)
		}
		if marks := strings.Fields(d.Marks); d.Writer != "" && hasPiledUp(marks) {
			s.stuckf("I6: %s on %s has the marks %v", d.Path, d.Host, marks)
		}
	}
}

// writeUnchecked lets the running guests write once more, when the past of their disks is no longer followed.
func (s *simulation) writeUnchecked() {
	for _, d := range s.liveTruth().Domains {
		for n := range d.Sees {
			if d.Stamp != nil {
				s.content.last++
				_, _ = s.world.WriteDisk(d.Host, d.UUID, n, s.content.last) // It may be off.
			}
		}
	}
}

func TestReplicaMustBeOneInstant(t *testing.T) {
	at := func(minute time.Duration) time.Time { return time.Time{}.Add(minute * time.Minute) }
	data := func(value uint32) sim.Data { return sim.Data{}.With(value) }
	root, volume := diskID{"a", "root"}, diskID{"v", "volume"}
	c := newContents()
	for id, first := range map[diskID]uint32{root: 1, volume: 11} {
		c.disks[id] = &guestDisk{now: &branch{data: data(first + 2)}, history: []version{
			{data(first), at(1), at(2)}, {data(first + 1), at(2), at(4)}, {data(first + 2), at(4), at(5)},
		}}
	}
	for name, want := range map[string]struct {
		root, volume uint32
		since        time.Time
		passes       bool
	}{
		"one instant":               {2, 12, at(3), true},
		"newer than it says":        {2, 12, at(1), true},
		"the present":               {3, 13, at(9), true},
		"older than it says":        {1, 11, at(3), false},
		"two instants in a row":     {2, 13, at(3), false},
		"data that no disk has had": {2, 7, at(3), false},
	} {
		if c.hadTogether(instant{root: data(want.root), volume: data(want.volume)}, want.since) != want.passes {
			t.Errorf("%s: want %t", name, want.passes)
		}
	}
}
