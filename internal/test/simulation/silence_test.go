package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// lookDeadline is how long the leaders together may be silent about a guest that isn't as the applied spec says.
const lookDeadline = 5 * time.Minute

// silence holds for how long they have been silent about each such guest. Only the time between two checks under the
// same leader counts, but a new leader inherits the sum.
type silence struct {
	leader  *reconcile.Controller
	checked time.Time
	lasted  map[spec.Address]time.Duration
}

// checkSilence checks I10 for each guest by itself, with the list that notifications and the page go by.
func (s *simulation) checkSilence(truth sim.Truth, st state.State) {
	m := s.leader()
	if m == nil {
		return
	}
	c, _ := m.controller()
	if c == nil {
		return
	}
	was := s.silence
	s.silence = silence{c, time.Now(), map[spec.Address]time.Duration{}}
	isTimed := was.leader == c
	if !s.healed {
		s.counts.Looks++
		if isTimed && st.Roll == nil {
			s.counts.Timed++
		}
	}
	status, _ := c.DriftStatus()
	in := attention.Input{
		State: st, Now: time.Now(), Seen: c.LastObservation(), Drift: &status, Gaps: status.Gaps, HasPlan: status.HasPlan,
	}
	s.checkExcerpt(in)
	unshown := s.findUnshown(truth, in)
	for _, a := range slices.Sorted(maps.Keys(unshown)) {
		lasted, wasSilent := was.lasted[a]
		if wasSilent && isTimed {
			lasted += time.Since(was.checked)
		}
		s.silence.lasted[a] = lasted
		if lasted >= lookDeadline {
			for op := range st.Open() {
				s.log("%s (%s of %s) is %s, after %v; its limit: %v",
					op.ID, op.Action, op.Subject(), op.Phase, op.After, st.OverLimit(op))
			}
			s.failf("I10: %s %s, and for %s nothing has needed attention or been under way", a, unshown[a], lookDeadline)
		}
	}
}

// checkStatus checks I10 with the list of novaplan status, which looks first and so gets no time.
func (s *simulation) checkStatus() {
	_, c := s.pickController()
	if c == nil {
		return
	}
	before := s.findMismatches(s.liveTruth(), c.State())
	in := attention.Input{IsFresh: true, HasPlan: true}
	seen, err := c.Observe(context.Background(), nil)
	if err == nil {
		in.State, in.Now, in.Seen = c.State(), time.Now(), seen
		in.Gaps, err = c.FindGaps(context.Background(), in.State, seen)
	}
	if err != nil || in.State.OpenOperations() > 0 {
		return
	}
	unshown := s.findUnshown(s.liveTruth(), in)
	for _, a := range slices.Sorted(maps.Keys(unshown)) {
		if before[a] == unshown[a] {
			s.failf("I10: %s %s, and status doesn't say so", a, unshown[a])
		}
	}
}

// showingKinds tell that their subject isn't as the spec says. Others, such as a late backup, would hide a silence.
var showingKinds = []attention.Kind{
	attention.Unreached, attention.Drift, attention.GuestDown, attention.Frozen, attention.DiskLost,
	attention.NotReady, attention.RolloutHalted, attention.HostSilent, attention.Fencing, attention.Evacuation,
	attention.StorageMissing, attention.CutOff, attention.StopBroken,
}

// findUnshown returns the mismatches that nothing works on, and that no item shows: none about the guest, its host or
// the volume that it lacks.
func (s *simulation) findUnshown(truth sim.Truth, in attention.Input) map[spec.Address]string {
	st := in.State
	if st.Desired == nil || st.Roll != nil {
		return nil
	}
	kinds, halted := map[spec.Address][]attention.Kind{}, map[spec.Address]bool{}
	for _, item := range attention.Find(in).Items {
		if slices.Contains(showingKinds, item.Kind) {
			kinds[spec.Address(item.Subject)] = append(kinds[spec.Address(item.Subject)], item.Kind)
		}
		want := st.Desired.Index.Instances[spec.Address(item.Subject)]
		if want != nil && item.Kind == attention.RolloutHalted {
			halted[st.UpdateScope(want)] = true
		}
	}
	mismatches := s.findMismatches(truth, st)
	maps.DeleteFunc(mismatches, func(a spec.Address, how string) bool {
		shown := slices.Concat(kinds[a], kinds["fleet"])
		if volume, ok := strings.CutPrefix(how, "lacks "); ok {
			shown = append(shown, kinds[spec.Address(volume)]...)
		}
		if have, ok := st.Instances.Get(string(a)); ok {
			shown = append(shown, kinds[have.Host]...)
		}
		if want := st.Desired.Index.Instances[a]; want != nil && halted[st.UpdateScope(want)] {
			shown = append(shown, attention.RolloutHalted) // The item names the guest that failed, and the whole rollout.
		}
		if slices.Equal(slices.Compact(shown), []attention.Kind{attention.Unreached}) {
			s.counts.Unreached++
		}
		object, isOwnedByAPI := st.Objects.Get(string(a))
		return len(shown) > 0 || st.Busy(a) != nil || isNextInLine(st, a) || isOwnedByAPI && object.Change != nil
	})
	return mismatches
}

