package planner

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestSwappedAddressesAreRefusedEvenForEmptyHosts(t *testing.T) {
	s := fleetSpec(2)
	s.Hosts[0].URI, s.Hosts[1].URI = "sim://a", "sim://b"
	w := newTestFleet(t, s)
	w.converge(s)
	w.obs.Hosts["host.h1"], w.obs.Hosts["host.h2"] = w.obs.Hosts["host.h2"], w.obs.Hosts["host.h1"]
	p := w.plan(edit(s, func(s *spec.Spec) { s.Hosts[0].URI, s.Hosts[1].URI = "sim://b", "sim://a" }), plan.Options{})
	if text := fmt.Sprint(p.Errors); p.Blocked() == nil || !strings.Contains(text, "That machine is h2") ||
		strings.Contains(text, "takeover") {
		t.Errorf("errors: %s", text)
	}
}

func TestUnmountedStorageIsNotTakenForLost(t *testing.T) {
	w, _, in, _ := singleInstance(t)
	in = new(*in)
	in.Disks = []state.Disk{{Role: "root", Path: path.Join(in.Pool.Dir(), "root.qcow2")}}
	w.st.Instances = w.st.Instances.With(string(in.Address), in)
	seen := w.obs.Hosts[in.Host]
	seen.Domains[0].Power, seen.Domains[0].Disks = observed.PowerOff, []string{in.Disks[0].Path}
	seen.Idle = []observed.IdlePool{{Path: in.Pool.Dir(), Why: "something isn't mounted", Lost: true}}
	p := w.replan()
	if text := fmt.Sprint(p.Warnings); len(p.Operations) > 0 || !strings.Contains(text, "Mount "+in.Pool.Dir()) ||
		strings.Contains(text, "rebuild") {
		t.Errorf("operations %+v, warnings %s", p.Operations, text)
	}
	seen.Idle = nil
	if len(w.replan().Operations) != 1 {
		t.Error("it isn't started once its storage is mounted")
	}
}
