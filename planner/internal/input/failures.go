package input

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Failure describes the recent failed attempts to create, migrate or resize an instance.
type Failure struct {
	Tried     []spec.Address
	LastHost  spec.Address
	Error     string
	HotFlavor spec.Address // the flavor to which a hot resize failed
}

// attempt identifies the operations of one action on one instance.
type attempt struct {
	instance spec.Address
	action   state.Action
}

// Failures returns the failures of an action on an instance since that action last succeeded.
func (g *Given) Failures(a spec.Address, action state.Action) Failure {
	if g.cache.failures == nil && g.State.MayHaveFailures() {
		g.cache.failures = map[attempt]Failure{}
		var ended []*state.Operation
		for _, op := range g.State.Operations.All() {
			if (op.Action == state.Create || op.Action == state.Migrate || op.Action == state.Resize) &&
				op.Phase.Final() {
				ended = append(ended, op)
			}
		}
		slices.SortFunc(ended, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
		for _, op := range ended {
			g.noteOutcome(op)
		}
	}
	return g.cache.failures[attempt{a, action}]
}

func (g *Given) noteOutcome(op *state.Operation) {
	key := attempt{op.Instance, op.Action}
	switch op.Phase {
	case state.Done:
		delete(g.cache.failures, key)
	case state.Failed:
		f := g.cache.failures[key]
		f.Tried = append(append(f.Tried, op.Tried...), op.To)
		f.LastHost, f.Error = op.To, op.Error
		if op.Kind == state.Hot && slices.Contains(op.Steps, state.StepPlug) {
			f.HotFlavor = op.Flavor
		}
		g.cache.failures[key] = f
	}
}
