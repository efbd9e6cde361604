package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// TestPurge: only trash that is confirmed by name is deleted at once.
func TestPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.wantInstances(0)
		f.apply()
		all, err := f.c.Trash(t.Context())
		if err != nil || len(all) != 2 || all[0].Back != "novaplan undelete 'instance.vm[0]'" || all[0].Bytes <= 0 {
			t.Fatalf("%v %+v", err, all)
		}
		for _, wrong := range []string{"", "shop", "instance.vm[0]", "kvm1"} {
			if _, err := f.purge(wrong); err == nil {
				t.Errorf("%q was taken for the name of both", wrong)
			}
		}
		if n := f.rec.State().Trash.Len(); n != 2 {
			t.Fatalf("%d are left", n)
		}
		done, err := f.purge("default")
		if err != nil || len(done.Deleted) != 2 || f.rec.State().Trash.Len() != 0 || f.hasFile(all[0].Disks[0].Path) {
			t.Errorf("%v %+v", err, done)
		}
		who := ""
		for _, e := range f.rec.State().History.All() {
			if e.Kind == "trash" && strings.Contains(e.Message, `typing "default"`) {
				who += e.By
			}
		}
		if who != "joejoejoe" { // the confirmation and its deletions
			t.Errorf("the history names %q", who)
		}
		f.checkInvariants()
	})
}

// TestWhatIsNotPurged: a file isn't purged if it backs a disk or is being restored. On an unreachable host the purge
// happens when the host returns, even after a clock jump.
func TestWhatIsNotPurged(t *testing.T) {
	for _, why := range []string{"overlay", "silent"} {
		t.Run(why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				root := f.root("instance.vm[0]")
				f.wantInstances(0)
				f.apply()
				switch why {
				case "overlay":
					_, err := f.world.OpenDirect("kvm1").CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms"},
						hypervisor.VolumeSpec{
							Name: "mine-image.qcow2", Format: "qcow2", Bytes: 20 << 30, BackingPath: root,
							BackingFormat: "qcow2",
						})
					if err != nil {
						t.Fatal(err)
					}
				case "silent":
					f.world.SetCondition("kvm1", sim.Cut)
				}
				done, err := f.purge("default")
				if err != nil || len(done.Deleted) > 0 || len(done.Kept) != 1 {
					t.Fatalf("%v %+v", err, done)
				}
				if why == "overlay" {
					f.wantInstances(1) // the purge was not accepted
					ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
					f.apply()
					if f.root("instance.vm[0]") != root {
						t.Error("it doesn't come back")
					}
					return
				}
				f.world.SetCondition("kvm1", sim.Up)
				if err := f.c.Housekeeping(t.Context()); err != nil || f.hasFile(root) ||
					f.rec.State().Trash.Len() != 0 {
					t.Errorf("%v: when it answers: there: %t", err, f.hasFile(root))
				}
			})
		})
	}
}

// TestPurgeOfADiskAndItsLayer: the entry lists the disk first, which can't be deleted while the layer stands on it.
func TestPurgeOfADiskAndItsLayer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		left, below := state.ReplicaLeftovers{Instance: in.Address, UUID: in.UUID}, hypervisor.Volume{}
		for _, role := range []hypervisor.DiskRole{hypervisor.DiskRoot, disk.RoleTop + "0"} {
			var err error
			below, err = f.world.OpenDirect("kvm1").CreateVolume(t.Context(), disk.HostPool(in.Pool),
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
		if err := commit.One(t.Context(), f.rec, state.Command{Restore: restore}); err != nil {
			t.Fatal(err)
		}
		done, err := f.purge("default")
		if err != nil || len(done.Deleted) != 1 || f.hasFile(left.Files[0].Path) {
			t.Errorf("%v %+v", err, done)
		}
	})
}
