package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// bootTime is how long a host that was switched on may take to answer, unless the patience is longer.
const bootTime = state.HostBootTime

// backoff returns the pause after n tries in vain.
func backoff(policy spec.Fencing, n int) time.Duration {
	return min(policy.Patience, time.Minute) * []time.Duration{1, 2, 5, 10}[min(n, 4)-1]
}

// step takes a host to its next stage if there is evidence for that.
func (l *loop) step(ctx context.Context, w *watch, h *spec.Host) {
	err := l.withTurn(ctx, h, "", func(t *turn) error {
		t.epoch = l.epoch
		if w.stage != t.now.Stage {
			w.stage, w.since, w.due, w.attempts = t.now.Stage, time.Now(), time.Time{}, 0
		}
		s, policy := w.get(), l.policy()
		hasLived := s.alive.After(t.entered)
		answers := hasLived && !s.isMissing(policy)
		isOverdue := policy.Enabled && isExpected(l.state(), h) &&
			min(time.Since(s.answered), time.Since(s.excused)) >= policy.Patience
		mayBeBooting := !s.answered.After(w.since) && time.Since(w.since) < max(bootTime, policy.Patience)
		switch stage := t.now.Stage; {
		case mutant.IgnoreReturn && stage == state.HostFenced && hasLived:
		case mutant.TrustOldLeader && stage == state.HostFencing && t.now.Epoch != t.epoch:
			return t.enterFenced(ctx, state.SetFencing{Evidence: "an earlier leader has switched it off"})
		// A request may have heard the host and taken it back before this loop's own question was answered.
		case stage == state.HostUp && isOverdue && time.Since(t.entered) >= policy.Patience,
			stage == state.HostReturning && isOverdue && !mayBeBooting:
			return t.enter(ctx, state.HostSuspect,
				fmt.Sprintf("its libvirt hasn't answered for %s (see the fencing block's patience)",
					time.Since(s.answered).Round(time.Second)))
		case stage == state.HostSuspect && answers && !t.now.Switched:
			return t.enter(ctx, state.HostUp, "its libvirt answers")
		case stage == state.HostSuspect && l.state().IsDrained(h):
			return t.enter(ctx, state.HostUp, "it is drained and empty, so it may be off")
		case stage == state.HostSuspect && answers, (stage == state.HostFencing || stage == state.HostFenced) && hasLived:
			return t.enter(ctx, state.HostReturning, s.sign)
		case stage == state.HostSuspect, stage == state.HostFencing:
			return l.tryFencing(ctx, w, t)
		case time.Now().Before(w.due):
		case stage == state.HostFenced:
			return l.confirm(ctx, w, t)
		case stage == state.HostReturning && answers:
			w.due = time.Now().Add(intervalOf(policy))
			return t.readmit(ctx)
		case stage == state.HostReturning && s.isMissing(policy):
			return t.wait(ctx, ErrNoAnswer.Error())
		}
		return nil
	})
	if err != nil && ctx.Err() == nil && commit.RefusalOf(err) == nil {
		l.env.Log.Warn("a step of fencing ended early", "host", h.Name, "error", err)
	}
}

// ErrNoAnswer is what a returning host waits for while it boots.
var ErrNoAnswer = errors.New("its libvirt doesn't answer yet")

