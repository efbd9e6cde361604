package sim

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A simulated switch accepts any agent. With the option plug it is an outlet that feeds one of its host's supplies, and
// the host has power while any outlet is on. Without that option it is the host's BMC, whose plug is "".
const plugOption = "plug"

// SwitchFault is the way in which a power switch goes wrong.
type SwitchFault string

// The faults of switches.
const (
	SwitchWorks  SwitchFault = "works"
	SwitchSilent SwitchFault = "silent" // every call fails after Options.SwitchWait
	SwitchDies   SwitchFault = "dies"   // silent while its host is down
	SwitchStuck  SwitchFault = "stuck"  // accepts commands and does nothing
	SwitchLate   SwitchFault = "late"   // accepts commands and obeys them SwitchDelay later
	SwitchLies   SwitchFault = "lies"   // like SwitchStuck, but always reports off
)

// SwitchDelay is the delay of SwitchLate, which TimeScale doesn't affect.
const SwitchDelay = hypervisor.SwitchTimeout * 2 / 3

var (
	_ hypervisor.Switches = (*World)(nil)
	_ hypervisor.Prober   = (*conn)(nil)
)

// SetSwitchFault sets the fault of a host's outlet, or of its BMC for the plug "".
func (w *World) SetSwitchFault(name, plug string, f SwitchFault) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.SwitchFaults = orEmpty(h.SwitchFaults)
		h.SwitchFaults[plug] = f
		t.logHost(h)
	})
}

// SwitchFault returns what SetSwitchFault has set.
func (w *World) SwitchFault(name, plug string) SwitchFault {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.host(name).SwitchFaults[plug], SwitchWorks)
}

// AddSupply connects a host to an outlet, and switches that on. The first call to an outlet does that too.
func (w *World) AddSupply(name, plug string) {
	w.transact(func(t *txn) { t.setSwitch(w.host(name), plug, true) })
}

// isFed reports whether any of the host's supplies has power.
func (h *host) isFed() bool {
	for _, on := range h.Outlets {
		if on {
			return true
		}
	}
	return len(h.Outlets) == 0
}

// CheckSwitch accepts every switch of a simulated host.
func (w *World) CheckSwitch(_ context.Context, s hypervisor.Switch) error {
	_, err := hostName(s.Host.URI)
	return err
}

// ReadSwitch returns the state of an outlet, or for a BMC whether its host is on.
func (w *World) ReadSwitch(ctx context.Context, s hypervisor.Switch) (on bool, err error) {
	err = w.callSwitch(ctx, s, func(_ *txn, h *host, plug string) {
		on = h.SwitchFaults[plug] != SwitchLies && (h.Outlets[plug] || plug == "" && h.Condition != Down)
	})
	return on, err
}

// SetSwitch switches an outlet or a host. A host that gets its power back is Up, whatever it was before.
func (w *World) SetSwitch(ctx context.Context, s hypervisor.Switch, on bool) error {
	return w.callSwitch(ctx, s, func(t *txn, h *host, plug string) {
		switch h.SwitchFaults[plug] {
		case SwitchStuck, SwitchLies:
		case SwitchLate:
			w.schedule.Add(t.now.Add(SwitchDelay), func(t *txn) { t.setSwitch(h, plug, on) })
		default:
			t.setSwitch(h, plug, on)
		}
	})
}

func (t *txn) setSwitch(h *host, plug string, on bool) {
	if wasFed := h.isFed(); plug != "" {
		h.Outlets = orEmpty(h.Outlets)
		h.Outlets[plug] = on
		if t.logHost(h); h.isFed() == wasFed {
			return
		}
	}
	if !on {
		t.setCondition(h, Down)
	} else if h.Condition == Down && h.isFed() {
		t.setCondition(h, Up)
	}
}

// callSwitch runs op as one transaction, unless the switch is silent.
func (w *World) callSwitch(ctx context.Context, s hypervisor.Switch, op func(t *txn, h *host, plug string)) error {
	name, err := hostName(s.Host.URI)
	if err != nil {
		return err
	}
	if err := w.pause(ctx, w.opts.Switch); err != nil {
		return err
	}
	silent := false
	w.transact(func(t *txn) {
		h, plug := w.host(name), s.Options[plugOption]
		if _, known := h.Outlets[plug]; !known && plug != "" {
			t.setSwitch(h, plug, true)
		}
		f := h.SwitchFaults[plug]
		silent = w.closed || f == SwitchSilent || f == SwitchDies && h.Condition == Down || plug == "" && !h.isFed()
		if !silent {
			op(t, h, plug)
		}
	})
	if !silent {
		return nil
	}
	_ = w.pause(ctx, w.opts.SwitchWait) // The call fails either way.
	return fmt.Errorf("the simulated switch of %s doesn't answer", name)
}

// pause waits for work of d, or until ctx ends.
func (w *World) pause(ctx context.Context, d time.Duration) error {
	if d > 0 {
		_ = loop.Sleep(ctx, w.scaled(d))
	}
	return ctx.Err()
}

// Probe finds a host silent if it is down or cut off. It takes no time and draws no fault.
func (c *conn) Probe(ctx context.Context, _ time.Duration) (hypervisor.Speaker, error) {
	return c.world.HostTruth(c.name).SpeakerFor(c.client), ctx.Err()
}
