package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// revertedMigration counts like a kind of operation.
const revertedMigration = "revert of a migration"

// migrateRevertibly moves a guest cold so that it waits to be confirmed. A few chores later it is reverted.
func (s *simulation) migrateRevertibly() {
	b := pick(s, s.workload.blocks[:3])
	b.resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: 10 * time.Minute, OnExpiry: spec.ConfirmResize}
	s.schedule(8*time.Minute, func() { b.resize = nil })
	s.apply(20*time.Second, plan.Options{AllowPartial: true})
	s.askOfAny(plan.Ask{Action: plan.AskMigrate, Cold: true}, func(in *state.Instance) bool {
		want := s.newestRecord().Desired.Index.Instances[in.Address]
		return want != nil && want.KeepsOld() && in.Kept == nil
	})
	s.followWith(s.revertMigration, 2, 5, 10)
}

func (s *simulation) revertResize() {
	s.askOfAny(plan.Ask{Action: plan.AskRevert}, func(in *state.Instance) bool {
		return in.Kept != nil && in.KeptSource() == nil
	})
}

func (s *simulation) revertMigration() {
	s.askOfAny(plan.Ask{Action: plan.AskRevert}, func(in *state.Instance) bool { return in.KeptSource() != nil })
}

// shelveLocally shelves a guest as a plan does if no shared pool has room, which one always has here. Later plans
// replicate its images.
func (s *simulation) shelveLocally() string {
	m, st, running := s.leader(), s.newestRecord(), map[spec.Address]*block{}
	for _, b := range s.workload.blocks {
		if b.power == spec.Running {
			running[b.address(b.name)] = b
		}
	}
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return running[in.Address.Block()] != nil && s.isIdle(in) && !in.Pool.Shared && !in.Rescued() &&
			in.Kept == nil
	})
	if m == nil || !m.up() || in == nil {
		return ""
	}
	b := running[in.Address.Block()]
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	s.requests++
	request := fmt.Sprint("once-", s.requests)
	op := state.Operation{ID: state.OperationID(st, 1), Action: state.Shelve, Instance: in.Address, Pool: in.Pool}
	plan := &plan.Plan{
		Changes:    []plan.Change{{Action: plan.ActShelve, Interrupts: true, Operations: []string{op.ID}}},
		Operations: []state.Operation{op},
	}
	s.recorder.notePlan(request, plan, &observed.Fleet{At: time.Now()})
	_, err := m.node.Propose(ctx, state.Command{Approve: &state.Approve{
		Stack: in.Stack, Tenant: b.tenant != "", Base: st.Head(b.tenant), Request: request, Operations: plan.Operations,
	}})
	b.power = spec.Shelved
	s.schedule(s.randomDuration(3*time.Minute, 6*time.Minute), func() { b.power = spec.Running })
	return fmt.Sprintf("%s shelved, %s in its own pool (%v)", b.name, in.Address, err)
}