// isNextInLine reports whether an approved operation of a guest comes after one that is being carried out, or shares
// its guest, or the limit of a host or a block, with one. One that is pending for no such reason doesn't count as under
// way.
func isNextInLine(st state.State, a spec.Address) bool {
	var waits func(id string) bool
	waits = func(id string) bool {
		op, ok := st.Operations.Get(id)
		if !ok || op.Phase.Final() {
			return false
		}
		guest := op.Instance
		if op.Volume != nil && guest == "" { // It gets the guest that has its volume when it starts.
			if v, ok := st.Volumes.Get(string(op.Volume.Address)); ok {
				guest = v.Instance
			}
		}
		for other := range st.Open() {
			if other.Phase != state.Pending && (other == op || sharesLimit(op, other) || guest != "" && other.Instance == guest) {
				return true
			}
		}
		return slices.ContainsFunc(op.After, waits)
	}
	for _, op := range st.Operations.All() {
		if op.Instance == a && op.Phase == state.Pending && waits(op.ID) {
			return true
		}
	}
	return false
}

func sharesLimit(a, b *state.Operation) bool {
	return a.Block != "" && a.Block == b.Block ||
		a.Action == state.Migrate && b.Action == state.Migrate && (a.From == b.From || a.To == b.To)
}

// findMismatches compares the true state of the hosts with the applied spec, without the planner's help.
func (s *simulation) findMismatches(truth sim.Truth, st state.State) map[spec.Address]string {
	all := map[spec.Address]string{}
	if st.Desired == nil {
		return all
	}
	for i := range st.Desired.Spec.Instances {
		want := &st.Desired.Spec.Instances[i]
		if how := describeMismatch(truth, st, want); how != "" {
			all[want.Address] = how
		}
	}
	for _, in := range st.Instances.All() {
		if _, defined := findDomain(truth, in.UUID); defined && st.Desired.Index.Instances[in.Address] == nil {
			all[in.Address] = "has left the spec"
		}
	}
	return all
}

var powerOfState = map[spec.Power]hypervisor.Power{
	"": hypervisor.PowerRunning, spec.Running: hypervisor.PowerRunning, spec.Rescued: hypervisor.PowerRunning,
	spec.Stopped: hypervisor.PowerOff, spec.Paused: hypervisor.PowerPaused, spec.Suspended: hypervisor.PowerSaved,
}

// describeMismatch says how a guest differs from its block, or returns "".
func describeMismatch(truth sim.Truth, st state.State, want *spec.Instance) string {
	have, isPlaced := st.Instances.Get(string(want.Address))
	if !isPlaced {
		if want.State == spec.Shelved {
			return ""
		}
		return "is on no host"
	}
	at := slices.IndexFunc(truth.Domains, func(d sim.DomainTruth) bool {
		return d.UUID == have.UUID && d.Host == have.Host.Short()
	})
	if at < 0 {
		return "has no domain on " + have.Host.Short()
	}
	d, flavor := truth.Domains[at], st.Desired.Index.Flavors[want.Flavor]
	keepsMemory := have.RecordedStop != nil && d.Power == hypervisor.PowerSaved // Such a stop only keeps it from resuming.
	switch {
	case d.Power != powerOfState[have.WantedPower(want)] && !keepsMemory:
		return fmt.Sprintf("is %s and should be %s", d.Power, have.WantedPower(want))
	case st.HostMode(have.Host) == spec.ModeDrain:
		return "is on the draining " + d.Host
	case flavor != nil && have.Found == nil && d.Definition.MemoryMiB != int64(flavor.RAM):
		return fmt.Sprintf("has %d MiB and should have %d", d.Definition.MemoryMiB, flavor.RAM)
	}
	for _, attach := range want.Attach {
		v, isMade := st.Volumes.Get(string(attach.Volume))
		if !isMade || !slices.ContainsFunc(d.Definition.Disks, func(x hypervisor.Disk) bool { return x.Path == v.Path }) {
			return "lacks " + string(attach.Volume)
		}
	}
	return ""
}

// leaveAlone lets the controller look at what the faults have left. Then it asks for a drain that can't be done, and
// cancels one that can. Nobody follows any advice meanwhile.
func (s *simulation) leaveAlone() {
	wait := func() {
		for range lookDeadline/time.Minute + 2 {
			time.Sleep(time.Minute)
			s.check()
		}
		s.checkStatus()
	}
	s.awaitLeader()
	wait()
	w := s.workload
	for i := range w.modes {
		w.modes[i] = spec.ModeDrain
	}
	w.modes[s.random.IntN(hostCount)] = spec.ModeActive
	s.log("wanted: all hosts but one are drained")
	s.cancelAfter(func() { s.publish(2 * time.Second) })()
	wait()
}

func TestOnlyWorkBehindRunningWorkIsUnderWay(t *testing.T) {
	for first, want := range map[state.Phase]bool{state.Running: true, state.Pending: false, state.Done: false} {
		var st state.State
		for _, op := range []*state.Operation{
			{ID: "1-1", Instance: "instance.b", Phase: first, Action: state.Migrate, From: "host.a", To: "host.b"},
			{ID: "2-1", Instance: "instance.d", Phase: state.Pending, Action: state.Migrate, From: "host.c", To: "host.d"},
			{ID: "2-2", Instance: "instance.e", Phase: state.Pending, Action: state.Migrate, From: "host.a", To: "host.e"},
			{ID: "1-2", Instance: "instance.c", Phase: state.Pending, After: []string{"1-1"}},
			{ID: "1-3", Instance: "instance.a", Phase: state.Pending, After: []string{"1-2"}},
		} {
			st.Operations = st.Operations.With(op.ID, op)
		}
		got := isNextInLine(st, "instance.a")
		if got != want || isNextInLine(st, "instance.e") != want || isNextInLine(st, "instance.d") {
			t.Errorf("behind an operation that is %s, it is next in line: %t", first, got)
		}
	}
}
