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

func (l *clientLab) rootDisk(id string) string { return l.server(id).Have.Disks[0].Path }

func (l *clientLab) rebuild(id string, image spec.Address) {
	l.t.Helper()
	v := l.view()
	l.must(v.Rebuild(l.t.Context(), id, cloud.Rebuild{Image: v.IDOf(image)}))
}

// TestAnArchiveUndoesNothingThatClientsDidSince restores archives from before and from the middle of a client's
// changes. After the takeover, the client's next request must do only what it asks for.
func TestAnArchiveUndoesNothingThatClientsDidSince(t *testing.T) {
	for _, moment := range []string{"wanted", "built", "rebuilding"} {
		t.Run(moment, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newClientLab(t, 2, false)
				l.spec.Images = append(l.spec.Images, spec.Image{
					Address: "image.alpine", Name: "alpine", Location: "/alpine.qcow2", Format: "qcow2",
					Checksum: "sha256:" + strings.Repeat("1", 64),
				})
				l.lead()
				defer l.crash()
				archives := map[string]state.State{}
				id := l.launch("flavor.small")
				archives["wanted"] = l.rec.State()
				l.becomes(id, "ACTIVE")
				archives["built"] = l.rec.State()
				l.rebuild(id, "image.alpine")
				archives["rebuilding"] = l.rec.State()
				l.becomes(id, "ACTIVE")
				v := l.view()
				l.must(v.Resize(t.Context(), id, v.IDOf("flavor.large"), nil))
				l.becomes(id, "VERIFY_RESIZE")
				l.must(l.view().Confirm(t.Context(), id))
				l.becomes(id, "ACTIVE")
				disk := l.rootDisk(id)

				l.crash()
				l.restore(archives[moment])
				l.kill()
				l.lead()
				time.Sleep(time.Minute)
				l.must(l.c.Takeover(t.Context(), nil, nil, "test"))
				time.Sleep(time.Minute)
				l.must(l.view().Change(t.Context(), id, cloud.Stop, nil))
				s := l.becomes(id, "SHUTOFF")
				if l.rootDisk(id) != disk || s.Have.Flavor != "flavor.large" || s.Want.Image != "image.alpine" {
					t.Errorf("it has %+v and wants %+v\n%s", s.Have, s.Want, l.dump())
				}
				l.checkNoViolations()
			})
		})
	}
}

func TestAServerToRestoreIsNotCreatedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		id := l.launch("flavor.small")
		l.becomes(id, "ACTIVE")
		disk := l.rootDisk(id)
		l.must(l.view().Delete(t.Context(), id))
		time.Sleep(5 * time.Minute)
		l.stopLoops()
		l.must(l.view().Restore(t.Context(), id))
		p, _, err := l.c.Plan(t.Context(), nil, plan.Options{Tenant: "shop"})
		if l.must(err); len(p.Operations) > 0 {
			t.Errorf("a plan for other changes has %+v", p.Changes)
		}
		l.kill()
		l.lead()
		defer l.crash()
		if l.becomes(id, "ACTIVE"); l.rootDisk(id) != disk {
			t.Errorf("it came back with %s", l.rootDisk(id))
		}
	})
}

func TestARebuildWaitsForItsHostAndShowsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		defer l.crash()
		id := l.launch("flavor.small")
		l.becomes(id, "ACTIVE")
		disks := []string{l.rootDisk(id)}
		l.world.SetCondition("kvm1", sim.Cut)
		l.rebuild(id, "image.debian")
		time.Sleep(5 * time.Minute)
		l.world.SetCondition("kvm1", sim.Up)
		l.becomes(id, "ACTIVE")
		disks = append(disks, l.rootDisk(id))

		remove := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
		l.rebuild(id, "image.debian")
		l.becomes(id, "ERROR")
		remove()
		l.rebuild(id, "image.debian")
		l.becomes(id, "ACTIVE")
		if disks = append(disks, l.rootDisk(id)); len(slices.Compact(disks)) != 3 {
			t.Errorf("root disks: %q", disks)
		}
	})
}
