package simulation

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// tripwire is a fault that waits for a call. The next host to execute the call goes silent for a while right
// afterwards, which is the hardest case to distinguish from a host that never executed it.
type tripwire struct {
	method    string
	condition sim.Condition
	silence   time.Duration
}

// armTripwire arms a random tripwire. Most silences last longer than any call's timeout.
func (s *simulation) armTripwire() {
	methods := []string{
		"StartDomain", "StartDomain", "StartDomain", "DefineDomain", "UndefineDomain", "DestroyDomain", "Migrate",
	}
	f := &tripwire{
		method:    methods[s.random.IntN(len(methods))],
		condition: []sim.Condition{sim.Cut, sim.Hung}[s.random.IntN(2)],
		silence:   s.randomDuration(30*time.Second, maxLateDelay),
	}
	s.log("whoever does the next %s will be %s for %s", f.method, f.condition, f.silence)
	s.mu.Lock()
	s.tripwires = append(s.tripwires, f)
	s.mu.Unlock()
	s.schedule(4*time.Minute, func() { s.disarmTripwire(f) })
}

func (s *simulation) disarmTripwire(f *tripwire) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tripwires = slices.DeleteFunc(s.tripwires, func(other *tripwire) bool { return other == f })
}

// silenceIfTripped silences a host that has just executed a method with a tripwire, and reports whether it did so.
func (s *simulation) silenceIfTripped(host, method string) bool {
	f := s.triggerTripwire(host, method)
	if f != nil {
		s.log("%s did %s and is %s", host, method, f.condition)
	}
	return f != nil
}

// triggerTripwire removes the tripwire for a method, if there is one, and silences the host. Both happen under one
// lock, so that a healed host stays healed.
func (s *simulation) triggerTripwire(host, method string) *tripwire {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.tripwires, func(f *tripwire) bool { return f.method == method })
	if i < 0 {
		return nil
	}
	f := s.tripwires[i]
	s.tripwires = slices.Delete(s.tripwires, i, i+1)
	s.silenced++
	s.startOutageLocked(host, f.condition, f.silence)
	return f
}
