package simulation

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// cancelAfter returns a chore that does another, and then cancels an open operation, preferably a running one.
func (s *simulation) cancelAfter(chore func()) func() {
	return func() {
		chore()
		time.Sleep(s.randomDuration(time.Millisecond, 3*time.Second))
		m, _ := s.pickController()
		for _, phase := range []state.Phase{state.Running, state.Revoking, state.Pending} {
			op := pickFrom(s, s.newestRecord().Operations.All(), func(op *state.Operation) bool {
				return op.Phase == phase && op.Owner() != clientStack && !op.Kind.FromDead()
			})
			if m == nil || op == nil {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			_, err := m.node.Propose(ctx, state.Command{Cancel: &state.Cancel{
				Operations: []string{op.ID}, Running: true, Reason: state.CancelledByHand,
			}})
			cancel()
			s.log("%s was asked to cancel the %s %s %s: %v", m.id, phase, op.Action, op.ID, err)
			return
		}
	}
}
