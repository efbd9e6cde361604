package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// backUp asks for a backup of a server, of which one is to be kept.
func (l *clientLab) backUp(server string) string {
	l.t.Helper()
	id, err := l.view().Snapshot(l.t.Context(), server,
		cloud.NewSnapshot{Name: "b", Backup: &cloud.Backup{Rotation: 1}})
	l.must(err)
	return id
}

// wantImages fails unless each image has its status. The empty status means that it is gone.
func (l *clientLab) wantImages(want map[string]cloud.ImageStatus) {
	l.t.Helper()
	for id, status := range want {
		if image, err := l.view().Image(id); err == nil && image.Status != status || err != nil && status != "" {
			l.t.Fatalf("image %s is %+v, %v; want %q\n%s", id, image, err, status, l.dump())
		}
	}
}

func TestAClientsBackupThatFailsCostsNoEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		l.lead()
		defer l.crash()
		server := l.launch("flavor.small")
		l.becomes(server, "ACTIVE")
		first := l.backUp(server)
		l.becomes(server, "ACTIVE")

		remove := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyDisk"})
		failed := l.backUp(server)
		l.becomes(server, "ACTIVE")
		remove()
		l.must(l.view().Change(t.Context(), server, cloud.Stop, nil))
		l.becomes(server, "SHUTOFF")
		l.wantImages(map[string]cloud.ImageStatus{first: cloud.ImageActive, failed: ""})

		l.world.SetCondition("kvm1", sim.Cut)
		last := l.backUp(server)
		if v := l.view(); v.Rebuild(t.Context(), server, cloud.Rebuild{Image: v.IDOf("image.debian")}) == nil {
			t.Error("a rebuild is taken before the disk is copied")
		}
		l.world.SetCondition("kvm1", sim.Up)
		l.becomes(server, "SHUTOFF")
		l.wantImages(map[string]cloud.ImageStatus{first: "", last: cloud.ImageActive})

		l.world.SetCondition("kvm1", sim.Cut)
		for _, id := range []string{l.backUp(server), last} { // The first is deleted before it is taken.
			l.must(l.view().DeleteImage(t.Context(), id))
		}
		l.world.SetCondition("kvm1", sim.Up)
		l.becomes(server, "SHUTOFF")
		if st := l.rec.State(); st.Snapshots.Len() > 0 || st.Objects.Len() > 2 { // the server and its group
			t.Errorf("%d snapshots and %d objects are left\n%s", st.Snapshots.Len(), st.Objects.Len(), l.dump())
		}
		l.checkInvariants()
	})
}
