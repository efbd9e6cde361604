package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestFailover(t *testing.T) {
	type world struct {
		*testFleet
		*plan.FailoverOptions
	}
	for want, change := range map[string]func(world){
		"[] [{instance.b 5 evacuated h2":       func(world) {},
		"no-room  instance.a fits on no other": func(world) {},
		"higher priority come first":           func(world) {},
		"[the applied spec doesn't enable":     func(w world) { w.st.Desired.Spec.Fencing.Enabled = false },
		"[no server watches the hosts]":        func(w world) { w.Served = false },
		"[it has no fence block":               func(w world) { w.Host = "host.h3" },
		"[storm brake: 2 of 3":                 func(w world) { w.silence("host.h3") },
		"[it is fenced already]":               func(w world) { w.switchOff("host.h1") },
		"[no running guest could":              func(w world) { w.switchOff("host.h2") },
		"instance.b 5 tied-to-host": func(w world) {
			w.st.Desired.Index.Instances["instance.b"].Host = "host.h1"
		},
		"[fence_ipmilan: silent]": func(w world) {
			w.Problems = map[string]string{w.st.FenceDevices(&w.st.Whole().Hosts[0])[0].ID: "silent"}
		},
		"instance.a 0 local-disks": func(w world) {
			w.alter("instance.a", func(in *state.Instance) { in.Pool.Shared = false })
		},
		"instance.b 5 no-backup": func(w world) {
			w.alter("instance.b", func(in *state.Instance) { in.Pool.Shared = false })
		},
	} {
		w, s := evacuationFleet(t, 3, []lostGuest{{1, 6, 0}, {1, 6, 5}, {2, 8, 0}, {3, 15, 0}}, func(s *spec.Spec) {
			s.Fencing.Enabled, s.Hosts[0].Fence = true, &spec.Fence{Agent: "fence_ipmilan"}
			s.Instances[1].OnHostLoss = spec.LossRestore
		})
		w.must(state.Command{NoteFenceChecks: &state.NoteFenceChecks{Host: "host.h1", URI: s.Hosts[0].URI,
			Checks: []state.FenceCheck{{ID: w.st.FenceDevices(&s.Hosts[0])[0].ID, Trusted: true}}}})
		o := plan.FailoverOptions{Host: "host.h1", Served: true}
		change(world{w, &o})
		if got := fmt.Sprint(FailoverOf(w.st, w.obs, w.now(), o)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

// checkForecast compares FailoverOf with the evacuation of each host.
func (w *testFleet) checkForecast() {
	w.t.Helper()
	for _, f := range FailoverOf(w.st, w.obs, w.now(), plan.FailoverOptions{}) {
		var back []string
		for _, g := range f.Guests {
			if g.To != "" {
				back = append(back, g.Address.Short())
			}
		}
		lost := []spec.Address{f.Host}
		p := Compute(w.st, w.obs, w.now(), plan.Options{Lose: lost, Evacuate: &plan.Evacuation{Of: lost}})
		if !slices.EqualFunc(back, p.Operations, func(a string, op state.Operation) bool {
			return a == op.Instance.Short()
		}) {
			w.t.Fatalf("foreseen %v, planned %s", f, describeOperations(p))
		}
	}
}
