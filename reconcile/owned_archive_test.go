package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func (f *clientFleet) rootDisk(id string) string { return f.server(id).Have.Disks[0].Path }

func (f *clientFleet) rebuild(id string, image spec.Address) {
	f.t.Helper()
	v := f.view()
	f.must(v.Rebuild(f.t.Context(), id, cloud.Rebuild{Image: v.IDOf(image)}))
}

// TestAnArchiveUndoesNothingThatClientsDidSince restores archives from before and from the middle of a client's
// changes. After the takeover, the client's next request must do only what it asks for.
func TestAnArchiveUndoesNothingThatClientsDidSince(t *testing.T) {
	for _, moment := range []string{"wanted", "built", "rebuilding"} {
		t.Run(moment, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newClientFleet(t, 2, false)
				f.spec.Images = append(f.spec.Images, spec.Image{
					Address: "image.alpine", Name: "alpine", Location: "/alpine.qcow2", Format: "qcow2",
					Checksum: "sha256:" + strings.Repeat("1", 64),
				})
				f.lead()
				defer f.crash()
				archives := map[string]state.State{}
				id := f.launch("flavor.small")
				archives["wanted"] = f.rec.State()
				f.becomes(id, "ACTIVE")
				archives["built"] = f.rec.State()
				f.rebuild(id, "image.alpine")
				archives["rebuilding"] = f.rec.State()
				f.becomes(id, "ACTIVE")
				v := f.view()
				f.must(v.Resize(t.Context(), id, v.IDOf("flavor.large"), nil))
				f.becomes(id, "VERIFY_RESIZE")
				f.must(f.view().Confirm(t.Context(), id))
				f.becomes(id, "ACTIVE")
				disk := f.rootDisk(id)

				f.crash()
				f.restore(archives[moment])
				f.kill()
				f.lead()
				time.Sleep(time.Minute)
				f.must(f.c.Takeover(t.Context(), nil, nil, "test"))
				time.Sleep(time.Minute)
				f.must(f.view().Change(t.Context(), id, cloud.Stop, nil))
				s := f.becomes(id, "SHUTOFF")
				if f.rootDisk(id) != disk || s.Have.Flavor != "flavor.large" || s.Want.Image != "image.alpine" {
					t.Errorf("it has %+v and wants %+v\n%s", s.Have, s.Want, f.dump())
				}
				f.checkNoViolations()
			})
		})
	}
}

func TestAServerToRestoreIsNotCreatedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		id := f.launch("flavor.small")
		f.becomes(id, "ACTIVE")
		disk := f.rootDisk(id)
		f.must(f.view().Delete(t.Context(), id))
		time.Sleep(5 * time.Minute)
		f.stopLoops()
		f.must(f.view().Restore(t.Context(), id))
		p, _, err := f.c.Plan(t.Context(), nil, plan.Options{Tenant: "shop"})
		if f.must(err); len(p.Operations) > 0 {
			t.Errorf("a plan for other changes has %+v", p.Changes)
		}
		f.kill()
		f.lead()
		defer f.crash()
		if f.becomes(id, "ACTIVE"); f.rootDisk(id) != disk {
			t.Errorf("it came back with %s", f.rootDisk(id))
		}
	})
}

func TestARebuildWaitsForItsHostAndShowsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		defer f.crash()
		id := f.launch("flavor.small")
		f.becomes(id, "ACTIVE")
		disks := []string{f.rootDisk(id)}
		f.world.SetCondition("kvm1", sim.Cut)
		f.rebuild(id, "image.debian")
		time.Sleep(5 * time.Minute)
		f.world.SetCondition("kvm1", sim.Up)
		f.becomes(id, "ACTIVE")
		disks = append(disks, f.rootDisk(id))

		remove := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
		f.rebuild(id, "image.debian")
		f.becomes(id, "ERROR")
		remove()
		f.rebuild(id, "image.debian")
		f.becomes(id, "ACTIVE")
		if disks = append(disks, f.rootDisk(id)); len(slices.Compact(disks)) != 3 {
			t.Errorf("root disks: %q", disks)
		}
	})
}
