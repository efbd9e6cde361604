package planner

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A blocklisted host's guest may have a write waiting for a disk that has gone to another host.
func TestNoGuestIsResumedOnAHostThatIsShutOut(t *testing.T) {
	for _, policy := range []spec.WhenStalled{"", spec.StalledResume} {
		for _, blocked := range []bool{false, true} {
			w, s, in, d := singleInstance(t)
			d.Power, d.PauseReason = observed.PowerPaused, observed.PausedByIOError
			h, _ := w.st.Hosts.Get(string(in.Host))
			h.Ceph = []state.CephClient{{Pool: "rbd:vms", Addresses: []string{"192.0.2.1"}, Blocked: blocked}}
			p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].OnIOError = policy }), plan.Options{})
			if (len(p.Operations) == 0) != blocked {
				t.Errorf("policy %q, blocklisted %v: %+v", policy, blocked, p.Operations)
			}
		}
	}
}
