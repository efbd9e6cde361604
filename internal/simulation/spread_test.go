package simulation

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// couple is two guests on a host, by UUID, the smaller one first.
type couple struct{ host, a, b string }

func coupleOf(a, b sim.DomainTruth) couple {
	return couple{a.Host, min(a.UUID, b.UUID), max(a.UUID, b.UUID)}
}

// checkSpread: the anti-affinity group is spread (I5). One that left the spec is no member any more, and another may
// come to where it still is. When it is wanted again before it was terminated, both are on one host by nobody's plan:
// the next one moves one of them.
func (s *simulation) checkSpread(truth sim.Truth, st state.State) {
	if st.Desired == nil {
		return
	}
	member := map[string]bool{} // false: it is on its way out, or of no such group
	for _, in := range st.Instances.All() {
		g := st.Desired.Group(in.Address)
		member[in.UUID] = g != nil && g.Policy == spec.AntiAffinity
	}
	there := map[string][]sim.DomainTruth{}
	beside := map[couple]bool{}
	for _, d := range truth.Domains {
		if _, recorded := member[d.UUID]; !recorded || d.Power != hypervisor.PowerRunning || !s.planned(st, d) {
			continue
		}
		for _, other := range there[d.Host] {
			c := coupleOf(d, other)
			switch {
			case !member[d.UUID] || !member[other.UUID] || s.ledger.beside[c]:
				beside[c] = true
			default:
				s.broken("I5: %s and %s are both on %s", other.Name, d.Name, d.Host)
			}
		}
		there[d.Host] = append(there[d.Host], d)
	}
	s.ledger.beside = beside
}

// TestSpreadIsChecked: two that were members when they came together are found, two that weren't are not, until they
// were apart.
func TestSpreadIsChecked(t *testing.T) {
	wants := func(n int) *state.Desired {
		w := newWishes()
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
	s := &simulation{ledger: newLedger()}
	for _, look := range []struct {
		wanted int
		b      string // its host; that of a is kvm1
		broken bool
	}{{2, "kvm2", false}, {1, "kvm1", false}, {2, "kvm1", false}, {2, "kvm2", false}, {2, "kvm1", true}} {
		st.Desired = wants(look.wanted)
		s.checkSpread(sim.Truth{Domains: []sim.DomainTruth{guest("a", "kvm1"), guest("b", look.b)}}, st)
		if s.failed() != look.broken {
			t.Fatalf("%d wanted, on kvm1 and %s: %v", look.wanted, look.b, s.failures)
		}
	}
}
