package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// backUp asks for a backup of a server, of which one is to be kept.
func (f *clientFleet) backUp(server string) string {
	f.t.Helper()
	id, err := f.view().Snapshot(f.t.Context(), server,
		cloud.NewSnapshot{Name: "b", Backup: &cloud.Backup{Rotation: 1}})
	f.must(err)
	return id
}

// wantImages fails unless each image has its status. The empty status means that it is gone.
func (f *clientFleet) wantImages(want map[string]cloud.ImageStatus) {
	f.t.Helper()
	for id, status := range want {
		if image, err := f.view().Image(id); err == nil && image.Status != status || err != nil && status != "" {
			f.t.Fatalf("image %s is %+v, %v; want %q\n%s", id, image, err, status, f.dump())
		}
	}
}

func TestAClientsBackupThatFailsCostsNoEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		f.lead()
		defer f.crash()
		server := f.launch("flavor.small")
		f.becomes(server, "ACTIVE")
		first := f.backUp(server)
		f.becomes(server, "ACTIVE")

		remove := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyDisk"})
		failed := f.backUp(server)
		f.becomes(server, "ACTIVE")
		remove()
		f.must(f.view().Change(t.Context(), server, cloud.Stop, nil))
		f.becomes(server, "SHUTOFF")
		f.wantImages(map[string]cloud.ImageStatus{first: cloud.ImageActive, failed: ""})

		f.world.SetCondition("kvm1", sim.Cut)
		last := f.backUp(server)
		if v := f.view(); v.Rebuild(t.Context(), server, cloud.Rebuild{Image: v.IDOf("image.debian")}) == nil {
			t.Error("a rebuild is taken before the disk is copied")
		}
		f.world.SetCondition("kvm1", sim.Up)
		f.becomes(server, "SHUTOFF")
		f.wantImages(map[string]cloud.ImageStatus{first: "", last: cloud.ImageActive})

		f.world.SetCondition("kvm1", sim.Cut)
		for _, id := range []string{f.backUp(server), last} { // The first is deleted before it is taken.
			f.must(f.view().DeleteImage(t.Context(), id))
		}
		f.world.SetCondition("kvm1", sim.Up)
		f.becomes(server, "SHUTOFF")
		if st := f.rec.State(); st.Snapshots.Len() > 0 || st.Objects.Len() > 2 { // the server and its group
			t.Errorf("%d snapshots and %d objects are left\n%s", st.Snapshots.Len(), st.Objects.Len(), f.dump())
		}
		f.checkInvariants()
	})
}
