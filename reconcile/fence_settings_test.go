package reconcile_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

type pickySwitches struct {
	hypervisor.Switches
	refusal error
}

func (s *pickySwitches) CheckSwitch(context.Context, hypervisor.Switch) error { return s.refusal }

func TestWrongFenceSettingsBlockOnlyThePlanThatPutsThemToUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		switches := &pickySwitches{f.world, hypervisor.ErrSwitchSettings}
		f.opts.Switches = switches
		f.startController()
		defer f.kill()
		f.spec.Hosts[0].Fence = &spec.Fence{Agent: "fence_ipmilan"}
		f.apply()
		f.spec.Fencing.Enabled = true
		if m := f.plan().Blocked(); m == nil || m.Code != plan.CodeFenceDevice {
			t.Errorf("enabled: %v", m)
		}
		switches.refusal = hypervisor.ErrNoAgent
		if p := f.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "not installed") {
			t.Errorf("without the agent: %v, %v", p.Errors, p.Warnings)
		}
		checks, err := f.c.Doctor(t.Context(), &f.spec)
		if !strings.Contains(fmt.Sprint(checks), "install fence-agents") {
			t.Errorf("doctor: %v, %v", checks, err)
		}
		f.apply()
		switches.refusal = hypervisor.ErrSwitchSettings
		if m := f.plan().Blocked(); m != nil {
			t.Errorf("in use: %v", m)
		}
	})
}
