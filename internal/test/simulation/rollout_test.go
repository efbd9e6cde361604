package simulation

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// readyTimeout is the deadline of a ready block: short, so that a rollout fails within a chore's minutes.
const readyTimeout = 45 * time.Second

// failRollout gives a block a ready block for good. For three minutes, the next guest that boots on each host then
// doesn't get ready, while the block is resized, or one of its guests is rebuilt or migrated cold.
func (s *simulation) failRollout() {
	b := pick(s, s.workload.blocks)
	b.checked, b.autoRevert = true, s.random.IntN(2) == 0
	s.log("wanted: %s with a check that fails; auto_revert %t", b.name, b.autoRevert)
	s.apply(20*time.Second, plan.Options{AllowPartial: true})
	s.failBoots(1)
	s.schedule(3*time.Minute, func() { s.failBoots(0) })
	ofBlock := func(in *state.Instance) bool { return in.Address.Block() == b.address(b.name) }
	switch s.random.IntN(3) {
	case 0:
		s.askOfAny(plan.Ask{Action: plan.AskRebuild}, ofBlock)
	case 1:
		s.askOfAny(plan.Ask{Action: plan.AskMigrate, Cold: true}, ofBlock)
	default:
		s.log("wanted: %s", b.toggleFlavor())
		s.apply(40*time.Second, plan.Options{AllowPartial: true})
	}
}

func (s *simulation) failBoots(n int) {
	for i := range hostCount {
		s.world.SetFailingBoots(hostName(i), n)
	}
}
