package fencing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// CheckSettings checks the agent and the options of a switch, without contacting it.
func (f *Fencer) CheckSettings(ctx context.Context, h *spec.Host, d state.FenceDevice) error {
	s, err := f.switchOf(h, d)
	if err != nil {
		return err
	}
	return f.env.Switches.CheckSwitch(ctx, s)
}

// ReadPower fails unless this machine can read a switch, whatever that reports.
func (f *Fencer) ReadPower(ctx context.Context, h *spec.Host, d state.FenceDevice) error {
	s, err := f.switchOf(h, d)
	if err == nil {
		_, err = f.env.Switches.ReadSwitch(ctx, s)
	}
	return err
}

// ReviewPlan checks the settings of the switches that a proposed spec puts to use. Those in use are left to the hourly
// check, so that an upgrade of the agents can't block an unrelated apply.
func (f *Fencer) ReviewPlan(ctx context.Context, st state.State, proposed *spec.Spec, plan *plan.Plan) {
	if !proposed.Fencing.Enabled || f.env.Switches == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.SwitchTimeout)
	defer cancel()
	inUse, told := map[string]bool{}, map[string]bool{}
	for i := 0; i < len(st.Whole().Hosts) && st.Whole().Fencing.Enabled; i++ {
		for _, d := range st.FenceDevices(&st.Whole().Hosts[i]) {
			inUse[d.ID] = true
		}
	}
	isExempt := func(d state.FenceDevice) bool { return d.IsLease() || inUse[d.ID] }
	for i := range proposed.Hosts {
		h := &proposed.Hosts[i]
		for _, d := range slices.DeleteFunc(st.FenceDevices(h), isExempt) {
			err := f.CheckSettings(ctx, h, d)
			if key := fmt.Sprint(h.Address.Block(), d.Name); !told[key] {
				told[key] = f.warnOfLongWaits(plan, h, d)
			}
			key := fmt.Sprint(h.Address.Block(), d.Name, errors.Is(err, hypervisor.ErrSwitchSettings))
			if err != nil && !told[key] {
				told[key] = true
				reportSettings(plan, h, d, err)
			}
		}
	}
}

// warnOfLongWaits warns of an option that lets an agent wait for longer than it may run, and reports whether it did.
// That time can't follow the options, because every leader must know when the agents of earlier ones have ended.
func (f *Fencer) warnOfLongWaits(p *plan.Plan, h *spec.Host, d state.FenceDevice) bool {
	s, _ := f.switchOf(h, d) // CheckSettings reports the error.
	for _, name := range slices.Sorted(maps.Keys(s.Options)) {
		key := spec.FenceOptionKey(name)
		seconds, _ := strconv.ParseFloat(s.Options[name], 64)
		if (strings.HasSuffix(key, "_timeout") || key == "power_wait") && seconds >= hypervisor.SwitchTimeout.Seconds() {
			p.Warnings = append(p.Warnings, plan.Message{
				Code: plan.CodeFenceDevice, Address: h.Address, Source: h.Source,
				Summary: fmt.Sprintf("%s of %s is ended within a minute, before its %s has passed", d.Name, h.Name, name),
				Detail:  []string{"Set it to less than 60. If the power goes off later, the next attempt reads that back."},
			})
			return true
		}
	}
	return false
}

func reportSettings(p *plan.Plan, h *spec.Host, d state.FenceDevice, err error) {
	m := plan.Message{
		Code: plan.CodeFenceDevice, Address: h.Address, Source: h.Source,
		Summary: fmt.Sprintf("%s of %s can't be used: %v", d.Name, h.Name, err),
		Detail:  []string{"`novaplan doctor` says what to do."},
	}
	m.Blocks = errors.Is(err, hypervisor.ErrSwitchSettings)
	if m.Blocks {
		m.Detail = []string{"Correct the fence block. man " + d.Agent + " lists the options."}
		p.Errors = append(p.Errors, m)
	} else {
		p.Warnings = append(p.Warnings, m)
	}
}