// tryFencing makes an attempt if one is allowed, possible, due and of use, and otherwise records why not.
func (l *loop) tryFencing(ctx context.Context, w *watch, t *turn) error {
	st, s := l.state(), w.get()
	if why := l.findObstacle(t.host, s); why != "" {
		return t.wait(ctx, why)
	}
	lease, hasLease := leaseOf(st, t.host)
	levels := levelsOf(st, t.host, func(d state.FenceDevice) bool { return d.Trusted && !d.IsLease() })
	slot := l.switching
	if w.attempts > 0 {
		slot = l.retrying
	}
	switch {
	case hasLease && s.lease.Expired && len(levels) > 0 && t.outlivesLease():
		levels = append(levels, []state.FenceDevice{lease})
		defer w.update(func(s *signs) { s.lease.Expired = false })
	case hasLease && s.lease.Expired: // Its guests are dead, so there is nothing to lose or to switch off.
		levels, slot = [][]state.FenceDevice{{lease}}, make(chan struct{}, 1)
		defer w.update(func(s *signs) { s.lease.Expired = false })
	case len(levels) == 0 && hasLease:
		return t.wait(ctx, "its lease isn't known to have expired ("+cmp.Or(s.lease.Evidence, "not read yet")+"); "+
			t.wayOut())
	case len(levels) == 0 && t.host.Fence != nil:
		return t.wait(ctx, state.FenceObstacle(st.FenceDevices(t.host))+"; try "+
			advise.Command("fence %s", t.host.Name)+", or "+t.wayOut())
	case len(levels) == 0:
		return t.wait(ctx, state.FenceObstacle(st.FenceDevices(t.host))+"; "+t.wayOut())
	case time.Now().Before(w.due):
		return nil
	}
	return holding(ctx, slot, func() error {
		defer func() {
			w.attempts++
			if t.now.Stage != state.HostFenced {
				w.stage, w.due = t.now.Stage, time.Now().Add(backoff(l.policy(), w.attempts))
			}
		}()
		if err := l.env.Fleet.CheckGain(ctx, t.host.Address); err != nil {
			if levels = t.deadLevels(ctx, levels); len(levels) == 0 {
				return t.wait(ctx, "it is not switched off: "+err.Error())
			}
		}
		_, views := s.views.judge()
		return t.fence(ctx, attempt{levels: levels, why: views, listen: glance, mayGoOn: func() error {
			asked := time.Now()
			if sign := l.askAll(ctx, t.host, glance).signOfLife(); sign != "" {
				w.update(func(s *signs) { s.hear(asked, sign) })
			}
			if why := l.findObstacle(t.host, w.get()); why != "" {
				return errors.New(why)
			}
			return nil
		}})
	})
}

// deadLevels returns the levels that show the host's guests dead as it is.
func (t *turn) deadLevels(ctx context.Context, levels [][]state.FenceDevice) [][]state.FenceDevice {
	return slices.DeleteFunc(levels, func(level []state.FenceDevice) bool {
		return slices.ContainsFunc(level, func(d state.FenceDevice) bool {
			dead, _, _ := t.read(ctx, t.host, d) // A device that can't be read shows nothing.
			return !dead
		})
	})
}

// confirm looks for signs that a fenced host is on again, for as long as guests depend on its being off.
func (l *loop) confirm(ctx context.Context, w *watch, t *turn) error {
	rest := 3 * intervalOf(l.policy())
	if time.Since(t.entered) >= rest && len(l.state().Residents(t.host.Address)) > 0 {
		watching, cancel := l.untilHeard(ctx, w, t.entered)
		sign := t.findLife(watching)
		if cancel(); w.get().alive.After(t.entered) {
			sign = cmp.Or(sign, w.get().sign)
		}
		if sign != "" {
			return t.enter(ctx, state.HostReturning, sign)
		}
	}
	w.due = time.Now().Add(rest)
	w.update(func(s *signs) { s.confirmed = t.now.Since })
	return nil
}

// untilHeard returns a context that ends at the host's next sign of life, so that a silent device doesn't delay that.
func (l *loop) untilHeard(ctx context.Context, w *watch, since time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	l.tasks.Go(func() {
		defer cancel()
		for !w.get().alive.After(since) {
			if loops.Sleep(ctx, glance) != nil {
				return
			}
		}
	})
	return ctx, cancel
}

// findLife asks the members and the devices of the proof about a fenced host. It returns a sign of life, or "".
func (t *turn) findLife(ctx context.Context) string {
	if sign := t.askAll(ctx, t.host, glance).signOfLife(); sign != "" {
		return sign
	}
	for _, d := range t.state().FenceDevices(t.host) {
		switch {
		case !slices.Contains(t.now.Proof, d.ID):
		case d.IsLease(): // One that is merely not shown as expired, as after a cleanup of its directory, is no sign.
			if probe, err := t.probeLease(ctx, t.host, d); err == nil && !probe.Expired && !probe.Undecided {
				return "lease: " + probe.Evidence
			}
		default:
			if dead, shown, err := t.read(ctx, t.host, d); err == nil && !dead {
				return shown
			}
		}
	}
	return ""
}
