package planner

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// Withheld returns the blocks that need manual approval, so that the rest of a plan can go ahead with them in
// Options.Exclude. These are the blocks that lose, interrupt, weaken or overcommit something, and those tied to them.
// base is the applied spec, and proposed is the one that p was computed for.
//
// It returns nil if the whole plan must wait: it exceeds the cap, the policy approves nothing automatically, or an
// error blocks it.
func Withheld(p *plan.Plan, policy Policy, base, proposed *spec.Spec) []spec.Address {
	if policy.Auto == AutoNone || base == nil || proposed == nil {
		return nil
	}
	if !judgeBesidesMemory(p, Policy{Auto: AutoAll, Cap: policy.Cap}).Auto {
		return nil
	}
	p = withDeferred(p)
	var held []spec.Address
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Overcommits || policy.Auto != AutoAll && needsApproval(ch) {
			held = append(held, ch.Address)
		}
	}
	if policy.Auto != AutoAll {
		held = append(held, p.Discard...)
	}
	if len(held) == 0 {
		return nil
	}
	t := ties{}
	changed := changedBlocks(base, proposed)
	for _, s := range []*spec.Spec{base, proposed} {
		t.addSpec(s, changed)
	}
	t.addHandovers(p)
	return t.reachableFrom(held)
}

// needsApproval reports whether AutoSafe requires manual approval of a change; see describeUnsafe.
func needsApproval(ch *plan.Change) bool {
	return harmOf(ch) != "" || ch.Action == plan.ActDeleteVolume || ch.Action == plan.ActDetach || len(ch.Weakens) > 0 ||
		ch.Reason.Code == plan.ReasonSuccessor && ch.Action != plan.ActContinue || isRefill(*ch)
}

// isRefill reports whether a change fills a volume from its source in place of an earlier one.
func isRefill(ch plan.Change) bool { return ch.Action == plan.ActCreateVolume && ch.Anew }

// ties is an undirected graph of the blocks that must be approved together. Instance blocks are tied through what they
// share: a group, volume, IP address or name, or an edited flavor or image. Nodes that are not block addresses begin
// with a space.
type ties map[spec.Address]map[spec.Address]bool

func (t ties) tie(a, b spec.Address) {
	for _, pair := range [][2]spec.Address{{a, b}, {b, a}} {
		if t[pair[0]] == nil {
			t[pair[0]] = map[spec.Address]bool{}
		}
		t[pair[0]][pair[1]] = true
	}
}

func (t ties) addSpec(s *spec.Spec, changed map[spec.Address]bool) {
	for i := range s.Instances {
		in := &s.Instances[i]
		block := in.Address.Block()
		for _, a := range refs.Of(in) {
			if a != "" && (changed[a] || a.Kind() == "server_group" || a.Kind() == "volume") && a.Kind() != "host" &&
				a.Kind() != "zone" {
				t.tie(block, a)
			}
		}
		for _, list := range [][]spec.Address{in.SameHost, in.DifferentHost} {
			for _, a := range list {
				t.tie(block, a.Block())
			}
		}
		t.tie(block, " name "+spec.Address(in.Name))
		for _, n := range in.NICs {
			for _, ip := range n.FixedIPs() {
				t.tie(block, " ip "+n.Network+" "+spec.Address(ip))
			}
			if n.MAC != "" {
				t.tie(block, " mac "+spec.Address(n.MAC))
			}
		}
	}
	for _, d := range s.Dependencies() {
		for _, a := range d.On {
			t.tie(d.By[0].Address.Block(), a.Block())
		}
		for _, in := range d.By {
			t.tie(in.Address.Block(), d.On[0].Block())
		}
	}
	for i := range s.Snapshots {
		if b := &s.Snapshots[i]; changed[b.Address] {
			t.tie(b.Address, b.Of().Block())
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; changed[v.Address] && changed[v.CopyOf()] {
			t.tie(v.Address.Block(), v.CopyOf().Block())
		}
	}
	for _, m := range s.Moved {
		t.tie(m.From.Block(), m.To.Block())
	}
}

// addHandovers ties the instances that pass an address on. No spec names one that was assigned automatically.
func (t ties) addHandovers(p *plan.Plan) {
	rewired := map[string]spec.Address{} // by operation
	for i := range p.Operations {
		op := &p.Operations[i]
		for _, id := range op.After {
			if giver := rewired[id]; giver != "" && (op.Action == state.Rewire || op.Action == state.Create) {
				t.tie(giver.Block(), op.Instance.Block())
			}
		}
		if op.Action == state.Rewire {
			rewired[op.ID] = op.Instance
		}
	}
}

// reachableFrom lists the given blocks and all that are tied to them, directly or not.
func (t ties) reachableFrom(from []spec.Address) []spec.Address {
	found := map[spec.Address]bool{}
	var next []spec.Address
	visit := func(a spec.Address) {
		if !found[a] {
			found[a] = true
			next = append(next, a)
		}
	}
	for _, a := range from {
		visit(a.Block())
	}
	for len(next) > 0 {
		a := next[len(next)-1]
		next = next[:len(next)-1]
		for b := range t[a] {
			visit(b)
		}
	}
	maps.DeleteFunc(found, func(a spec.Address, _ bool) bool { return a == "" || a[0] == ' ' })
	return slices.Sorted(maps.Keys(found))
}

// changedBlocks returns the blocks, other than instances and their own sizes, that differ between two specs.
func changedBlocks(one, other *spec.Spec) map[spec.Address]bool {
	changed := map[spec.Address]bool{}
	for _, b := range specdiff.Compare(one, other) {
		changed[b.Address] = b.Address.Kind() != "instance" && !b.Address.IsDerived()
	}
	return changed
}
