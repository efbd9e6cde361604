package state

import (
	"cmp"

	"github.com/novaplan/novaplan/spec"
)

// updateScopes says which instances stand in for each other, and so share a limit of interruptions: those of a block,
// of its copies in a repeated module, and of the blocks that an anti-affinity group joins. A group with an update block
// is a scope of its own.
type updateScopes struct {
	joined map[spec.Address]spec.Address // for a keyless block or a group, another address of the same scope
	limits map[spec.Address]int          // by scope; 1 if it is absent
}

func newUpdateScopes(d *Desired) updateScopes {
	s := updateScopes{joined: map[spec.Address]spec.Address{}, limits: map[spec.Address]int{}}
	isSet := false
	for i := range d.Spec.Instances {
		in := &d.Spec.Instances[i]
		isSet = isSet || in.Update != nil
		if g := d.Index.Groups[in.Group]; g != nil && g.Update == nil && g.Address.Tenant() == in.Address.Tenant() &&
			(g.Policy == spec.AntiAffinity || g.Policy == spec.SoftAntiAffinity) {
			s.join(in.Address.Keyless(), g.Address)
		}
	}
	for i := 0; isSet && i < len(d.Spec.Instances); i++ {
		in := &d.Spec.Instances[i]
		scope, own := s.of(in, d.Index), in.Update.Interruptions()
		s.limits[scope] = min(own, cmp.Or(s.limits[scope], own)) // The strictest block counts.
	}
	for _, g := range d.Spec.Groups {
		if g.Update != nil {
			s.limits[g.Address] = g.Update.Interruptions()
		}
	}
	return s
}

// join merges the scopes of a block and a group. The result is named after the block's first group.
func (s updateScopes) join(block, group spec.Address) {
	switch was, now := s.find(block), s.find(group); {
	case was == now:
	case was == block:
		s.joined[block] = now
	default:
		s.joined[now] = was
	}
}

func (s updateScopes) find(a spec.Address) spec.Address {
	for s.joined[a] != "" {
		a = s.joined[a]
	}
	return a
}

func (s updateScopes) of(in *spec.Instance, index *spec.Index) spec.Address {
	if g := index.Groups[in.Group]; g != nil && g.Update != nil {
		return g.Address
	}
	return s.find(in.Address.Keyless())
}

// UpdateScope returns the block or group whose limit an interruption of an instance counts against. Below
// levelRealSize, and for the servers of API clients, who decide by themselves what is away, that is its own block unless
// its group has an update block.
func (st State) UpdateScope(in *spec.Instance) spec.Address {
	_, isObject := st.Objects.Get(string(in.Address))
	if g := st.Desired.Index.Groups[in.Group]; (g == nil || g.Update == nil) && (isObject || !st.joinsScopes()) {
		return in.Address.Block()
	}
	return st.Desired.scopes.of(in, st.Desired.Index)
}

// joinsScopes is true for a record that doesn't exist yet too, because that will have the newest level.
func (st State) joinsScopes() bool { return st.Level == 0 || st.Level >= levelRealSize }

// UpdateLimit returns how many instances of a scope may be away at once.
func (st State) UpdateLimit(scope spec.Address) int {
	if st.joinsScopes() {
		return st.Desired.UpdateLimit(scope)
	}
	return st.Desired.Interruptions(scope)
}

// UpdateLimit is State.UpdateLimit from levelRealSize on. A block that is no scope any more keeps its own limit for the
// operations that were approved earlier.
func (d *Desired) UpdateLimit(scope spec.Address) int {
	if d != nil && d.scopes.limits[scope] > 0 {
		return d.scopes.limits[scope]
	}
	return d.Interruptions(scope)
}

// checkUpdateLimit limits how many instances of a scope are away at once. One that has booted is away until its
// readiness check has ended. One that has failed it holds up only restarts, so that it can be stopped or restored.
func (t *transition) checkUpdateLimit(op *Operation) *Refusal {
	if op.Block == "" || op.Action == CheckReady {
		return nil
	}
	away := map[spec.Address]bool{}
	for _, other := range t.Running() {
		if other.Block == op.Block {
			away[other.Instance] = true
		}
	}
	prefix := string(op.Block) + keySep
	for key := range t.index.checks.Prefix(prefix) {
		if next, _ := t.Operations.Get(key[len(prefix):]); t.checkDependencies(next) == nil || t.IsDownFor(next) {
			away[next.Instance] = true
		}
	}
	if op.WatchesGuest() || op.Action == Migrate && t.MayHoldHosts(op.Instance) {
		for _, in := range t.Setbacks() {
			if want := t.Desired.Index.Instances[in.Address]; in.Setback.Away && !in.Stopped && want != nil &&
				cmp.Or(in.WantedPower(want), spec.Running) == spec.Running && t.UpdateScope(want) == op.Block {
				away[in.Address] = true
			}
		}
	}
	if most := t.UpdateLimit(op.Block); len(away) >= most && !away[op.Instance] {
		return refuse(LimitReached, "%d of %s are interrupted, the most is %d", len(away), op.Block, most)
	}
	return nil
}
