package fencing

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// evacuator is the part of the loop that decides when to plan evacuations. One plan covers all fenced hosts, so that
// priorities hold among them.
type evacuator struct {
	evacuating task
	waiting    []spec.Address // the guests without an operation at the last plan
	desired    *state.Desired // likewise
	off        []spec.Address // the hosts whose power was off then
	plans      int            // since one of these has changed
}

// startEvacuation plans soon after the guests that wait or the spec have changed, and otherwise ever more rarely.
func (l *loop) startEvacuation(ctx context.Context, st state.State, hosts []*spec.Host) {
	var fenced, waiting []spec.Address
	for _, h := range hosts {
		f := st.FencingOf(h)
		if f.Stage != state.HostFenced || !l.watches[h.URI].get().confirmed.Equal(f.Since) {
			continue
		}
		residents := st.Residents(h.Address)
		if len(residents) == 0 && f.Waits == "" {
			continue
		}
		fenced = append(fenced, h.Address)
		waiting = append(waiting, slices.DeleteFunc(residents, func(a spec.Address) bool { return st.Busy(a) != nil })...)
	}
	off := slices.DeleteFunc(slices.Clone(fenced), func(a spec.Address) bool { return !st.IsPoweredOff(a) })
	if !slices.Equal(waiting, l.waiting) || !slices.Equal(off, l.off) || st.Desired != l.desired {
		l.waiting, l.off, l.desired, l.plans = waiting, off, st.Desired, 0
	}
	rest := intervalOf(l.policy())
	if l.plans > 0 {
		rest = backoff(l.policy(), l.plans) / 2
	}
	if len(fenced) > 0 && l.start(&l.evacuating, rest, func() { l.evacuate(ctx, st, fenced) }) {
		l.plans++
	}
}

func (l *loop) evacuate(ctx context.Context, st state.State, hosts []spec.Address) {
	behind, failure := l.env.Fleet.Evacuate(ctx, hosts)
	for _, address := range hosts {
		why := behind[address]
		if failure != nil {
			why = "its evacuation can't be approved: " + failure.Error()
		}
		if isRecorded(l.state().HostFencing(address), why) {
			continue
		}
		err := l.withTurn(ctx, st.Desired.Index.Hosts[address], "", func(t *turn) error {
			if t.now.Stage != state.HostFenced {
				return nil
			}
			return t.wait(ctx, why)
		})
		if err != nil && ctx.Err() == nil {
			l.env.Log.Warn("can't record which guests stay behind", "host", string(address), "error", err)
		}
	}
}
