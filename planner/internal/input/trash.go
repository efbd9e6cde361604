package input

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// LastLife returns the trash entry of the instance or volume that last had an address, or nil.
func (g *Given) LastLife(a spec.Address) *state.Trash {
	if g.cache.lastLives == nil {
		g.cache.lastLives = map[spec.Address]*state.Trash{}
		for _, t := range g.State.Trash.All() {
			if last := g.cache.lastLives[t.Instance]; t.ID == t.UUID && !t.Over(g.Now) &&
				(last == nil || TrashedLater(t, last)) {
				g.cache.lastLives[t.Instance] = t
			}
		}
	}
	return g.cache.lastLives[a]
}

// Undeletable returns the last life of an instance if it can be undeleted, and nil otherwise. An earlier life is never
// offered instead, because its data would be mistaken for the newest.
func (g *Given) Undeletable(a spec.Address) *state.Trash {
	if last := g.LastLife(a); last != nil && last.Was != nil {
		return last
	}
	return nil
}

// Missed returns the last life at an address if its block may have been removed by mistake, and nil otherwise. Nobody
// has then asked for a destroy or for an empty successor. An API client names what it wants back.
func (g *Given) Missed(a spec.Address) *state.Trash {
	if last := g.LastLife(a); wouldReturn(last) && !g.WantsEmpty(a) {
		return last
	}
	return nil
}

// Declines reports whether only Options.Fresh keeps the last life at an address in the trash. The record learns of that
// when a successor is created.
func (g *Given) Declines(a spec.Address) bool {
	return wouldReturn(g.LastLife(a)) && g.WantsEmpty(a) && !g.State.OwnedByAPI(a.Tenant())
}

func wouldReturn(last *state.Trash) bool {
	return last != nil && !last.Succeeded && (!last.Destroyed || last.Wanted)
}

// WantsEmpty reports whether a new block at an address asks for an empty instance or volume, whatever the trash has.
func (g *Given) WantsEmpty(a spec.Address) bool {
	return g.State.OwnedByAPI(a.Tenant()) ||
		slices.ContainsFunc(g.Options.Fresh, func(f spec.Address) bool { return f == plan.FreshAll || f.Covers(a) })
}

// MayReturn reports whether the plan brings back from the trash what no command names.
func (g *Given) MayReturn() bool { return len(g.Options.Asks) == 0 }

// SpecBefore returns the last spec that had the block of a trash entry, or an empty one if that is no longer kept.
func (g *Given) SpecBefore(trash *state.Trash) *spec.Index {
	const maxDecoded = 4
	st, a := g.State, trash.Instance
	rev, ok := st.RevisionByNumber(st.Head(a.Tenant()))
	for decoded := 0; ok && decoded < maxDecoded; rev, ok = st.RevisionByNumber(rev.Base) {
		if rev.At.After(trash.At) {
			continue
		}
		decoded++
		if old := g.formerSpec(rev); old.Instances[a] != nil || old.Volumes[a] != nil {
			return old
		}
	}
	return &spec.Index{}
}

func (g *Given) formerSpec(rev *state.Revision) *spec.Index {
	if g.cache.formerSpecs == nil {
		g.cache.formerSpecs = map[uint64]*spec.Index{}
	}
	if g.cache.formerSpecs[rev.Number] == nil {
		g.cache.formerSpecs[rev.Number] = &spec.Index{}
		if old, err := g.State.SpecOf(rev); err == nil {
			g.cache.formerSpecs[rev.Number] = spec.NewIndex(old)
		}
	}
	return g.cache.formerSpecs[rev.Number]
}

// ReplacedDisks returns the disks in the trash that an instance can revert to, newest first.
func (g *Given) ReplacedDisks(uuid string) []*state.Trash {
	if g.cache.replacedRoots == nil {
		g.cache.replacedRoots = map[string][]*state.Trash{}
		for _, t := range g.State.Trash.All() {
			if t.Revertible() && (!t.Over(g.Now) || g.State.AwaitsHost(t)) {
				g.cache.replacedRoots[t.UUID] = append(g.cache.replacedRoots[t.UUID], t)
			}
		}
		for _, roots := range g.cache.replacedRoots {
			slices.SortFunc(roots, NewestFirst)
		}
	}
	return g.cache.replacedRoots[uuid]
}

// TrashedLater reports whether a entered the trash after b. The operation ID breaks ties, which occur when the clock
// was turned back.
func TrashedLater(a, b *state.Trash) bool {
	if !a.At.Equal(b.At) {
		return a.At.After(b.At)
	}
	return state.CompareIDs(a.Operation, b.Operation) > 0
}

// NewestFirst is a comparison function that sorts trash entries from the newest to the oldest.
func NewestFirst(a, b *state.Trash) int {
	switch {
	case TrashedLater(a, b):
		return -1
	case TrashedLater(b, a):
		return 1
	}
	return strings.Compare(a.ID, b.ID)
}
