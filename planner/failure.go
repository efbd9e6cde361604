package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// failure is what became of the last tries to create, move or resize an instance.
type failure struct {
	tried []spec.Address
	last  spec.Address
	why   string
	hot   spec.Address // flavor that a running guest couldn't be resized to
}

// attempt is what was tried: a create, migrate or resize of an instance.
type attempt struct {
	instance spec.Address
	action   state.Action
}

// failed returns how the creates, moves or resizes of an instance failed since the last one that worked.
func (c *computation) failed(a spec.Address, action state.Action) failure {
	if c.failures == nil {
		c.failures = map[attempt]failure{}
		var ended []*state.Operation
		for _, op := range c.st.Operations.All() {
			if (op.Action == state.Create || op.Action == state.Migrate || op.Action == state.Resize) &&
				op.Phase.Final() {
				ended = append(ended, op)
			}
		}
		slices.SortFunc(ended, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
		for _, op := range ended {
			c.remember(op)
		}
	}
	return c.failures[attempt{a, action}]
}

// avoided are the hosts that a move doesn't try again, because others failed there. Whoever asks for one may have
// mended what was wrong.
func (c *computation) avoided(r *record) []spec.Address {
	if r.ask != nil {
		return nil
	}
	return c.failed(r.address(), state.Migrate).tried
}

func (c *computation) remember(op *state.Operation) {
	what := attempt{op.Instance, op.Action}
	switch op.Phase {
	case state.Done:
		delete(c.failures, what)
	case state.Failed:
		f := c.failures[what]
		f.tried = append(append(f.tried, op.Tried...), op.To)
		f.last, f.why = op.To, op.Error
		if op.Kind == state.Hot && slices.Contains(op.Steps, state.StepPlug) {
			f.hot = op.Flavor
		}
		c.failures[what] = f
	}
}
