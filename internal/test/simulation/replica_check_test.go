package simulation

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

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
	if s.count("automatic failover"); op.Doubt != "" {
		s.failf("I2: %s is started unasked on a replica with a flaw: %s", in.Address, op.Doubt)
	}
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
		for at := range replicaFiles(st) {
			if st.Time.After(r.files[at]) {
				r.files[at] = st.Time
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

// catchUpDeadline is how long the replicas of a healthy fleet may take to have a write. Failed rounds back off.
const catchUpDeadline = 20 * time.Minute

// checkReplicasCatchUp checks that each wanted replica gets another round, and that no layer stays on a guest.
func (s *simulation) checkReplicasCatchUp() {
	if s.replicas.Load() == nil || s.failed() {
		return
	}
	began := time.Now()
	for len(s.findLaggingReplicas(began)) > 0 && time.Since(began) < catchUpDeadline {
		time.Sleep(20 * time.Second)
		s.resolveWhere(s.lacksNeededLayer)
	}
	for _, why := range s.findLaggingReplicas(began) {
		s.stuckf("I6: after %s without faults, %s", catchUpDeadline, why)
	}
	for _, r := range s.newestRecord().Replicas.All() {
		if r.Copy != nil && !r.Copy.At.Before(began) {
			s.count(caughtUp)
		}
	}
}

// findLaggingReplicas describes the replicas that are older than some time or unwanted, and the layers on guests.
func (s *simulation) findLaggingReplicas(since time.Time) (all []string) {
	truth, st := s.world.Truth(), s.newestRecord()
	for _, in := range st.Instances.All() {
		r, want := st.ReplicaOf(in), st.Desired.Index.Instances[in.Address]
		// Without rounds, only the next operation finds out that the record names a layer which the guest doesn't use.
		d, _ := findDomain(truth, in.UUID)
		isLeft := func(l state.Layer) bool { return r != nil || slices.Contains(d.Disks, l.Top) }
		switch {
		case slices.ContainsFunc(in.Layers, isLeft):
			all = append(all, fmt.Sprintf("%s has the layers %+v", in.Address, in.Layers))
		case want == nil || want.Replica == nil || in.WhyNoReplica() != "":
			if r != nil && want != nil && want.Replica == nil {
				all = append(all, fmt.Sprintf("%s has a replica that nobody wants", in.Address))
			}
		case r == nil:
			all = append(all, fmt.Sprintf("%s has no replica", in.Address))
		case !r.Copy.Covers(in.ReplicatedDisks()) || r.Copy.Host != r.Host || r.Copy.At.Before(since):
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

// mayBeAnothers reports whether a file has a name that others may use, and was written after some time. A merge that
// outlasts its round does that, and nothing on the host tells it from the work of a person.
func (s *simulation) mayBeAnothers(d sim.DiskTruth, since time.Time) bool {
	if d.Host == "" || strings.HasPrefix(d.Name, "np-") {
		return false
	}
	infos, err := s.world.OpenDirect(d.Host).StatFiles(context.Background(), []string{d.Path})
	return err == nil && infos[d.Path].Modified > since.UnixNano()
}

// checkReplicaLeaks checks that the record still knows each file of a replica or layer that exists, unless it was
// created late or may be somebody else's by now, and that marks don't pile up.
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
		isExempt = isExempt || s.overlays[d.Path] != "" // novaplan deletes no backing file.
		at := d.Host + ":" + d.Path
		if last, was := r.files[at]; was && !named[at] && !known[d.Path] && !isExempt && !s.mayBeAnothers(d, last) {
			s.stuckf("I6: %s of a replica is left over", at)
		}
		if marks := strings.Fields(d.Marks); d.Writer != "" && hasPiledUp(marks) {
			s.stuckf("I6: %s on %s has the marks %v", d.Path, d.Host, marks)
		}
	}
}
