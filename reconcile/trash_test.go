package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// purge deletes everything in the trash now.
func (l *lab) purge(name string) (planner.PurgeResult, error) {
	l.t.Helper()
	e := planner.PurgeRequest{Confirmed: name, By: "joe", Request: "now"}
	for id := range l.rec.State().Trash.All() {
		e.Trash = append(e.Trash, id)
	}
	return l.c.EmptyTrash(l.t.Context(), e)
}

// TestPurge: only trash that is confirmed by name is deleted at once.
func TestPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		l.wantInstances(0)
		l.apply()
		all, err := l.c.Trash(t.Context())
		if err != nil || len(all) != 2 || all[0].Back != "novaplan undelete 'instance.vm[0]'" || all[0].Bytes <= 0 {
			t.Fatalf("%v %+v", err, all)
		}
		for _, wrong := range []string{"", "shop", "instance.vm[0]", "kvm1"} {
			if _, err := l.purge(wrong); err == nil {
				t.Errorf("%q was taken for the name of both", wrong)
			}
		}
		if n := l.rec.State().Trash.Len(); n != 2 {
			t.Fatalf("%d are left", n)
		}
		done, err := l.purge("default")
		if err != nil || len(done.Deleted) != 2 || l.rec.State().Trash.Len() != 0 || l.hasFile(all[0].Disks[0].Path) {
			t.Errorf("%v %+v", err, done)
		}
		who := ""
		for _, e := range l.rec.State().History.All() {
			if e.Kind == "trash" && strings.Contains(e.Message, `typing "default"`) {
				who += e.By
			}
		}
		if who != "joejoejoe" { // the confirmation and its deletions
			t.Errorf("the history names %q", who)
		}
		l.checkInvariants()
	})
}

// TestWhatIsNotPurged: a file isn't purged if it backs a disk or is being restored. On an unreachable host the purge
// happens when the host returns, even after a clock jump.
func TestWhatIsNotPurged(t *testing.T) {
	for _, why := range []string{"overlay", "silent"} {
		t.Run(why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				root := l.root("instance.vm[0]")
				l.wantInstances(0)
				l.apply()
				switch why {
				case "overlay":
					_, err := l.world.OpenDirect("kvm1").CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms"},
						hypervisor.VolumeSpec{
							Name: "mine-image.qcow2", Format: "qcow2", Bytes: 20 << 30, BackingPath: root,
							BackingFormat: "qcow2",
						})
					if err != nil {
						t.Fatal(err)
					}
				case "silent":
					l.world.SetCondition("kvm1", sim.Cut)
				}
				done, err := l.purge("default")
				if err != nil || len(done.Deleted) > 0 || len(done.Kept) != 1 {
					t.Fatalf("%v %+v", err, done)
				}
				if why == "overlay" {
					l.wantInstances(1) // the purge was not accepted
					ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
					l.apply()
					if l.root("instance.vm[0]") != root {
						t.Error("it doesn't come back")
					}
					return
				}
				l.world.SetCondition("kvm1", sim.Up)
				if err := l.c.Housekeeping(t.Context()); err != nil || l.hasFile(root) ||
					l.rec.State().Trash.Len() != 0 {
					t.Errorf("%v: when it answers: there: %t", err, l.hasFile(root))
				}
			})
		})
	}
}

// TestPurgeOfADiskAndItsLayer: the entry lists the disk first, which can't be deleted while the layer stands on it.
func TestPurgeOfADiskAndItsLayer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		left, below := state.ReplicaLeftovers{Instance: in.Address, UUID: in.UUID}, hypervisor.Volume{}
		for _, role := range []hypervisor.DiskRole{hypervisor.DiskRoot, disk.RoleTop + "0"} {
			var err error
			below, err = l.world.OpenDirect("kvm1").CreateVolume(t.Context(), disk.HostPool(in.Pool),
				hypervisor.VolumeSpec{
					Name: disk.MovedName(in.UUID, role, 7, "abcdefghij", "qcow2"), Format: "qcow2", Bytes: 20 << 30,
					BackingPath: below.Path, BackingFormat: below.Format,
				})
			if err != nil {
				t.Fatal(err)
			}
			left.Files = append(left.Files, state.ReplicaFile{Host: in.Host, Pool: in.Pool, Path: below.Path})
		}
		restore := &state.RecordFound{Known: true, Leftovers: []state.ReplicaLeftovers{left}}
		if err := commit.One(t.Context(), l.rec, state.Command{Restore: restore}); err != nil {
			t.Fatal(err)
		}
		done, err := l.purge("default")
		if err != nil || len(done.Deleted) != 1 || l.hasFile(left.Files[0].Path) {
			t.Errorf("%v %+v", err, done)
		}
	})
}
