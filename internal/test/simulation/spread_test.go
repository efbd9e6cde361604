package simulation

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// guestPair is two guests on a host, by UUID, the smaller one first.
type guestPair struct{ host, a, b string }

func newGuestPair(a, b sim.DomainTruth) guestPair {
	return guestPair{a.Host, min(a.UUID, b.UUID), max(a.UUID, b.UUID)}
}

// checkSpread checks that members of the anti-affinity group are on different hosts (I5). There is one exception. An
// instance removed from the spec leaves the group, so another may be placed on its host. If it is added back before it
// is terminated, the two share the host until the next plan moves one.
func (s *simulation) checkSpread(truth sim.Truth, st state.State) {
	if st.Desired == nil {
		return
	}
	member := map[string]bool{} // false if being terminated or not in an anti-affinity group
	for _, in := range st.Instances.All() {
		g := st.Desired.Group(in.Address)
		member[in.UUID] = g != nil && g.Policy == spec.AntiAffinity
	}
	there := map[string][]sim.DomainTruth{}
	colocated := map[guestPair]bool{}
	for _, d := range truth.Domains {
		if _, recorded := member[d.UUID]; !recorded || d.Power != hypervisor.PowerRunning || !s.isPlanned(st, d) {
			continue
		}
		for _, other := range there[d.Host] {
			c := newGuestPair(d, other)
			switch {
			case !member[d.UUID] || !member[other.UUID] || s.ledger.colocated[c]:
				colocated[c] = true
			default:
				s.failf("I5: %s and %s are both on %s", other.Name, d.Name, d.Host)
			}
		}
		there[d.Host] = append(there[d.Host], d)
	}
	s.ledger.colocated = colocated
}

// TestSpreadIsChecked checks that two guests on one host are reported only if both were in the group when they last
// came together.
func TestSpreadIsChecked(t *testing.T) {
	wants := func(n int) *state.Desired {
		w := newWorkload()
		w.blocks[0].count = n
		return state.NewDesired(w.spec())
	}
	guest := func(uuid, host string) sim.DomainTruth {
		return sim.DomainTruth{
			Host: host, Domain: hypervisor.Domain{UUID: uuid, Name: uuid, Power: hypervisor.PowerRunning},
		}
	}
	var st state.State
	for uuid, address := range map[string]spec.Address{"a": "instance.web[0]", "b": "instance.web[1]"} {
		st.Instances = st.Instances.With(string(address), &state.Instance{UUID: uuid, Address: address})
	}
	s := &simulation{ledger: newLedger(), history: newHistory(time.Now())}
	for _, step := range []struct {
		wanted int
		b      string // host of guest b; guest a is on kvm1
		broken bool
	}{{2, "kvm2", false}, {1, "kvm1", false}, {2, "kvm1", false}, {2, "kvm2", false}, {2, "kvm1", true}} {
		st.Desired = wants(step.wanted)
		s.checkSpread(sim.Truth{Domains: []sim.DomainTruth{guest("a", "kvm1"), guest("b", step.b)}}, st)
		if s.failed() != step.broken {
			t.Fatalf("%d wanted, on kvm1 and %s: %v", step.wanted, step.b, s.findings)
		}
	}
}
