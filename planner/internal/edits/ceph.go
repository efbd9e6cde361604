package edits

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Ceph adds a line for each pool whose ceph block is edited, with what that means for its guests.
func Ceph(given *input.Given, out *draft.Draft) {
	for i := range given.Spec.Pools {
		p := &given.Spec.Pools[i]
		if p.Ceph == nil || given.Options.Destroy {
			continue
		}
		was, is := given.Base().Spec.CephOf(p.Path), p.Ceph
		if was == nil {
			continue
		}
		ch := &plan.Change{
			Address: p.Address, Name: p.Name, Action: plan.ActUpdate,
			Reason: state.Reason{Code: plan.ReasonSettings, Message: "no disk is copied and no guest restarts"},
		}
		show := func(name, old, now, meaning string) {
			if old != now {
				ch.Attributes = append(ch.Attributes, plan.AttributeChange{Name: name, Old: old, New: now})
				ch.Details = append(ch.Details, meaning)
			}
		}
		show("monitors", strings.Join(was.Monitors, " "), strings.Join(is.Monitors, " "),
			"the monitors must be those of the same cluster")
		show("user", was.User, is.User, "keep client."+was.User+" until all running guests were restarted")
		if !bytes.Equal(was.Key.HMAC, is.Key.HMAC) {
			show("key", "(sensitive)", "changed or sealed anew", "running guests keep the key that they started with")
		}
		if len(ch.Attributes) > 0 {
			refuseUnusableLogin(given, out, p)
		}
		show("replicas", fmt.Sprint(was.Copies()), fmt.Sprint(is.Copies()),
			"replicas only changes how space is counted")
		if len(ch.Attributes) > 0 {
			out.AddChange(ch)
		}
	}
}

// refuseUnusableLogin blocks an edited login that fails on every host that answers. It would replace the hosts' login,
// and no guest of the pool could start.
func refuseUnusableLogin(given *input.Given, out *draft.Draft, p *spec.Pool) {
	var problem *observed.IdlePool
	for i := range given.Spec.Hosts {
		if h := given.Observed.Hosts[given.Spec.Hosts[i].Address]; h != nil && h.Reachable {
			if problem = h.PoolProblem(p.Path); problem == nil {
				return
			}
		}
	}
	if problem != nil {
		out.Fail(plan.Message{Code: plan.CodePoolIdle, Address: p.Address, Source: p.Source, Blocks: true,
			Summary: fmt.Sprintf("the new login of %s works on no host: %s", p.Address, problem.Why),
			Detail:  []string{"Correct the ceph block, or take the edit back until Ceph accepts it."},
		})
	}
}
