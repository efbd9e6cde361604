package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// requestListen is how long a request listens for a host, which nobody may have been listening to before.
const requestListen = 5 * time.Second

// Fence fences a host at an operator's request, whether or not the spec enables fencing.
func (f *Fencer) Fence(ctx context.Context, r planner.FenceRequest) error {
	if !r.NoAutostart || r.ByHand || f.state().HostMode(r.Host) != spec.ModeFenced {
		if err := f.switchOff(ctx, r); err != nil || !r.NoAutostart {
			return err
		}
	}
	return f.serve(ctx, r, func(t *turn) error {
		word := &state.RuleOutAutostart{Host: r.Host, URI: t.host.URI, By: t.by}
		return commit.One(ctx, f.env.Record, state.Command{RuleOutAutostart: word})
	})
}

func (f *Fencer) switchOff(ctx context.Context, r planner.FenceRequest) error {
	return f.serve(ctx, r, func(t *turn) error {
		claim, err := f.ping(ctx, t.host, requestListen)
		answers := err == nil
		if why := checkClaim(f.state(), claim, t.epoch); answers && why != "" {
			return refuse("%s is not fenced: %s", t.host.Name, why)
		}
		if t.now.Stage == state.HostFenced { // Without a server, nobody has noticed if it came back.
			sign := t.findLife(ctx)
			if sign == "" && !answers {
				if f.state().IsPoweredOff(r.Host) || !r.ByHand && (t.host.Fence == nil || !t.outlivesLease()) {
					return nil
				}
				sign = "its lease doesn't show that its power is off"
			}
			if err := t.enter(ctx, state.HostReturning, cmp.Or(sign, "its libvirt answers")); err != nil {
				return err
			}
		}
		mayGoOn := func() error {
			if !r.IfSilent && !r.ByHand {
				return nil
			}
			if sign := f.askAll(ctx, t.host, requestListen).signOfLife(); sign != "" || answers {
				return refuse("%s is not off: %s", t.host.Name, cmp.Or(sign, "its libvirt answers"))
			}
			return nil
		}
		if r.ByHand {
			if err := mayGoOn(); err != nil {
				return err
			}
			return t.takeWord(ctx)
		}
		levels := levelsOf(f.state(), t.host, func(d state.FenceDevice) bool {
			return d.Trusted || !d.IsLease() && d.Problem != reportsOff
		})
		if len(levels) == 0 {
			return refuse("%s is not fenced: %s; %s",
				t.host.Name, state.FenceObstacle(f.state().FenceDevices(t.host)), t.wayOut())
		}
		return t.fence(ctx, attempt{levels: levels, why: "requested", mayGoOn: mayGoOn, listen: requestListen})
	})
}

// withoutDevice is the evidence of a step at which no fence agent was started.
const withoutDevice = "requested, without a device"

// takeWord fences a host on the word of the operator.
func (t *turn) takeWord(ctx context.Context) error {
	if err := t.enter(ctx, state.HostFencing, withoutDevice); err != nil {
		return err
	}
	return t.enterFenced(ctx, state.SetFencing{Evidence: t.by + " states that it is off, and no member hears it"})
}

// Unfence switches a host on, and takes it to up if it is ready. It may be repeated.
func (f *Fencer) Unfence(ctx context.Context, r planner.FenceRequest) error {
	return f.serve(ctx, r, func(t *turn) error {
		if state.IsDeclaredFenced(t.host) {
			return refuse(`%s has mode = "fenced" in the spec: apply another mode first`, t.host.Name)
		}
		if h, ok := f.state().Hosts.Get(string(r.Host)); ok && h.NoAutostart && !r.ByHand {
			return refuse("%s is not switched on, because it would start guests that may run elsewhere by now: "+
				"remove the links in its /etc/libvirt/qemu/autostart before libvirt starts there, then use -by-hand",
				t.host.Name)
		}
		if t.now.Stage != state.HostUp && t.now.Stage != state.HostReturning { // The proof ends before the power is on.
			if err := t.enter(ctx, state.HostReturning, "requested"); err != nil {
				return err
			}
		}
		var failures []error
		// In reverse, because a higher level usually supplies the BMC of a lower one.
		for _, d := range slices.Backward(f.state().FenceDevices(t.host)) {
			if !r.ByHand && !d.IsLease() {
				if err := f.setPower(ctx, t.host, d, true); err != nil {
					failures = append(failures, fmt.Errorf("%s: %w", d.Name, err))
				}
			}
		}
		switch {
		case len(failures) > 0:
			return refuse("%s may still be off: %v", t.host.Name, errors.Join(failures...))
		case t.now.Stage == state.HostUp:
			return f.LetIn(ctx, r.Host)
		}
		return t.readmit(ctx)
	})
}

// serve checks a request, and calls do in the host's turn.
func (f *Fencer) serve(ctx context.Context, r planner.FenceRequest, do func(*turn) error) error {
	st := f.state()
	if st.HostMode(r.Host) == "" {
		return &state.Refusal{Code: state.Unknown, Message: fmt.Sprintf("the applied spec has no %s", r.Host)}
	}
	h := st.Desired.Index.Hosts[r.Host]
	if !isClaimed(st, h) && st.FencingOf(h).Stage == state.HostUp {
		return refuse("%s is not claimed by this cluster, so its power is left alone", h.Name)
	}
	return f.withTurn(ctx, h, r.By, do)
}
