package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// withImport returns a spec with a volume that is filled from a file.
func withImport(s *spec.Spec, digest string) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Volumes = []spec.Volume{{
			Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p", TrashRetention: spec.DefaultTrashRetention,
			Location: "/fleet/erp.qcow2", Written: "erp.qcow2", Format: "qcow2", Digest: digest,
		}}
	})
}

// failFirst approves a plan, and lets its first operation fail.
func (w *testFleet) failFirst(s *spec.Spec, o plan.Options) {
	id := w.approve(s, o).Operations[0].ID
	w.start(id)
	w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "it has failed"}})
}

// The record forgets old operations, so the failure may be all that it still knows of the volume.
func TestFailedUndeleteHidesNoRefill(t *testing.T) {
	none := fleetSpec(2)
	with := withImport(none, "")
	w := newTestFleet(t, with)
	w.converge(with)
	w.converge(none)
	for id := range w.st.Operations.All() {
		w.st.Operations = w.st.Operations.Without(id)
	}
	w.failFirst(with, plan.Options{})
	for id := range w.st.Trash.All() {
		w.st.Trash = w.st.Trash.Without(id)
	}
	p := w.plan(with, plan.Options{Unasked: true})
	if !strings.Contains(fmt.Sprint(p.Warnings), "is filled again") || Judge(p, Policy{Auto: AutoAll}).Auto {
		t.Errorf("%+v\n%+v", p.Changes, p.Warnings)
	}
}

func TestSourceRemovedAfterAFailedImport(t *testing.T) {
	with := withImport(fleetSpec(2), "")
	w := newTestFleet(t, with)
	w.failFirst(with, plan.Options{})
	without := withImport(fleetSpec(2), "")
	without.Volumes[0].SetFile(spec.Image{})
	if p := w.plan(without, plan.Options{}); !strings.Contains(fmt.Sprint(p.Warnings), "is created empty") {
		t.Errorf("%+v\n%+v", p.Changes, p.Warnings)
	}
}

// A server that reads its own folder states no digest. It must not fill the volume from the upload of an old image.
func TestSourceTakesOnlyTheDigestOfAnAwaitedOne(t *testing.T) {
	digest := "sha256:" + strings.Repeat("12", 32)
	none := fleetSpec(2)
	for want, inForce := range map[string]*spec.Spec{
		digest: withImport(none, digest),
		"": edit(none, func(s *spec.Spec) {
			s.Images = []spec.Image{{
				Address: "image.old", Location: "/fleet/erp.qcow2", Written: "erp.qcow2", Digest: digest,
			}}
		}),
	} {
		st := state.State{Desired: state.NewDesired(inForce)}
		if got := withKnownSources(st, st.Desired.Index, withImport(none, ""), "").Volumes[0].Digest; got != want {
			t.Errorf("its digest is %q, want %q", got, want)
		}
	}
}

// A server holds back a snapshot that has just failed. A plan that ignored that would stop all other repairs.
func TestCloneWaitsForItsHeldSnapshot(t *testing.T) {
	s := withImport(fleetSpec(2), "")
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) {
		s.Volumes = append(s.Volumes,
			spec.Volume{Address: "volume.copy", Name: "copy", Size: 1024, Pool: "pool.p", SourceVolume: "volume.data"})
	})
	snapshot := w.plan(s, plan.Options{}).Operations[0].Snapshot.Address
	if p := w.plan(s, plan.Options{Hold: []spec.Address{snapshot}}); len(p.Operations) > 0 {
		t.Errorf("%+v", p.Changes)
	}
}
