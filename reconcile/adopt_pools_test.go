package reconcile_test

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantOnlyAdopted makes a guest by hand, with its disk in the first pool of kvm1, and has the spec adopt it.
func (f *poolFleet) wantOnlyAdopted() hypervisor.Definition {
	f.spec.Instances, f.spec.Volumes = nil, nil
	def, ctx := stranger(1), f.t.Context()
	root, h := f.spec.Pools[0].Path+"/old_disk", f.world.OpenDirect("kvm1")
	def.Disks = []hypervisor.Disk{{Path: root, Format: "raw", Role: hypervisor.DiskRoot}}
	f.plan()
	_, err := h.EnsurePool(ctx, f.poolOfFile(root))
	f.must(err)
	_, err = h.CreateVolume(ctx, f.poolOfFile(root),
		hypervisor.VolumeSpec{Name: path.Base(root), Format: "raw", Bytes: 8 << 20})
	f.must(err)
	f.must(h.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		To: hypervisor.Content{Path: root, Format: "raw"},
	}, nil))
	f.wantAdopted(def)
	return def
}

func TestAdoptedGuestMovesPastALogicalVolumeThatMayBeItsOwn(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		t.Run(string(power), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, "none", []string{"lvm"})
				var log strings.Builder
				f.opts.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
				f.startController()
				defer f.kill()
				f.spec.Flavors[0].Disk = 8
				def := f.wantOnlyAdopted()
				f.apply()
				root, data, want := def.Disks[0].Path, f.workByHand("kvm1", def.UUID, 1), &f.spec.Instances[0]
				want.State = power
				f.apply()

				f.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm2", Method: "CreateVolume", Times: 1})
				want.Host = "host.kvm2"
				f.apply()
				if op := f.lastOperation(state.Migrate); op.Phase != state.Done {
					t.Fatalf("the migration is %s: %s", op.Phase, op.Error)
				}
				want.State = spec.Running
				f.apply()
				f.checkGuestSees(want.Address, data)
				if _, err := f.world.ReadFile("kvm2", root); errors.Is(err, hypervisor.ErrNotFound) {
					t.Error("a volume that could be somebody else's was deleted")
				}
				if synctest.Wait(); strings.Count(log.String(), "`lvremove "+root+"`") != 1 {
					t.Errorf("want one warning of %s, got\n%s", root, &log)
				}
			})
		})
	}
}

func TestAdoptedDisksAreOwnedOnceTheirPoolIsDeclared(t *testing.T) {
	for _, kind := range []string{"rbd", "san", "lvm"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, "none", []string{kind, "nfs"})
				f.startController()
				defer f.kill()
				pools, def := f.spec.Pools, f.wantOnlyAdopted()
				root := def.Disks[0].Path
				f.spec.Pools = pools[1:]
				if f.apply(); !f.instanceOf(def).Disks[0].Borrowed {
					t.Error("a disk outside the pools is its own")
				}
				f.spec.Pools = pools
				for _, c := range f.plan().Changes {
					if c.Address.Kind() == "instance" {
						t.Errorf("declaring the pool changes the guest: %+v", c)
					}
				}
				warns := func() bool { return strings.Contains(fmt.Sprint(f.plan().Warnings), "deletes its own disks") }
				if !warns() {
					t.Error("declaring the pool gives no warning")
				}
				if f.apply(); warns() {
					t.Error("the warning outlasts the apply")
				}
				data, want := f.workByHand("kvm1", def.UUID, 1), &f.spec.Instances[0]
				for _, change := range []func(){
					func() { want.Host = "host.kvm2" }, func() { want.State = spec.Stopped },
					func() { want.Host = "host.kvm3" }, func() { want.State = spec.Running },
					func() {
						f.keepBackups()
						ask := backUp
						ask.Instance = want.Address
						f.do(ask)
					},
					func() { want.Pool = "pool.other" },
				} {
					change()
					f.apply()
					f.checkPlanEmpty()
				}
				f.checkGuestSees(want.Address, data)
				f.checkNoViolations()
				if f.passDays(3); f.fileIsThere(root) || len(f.rec.State().BackupsOf(def.UUID)) == 0 {
					t.Error(f.dump())
				}
			})
		})
	}
}

func TestTakeoverOfPoolsWithoutFiles(t *testing.T) {
	for _, kind := range []string{"rbd", "san", "lvm"} {
		t.Run(kind, func(t *testing.T) {
			inPoolFleet(t, kind, nil, func(f *poolFleet) {
				summary := func() (text string) {
					st := f.rec.State()
					for _, v := range st.Volumes.All() {
						text += fmt.Sprintln(v.Path, v.Bytes, v.Pool)
					}
					return text + fmt.Sprint(st.Instances.Len(), st.Snapshots.Len(), st.Shelved.Len())
				}
				f.volumes(3, 0, 0)
				f.apply()
				vm := &f.spec.Instances[0]
				vm.Attach = vm.Attach[:1]
				f.apply()
				f.spec.Snapshots = []spec.Snapshot{
					{Address: "snapshot.all", Name: "all", Instance: vm.Address, AllDisks: true},
					{Address: "snapshot.root", Name: "root", Instance: vm.Address},
					{Address: "snapshot.spare", Name: "spare", Volume: f.spec.Volumes[1].Address},
				}
				for _, power := range []spec.Power{spec.Running, spec.Shelved} {
					f.setPower(power)
					f.apply()
					f.passDays(3)
					before := summary()
					f.loseRecord()
					if left := f.takeover(); len(left) > 0 || summary() != before {
						f.t.Errorf("%s: left %q; had\n%s\nand has\n%s", power, left, before, summary())
					}
					if p := f.plan(); len(p.Operations)+len(p.Errors) > 0 {
						f.t.Errorf("%s: %+v %+v", power, p.Changes, p.Errors)
					}
					f.spec.Snapshots = f.spec.Snapshots[1:]
					f.apply()
				}
				f.setPower(spec.Running)
				f.apply()
				f.checkSees("in the end", f.data)
			})
		})
	}
}
