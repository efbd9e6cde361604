package ec2

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// instancesToChange is namedInstances for an action that needs some.
func (r *request) instancesToChange() ([]instance, error) {
	if err := r.need("InstanceId"); err != nil {
		return nil, err
	}
	if len(r.structs("InstanceId")) > state.MaxPuts {
		return nil, fail("InvalidParameterValue", "A request can change %d instances at most.", state.MaxPuts)
	}
	return r.namedInstances()
}

func stateChange(in instance, now instanceState) fields {
	return fields{"instanceId", in.id, "currentState", now.fields(), "previousState", in.state().fields()}
}

// waysToStart are the transitions out of each state that EC2 calls stopped.
var waysToStart = map[spec.Power]cloud.Transition{
	spec.Stopped: cloud.Start, spec.Paused: cloud.Unpause, spec.Suspended: cloud.Resume,
	spec.Shelved: cloud.Unshelve,
}

func (r *request) startInstances(ctx context.Context) (fields, error) {
	return r.switchPower(ctx, "started", stopped, pending, running, func(s *cloud.Server) cloud.Transition {
		return waysToStart[s.Power]
	})
}

func (r *request) stopInstances(ctx context.Context) (fields, error) {
	return r.switchPower(ctx, "stopped", running, stopping, stopped, func(*cloud.Server) cloud.Transition {
		return cloud.Stop
	})
}

// switchPower takes all named instances from one state through another to a third, or none of them. It leaves those
// alone that are on the way or there already.
func (r *request) switchPower(
	ctx context.Context, done string, from, through, to instanceState, way func(*cloud.Server) cloud.Transition,
) (fields, error) {
	named, err := r.instancesToChange()
	var servers []*cloud.Server
	for _, in := range named {
		if in.state() == from {
			servers = append(servers, in.server)
		}
	}
	if err = cmp.Or(err, r.awaitUnseenWork(ctx, servers...)); err != nil {
		return nil, err
	}
	var changes []fields
	err = r.Edit(ctx, func() (puts []state.Put, err error) {
		named, err := r.instancesToChange()
		changes = nil
		for _, in := range named {
			switch in.state() {
			case through, to:
				changes = append(changes, stateChange(in, in.state()))
			case from:
				p, err := r.Begin(in.server, way(in.server))
				if err != nil {
					return nil, err
				}
				puts, changes = append(puts, p), append(changes, stateChange(in, through))
			default:
				return nil, wrongState(in, done)
			}
		}
		return puts, err
	})
	return fields{"instancesSet", changes}, err
}

func (r *request) rebootInstances(ctx context.Context) (fields, error) {
	named, err := r.instancesToChange()
	if err != nil {
		return nil, err
	}
	var asks []plan.Ask
	for _, in := range named {
		switch {
		case in.state() == terminated, in.server.Task == cloud.TaskReboot: // EC2 ignores these too.
		case in.state() != running:
			return nil, wrongState(in, "rebooted")
		default:
			if err := (cloud.Transition{Action: "reboot", From: cloud.Stop.From}).Check(in.server); err != nil {
				return nil, err
			}
			asks = append(asks, plan.Ask{Action: plan.AskReboot, Instance: in.server.Address})
		}
	}
	if len(asks) == 0 {
		return succeeded(r.RequireOperator())
	}
	return succeeded(r.Command(ctx, asks...))
}

// The wait for work that takes EC2 no time. Clients give up on an answer after a minute.
const (
	patience  = 40 * time.Second
	lookAgain = 250 * time.Millisecond // an observation of a host changes nothing in the record
)

// await refreshes the view until done returns true, or it has taken too long.
func (r *request) await(ctx context.Context, done func() bool) error {
	for end := time.Now().Add(patience); time.Now().Before(end); {
		changes := r.Record.Changes()
		if r.Refresh(); done() {
			break
		}
		select {
		case <-changes:
		case <-time.After(lookAgain):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitUnseenWork waits while a server has a task that EC2 has no state for, such as a reboot or a resize. Clients
// can't know that they would have to.
func (r *request) awaitUnseenWork(ctx context.Context, servers ...*cloud.Server) error {
	return r.await(ctx, func() bool {
		return !slices.ContainsFunc(servers, func(s *cloud.Server) bool {
			if s = r.ServerAt(s.Address); s == nil || s.Task == "" {
				return false
			}
			_, seen := statesOfTasks[s.Task]
			return !seen
		})
	})
}
