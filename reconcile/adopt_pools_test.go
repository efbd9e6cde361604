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
func (l *poolLab) wantOnlyAdopted() hypervisor.Definition {
	l.spec.Instances, l.spec.Volumes = nil, nil
	def, ctx := stranger(1), l.t.Context()
	root, h := l.spec.Pools[0].Path+"/old_disk", l.world.OpenDirect("kvm1")
	def.Disks = []hypervisor.Disk{{Path: root, Format: "raw", Role: hypervisor.DiskRoot}}
	l.plan()
	_, err := h.EnsurePool(ctx, l.poolOfFile(root))
	l.must(err)
	_, err = h.CreateVolume(ctx, l.poolOfFile(root),
		hypervisor.VolumeSpec{Name: path.Base(root), Format: "raw", Bytes: 8 << 20})
	l.must(err)
	l.must(h.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		To: hypervisor.Content{Path: root, Format: "raw"},
	}, nil))
	l.wantAdopted(def)
	return def
}

func TestAdoptedGuestMovesPastALogicalVolumeThatMayBeItsOwn(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		t.Run(string(power), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newPoolLab(t, "none", []string{"lvm"})
				var log strings.Builder
				l.opts.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
				l.startController()
				defer l.kill()
				l.spec.Flavors[0].Disk = 8
				def := l.wantOnlyAdopted()
				l.apply()
				root, data, want := def.Disks[0].Path, l.workByHand("kvm1", def.UUID, 1), &l.spec.Instances[0]
				want.State = power
				l.apply()

				l.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm2", Method: "CreateVolume", Times: 1})
				want.Host = "host.kvm2"
				l.apply()
				if op := l.lastOperation(state.Migrate); op.Phase != state.Done {
					t.Fatalf("the migration is %s: %s", op.Phase, op.Error)
				}
				want.State = spec.Running
				l.apply()
				l.checkGuestSees(want.Address, data)
				if _, err := l.world.ReadFile("kvm2", root); errors.Is(err, hypervisor.ErrNotFound) {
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
				l := newPoolLab(t, "none", []string{kind, "nfs"})
				l.startController()
				defer l.kill()
				pools, def := l.spec.Pools, l.wantOnlyAdopted()
				root := def.Disks[0].Path
				l.spec.Pools = pools[1:]
				if l.apply(); !l.instanceOf(def).Disks[0].Borrowed {
					t.Error("a disk outside the pools is its own")
				}
				l.spec.Pools = pools
				for _, c := range l.plan().Changes {
					if c.Address.Kind() == "instance" {
						t.Errorf("declaring the pool changes the guest: %+v", c)
					}
				}
				warns := func() bool { return strings.Contains(fmt.Sprint(l.plan().Warnings), "deletes its own disks") }
				if !warns() {
					t.Error("declaring the pool gives no warning")
				}
				if l.apply(); warns() {
					t.Error("the warning outlasts the apply")
				}
				data, want := l.workByHand("kvm1", def.UUID, 1), &l.spec.Instances[0]
				for _, change := range []func(){
					func() { want.Host = "host.kvm2" }, func() { want.State = spec.Stopped },
					func() { want.Host = "host.kvm3" }, func() { want.State = spec.Running },
					func() {
						l.keepBackups()
						ask := backUp
						ask.Instance = want.Address
						l.do(ask)
					},
					func() { want.Pool = "pool.other" },
				} {
					change()
					l.apply()
					l.checkPlanEmpty()
				}
				l.checkGuestSees(want.Address, data)
				l.checkNoViolations()
				if l.passDays(3); l.fileIsThere(root) || len(l.rec.State().BackupsOf(def.UUID)) == 0 {
					t.Error(l.dump())
				}
			})
		})
	}
}

func TestTakeoverOfPoolsWithoutFiles(t *testing.T) {
	for _, kind := range []string{"rbd", "san", "lvm"} {
		t.Run(kind, func(t *testing.T) {
			inPoolLab(t, kind, nil, func(l *poolLab) {
				summary := func() (text string) {
					st := l.rec.State()
					for _, v := range st.Volumes.All() {
						text += fmt.Sprintln(v.Path, v.Bytes, v.Pool)
					}
					return text + fmt.Sprint(st.Instances.Len(), st.Snapshots.Len(), st.Shelved.Len())
				}
				l.volumes(3, 0, 0)
				l.apply()
				vm := &l.spec.Instances[0]
				vm.Attach = vm.Attach[:1]
				l.apply()
				l.spec.Snapshots = []spec.Snapshot{
					{Address: "snapshot.all", Name: "all", Instance: vm.Address, AllDisks: true},
					{Address: "snapshot.root", Name: "root", Instance: vm.Address},
					{Address: "snapshot.spare", Name: "spare", Volume: l.spec.Volumes[1].Address},
				}
				for _, power := range []spec.Power{spec.Running, spec.Shelved} {
					l.setPower(power)
					l.apply()
					l.passDays(3)
					before := summary()
					l.loseRecord()
					if left := l.takeover(); len(left) > 0 || summary() != before {
						l.t.Errorf("%s: left %q; had\n%s\nand has\n%s", power, left, before, summary())
					}
					if p := l.plan(); len(p.Operations)+len(p.Errors) > 0 {
						l.t.Errorf("%s: %+v %+v", power, p.Changes, p.Errors)
					}
					l.spec.Snapshots = l.spec.Snapshots[1:]
					l.apply()
				}
				l.setPower(spec.Running)
				l.apply()
				l.checkSees("in the end", l.data)
			})
		})
	}
}
