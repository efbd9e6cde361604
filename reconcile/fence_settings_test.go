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
		l := newLab(t, 1, false)
		switches := &pickySwitches{l.world, hypervisor.ErrSwitchSettings}
		l.opts.Switches = switches
		l.startController()
		defer l.kill()
		l.spec.Hosts[0].Fence = &spec.Fence{Agent: "fence_ipmilan"}
		l.apply()
		l.spec.Fencing.Enabled = true
		if m := l.plan().Blocked(); m == nil || m.Code != plan.CodeFenceDevice {
			t.Errorf("enabled: %v", m)
		}
		switches.refusal = hypervisor.ErrNoAgent
		if p := l.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "not installed") {
			t.Errorf("without the agent: %v, %v", p.Errors, p.Warnings)
		}
		checks, err := l.c.Doctor(t.Context(), &l.spec)
		if !strings.Contains(fmt.Sprint(checks), "install fence-agents") {
			t.Errorf("doctor: %v, %v", checks, err)
		}
		l.apply()
		switches.refusal = hypervisor.ErrSwitchSettings
		if m := l.plan().Blocked(); m != nil {
			t.Errorf("in use: %v", m)
		}
	})
}
