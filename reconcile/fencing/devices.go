package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// reportsOff is the problem of a switch that can prove nothing.
const reportsOff = "it reports off while the host answers: switch it on, or see whether it belongs to another machine"

// Check reads one device of a host. leases is the spec's directory for them. ok is false if the host doesn't answer
// afterwards, because the result then says nothing about the device.
func (f *Fencer) Check(
	ctx context.Context, h *spec.Host, leases string, d state.FenceDevice,
) (check state.FenceCheck, ok bool) {
	if _, err := f.ping(ctx, h, hypervisor.SwitchTimeout); err != nil {
		return d.FenceCheck, false
	}
	if d.IsLease() {
		check = f.checkLease(ctx, h, leases, d.FenceCheck)
	} else {
		check = f.checkSwitch(ctx, h, d)
	}
	check.Problem = shorten(check.Problem)
	_, err := f.ping(ctx, h, hypervisor.SwitchTimeout)
	return check, err == nil
}

func (f *Fencer) checkSwitch(ctx context.Context, h *spec.Host, d state.FenceDevice) state.FenceCheck {
	s, err := f.switchOf(h, d)
	if err == nil {
		err = f.env.Switches.CheckSwitch(ctx, s)
	}
	var on bool
	if err == nil {
		on, err = f.env.Switches.ReadSwitch(ctx, s)
	}
	switch {
	case err == nil && on:
		d.Trusted, d.Problem = true, ""
	case err == nil:
		d.Trusted, d.Problem = false, reportsOff
	case d.Problem != reportsOff: // Silence doesn't clear a switch that has lied.
		d.Problem = err.Error()
	}
	return d.FenceCheck
}

func (f *Fencer) checkLease(ctx context.Context, h *spec.Host, dir string, check state.FenceCheck) state.FenceCheck {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	leases, err := f.leasesOf(ctx, h)
	var id string
	if err == nil {
		id, err = leases.CheckLease(ctx, dir)
	}
	check.Trusted, check.Problem, check.Lease = err == nil, "", cmp.Or(id, check.Lease)
	if err != nil {
		check.Problem = err.Error()
	}
	return check
}

// leaseTimeout limits a call about a lease, which hangs if the storage does.
const leaseTimeout = 5 * time.Minute

func (f *Fencer) leasesOf(ctx context.Context, h *spec.Host) (hypervisor.Leases, error) {
	conn, err := f.env.Fleet.Connect(ctx, h)
	if leases, ok := conn.(hypervisor.Leases); ok || err != nil {
		return leases, err
	}
	return nil, hypervisor.ErrUnsupported
}

// leaseOf returns a host's lease, if it has a trusted one.
func leaseOf(st state.State, h *spec.Host) (state.FenceDevice, bool) {
	if all := st.FenceDevices(h); len(all) > 0 {
		last := all[len(all)-1]
		return last, last.IsLease() && last.Trusted
	}
	return state.FenceDevice{}, false
}

// probeLease reads a host's lease through the first other host that can.
func (f *Fencer) probeLease(ctx context.Context, h *spec.Host, d state.FenceDevice) (hypervisor.LeaseProbe, error) {
	st := f.state()
	failure, witnesses := errors.New("no other host with a lease is up"), listWitnesses(st, h)
	for _, witness := range witnesses[:min(len(witnesses), 3)] {
		leases, err := f.leasesOf(ctx, witness)
		var probe hypervisor.LeaseProbe
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
			probe, err = leases.ProbeLease(ctx, st.Whole().Fencing.Leases, d.Lease)
			cancel()
		}
		if err == nil {
			return probe, nil
		}
		failure = err
	}
	return hypervisor.LeaseProbe{}, failure
}

// listWitnesses returns the hosts that could read the lease of h. Drained ones come last, because they may be off.
func listWitnesses(st state.State, h *spec.Host) []*spec.Host {
	var working, drained []*spec.Host
	for i := range st.Whole().Hosts {
		other := &st.Whole().Hosts[i]
		switch own, _ := leaseOf(st, other); {
		case own.Lease == "", other.URI == h.URI, !isWatched(st, other), st.FencingOf(other).Stage != state.HostUp:
		case st.IsDrained(other):
			drained = append(drained, other)
		default:
			working = append(working, other)
		}
	}
	return append(working, drained...)
}

func (f *Fencer) switchOf(h *spec.Host, d state.FenceDevice) (hypervisor.Switch, error) {
	s := hypervisor.Switch{Host: f.env.Fleet.Target(h), Agent: d.Agent, Options: map[string]string{}}
	if f.env.Switches == nil {
		return s, errors.New("this process runs no fence agents")
	}
	for name, secret := range d.Options {
		text, err := f.env.Unseal(secret)
		if err != nil {
			return s, fmt.Errorf("its options can't be unsealed: %w", err)
		}
		s.Options[name] = text
	}
	return s, nil
}

func (f *Fencer) setPower(ctx context.Context, h *spec.Host, d state.FenceDevice, on bool) error {
	s, err := f.switchOf(h, d)
	if err != nil {
		return err
	}
	err = f.env.Switches.SetSwitch(ctx, s, on)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w, so it is unknown whether the power was switched", err)
	}
	return err
}

// read reports whether a device shows that the host's guests are dead, and what it showed.
func (f *Fencer) read(ctx context.Context, h *spec.Host, d state.FenceDevice) (dead bool, shown string, err error) {
	if d.IsLease() {
		probe, err := f.probeLease(ctx, h, d)
		return err == nil && probe.Expired, "lease: " + probe.Evidence, err
	}
	s, err := f.switchOf(h, d)
	if err != nil {
		return false, "", err
	}
	if on, err := f.env.Switches.ReadSwitch(ctx, s); on || err != nil {
		return false, d.Name + " reports that the power is on", err
	}
	return true, d.Name + " reports that the power is off", nil
}

// levelsOf returns the levels of a host whose devices are all usable.
func levelsOf(st state.State, h *spec.Host, usable func(state.FenceDevice) bool) [][]state.FenceDevice {
	return slices.DeleteFunc(state.FenceLevels(st.FenceDevices(h)), func(level []state.FenceDevice) bool {
		return slices.ContainsFunc(level, func(d state.FenceDevice) bool { return !usable(d) })
	})
}

func namesOf(level []state.FenceDevice) string {
	names := make([]string, len(level))
	for i, d := range level {
		names[i] = d.Name
	}
	return strings.Join(names, " and ")
}
