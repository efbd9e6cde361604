package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestApprovalCoversOneReboot(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	reboot := func(a spec.Address) plan.Options {
		return plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: a}}}
	}
	seen := w.plan(s, reboot("instance.a"))
	approval := Approval{Options: reboot("instance.a"), Digest: seen.Digest}
	for _, rebooted := range []spec.Address{"instance.b", "instance.a"} {
		w.approve(s, reboot(rebooted))
		w.run()
		now := w.plan(s, approval.Options)
		approval.Base = now.Base
		if approval.Covers(w.st, now) != (rebooted == "instance.b") {
			t.Errorf("wrong verdict after a reboot of %s", rebooted)
		}
	}
}

func TestReviewedDestinationMustStillSuit(t *testing.T) {
	for policy, isKept := range map[spec.Policy]bool{"": true, spec.SoftAntiAffinity: false, spec.AntiAffinity: false} {
		a, b := inst("a", "small"), inst("b", "small")
		s := fleetSpec(2)
		if policy != "" {
			s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: policy}}
			a.Group, b.Group = "server_group.g", "server_group.g"
		}
		s = edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, a) })
		w := newTestFleet(t, s)
		w.converge(s)
		p := w.plan(edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, b) }),
			plan.Options{Destinations: map[spec.Address]spec.Address{b.Address: w.at(a.Address)}})
		if to := p.Operations[0].To; (to == w.at(a.Address)) != isKept {
			t.Errorf("policy %q: b goes to %s, and a is on %s", policy, to, w.at(a.Address))
		}
	}
}
