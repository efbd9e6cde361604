package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// externalSnapshot is a snapshot that another tool has taken, and what its guest has written since.
type externalSnapshot struct {
	uuid     string
	overlays []hypervisor.DiskRename
	written  sim.Data // to its first disk
}

// checkSeesItsWrites fails unless the guest has what it wrote after the snapshot, now and after its next start.
func (f *fleet) checkSeesItsWrites(s *externalSnapshot, when string) {
	f.t.Helper()
	d := f.domainOf(hypervisor.Definition{UUID: s.uuid})
	if got, err := f.world.ReadDisk(d.Host, s.uuid, 0); err != nil || got != s.written {
		f.t.Fatalf("%s the guest sees %v, and wrote %v (%v)\n%s", when, got, s.written, err, f.dump())
	}
	for _, o := range s.overlays {
		if slices.Contains(d.Disks, o.To) && slices.ContainsFunc(d.Definition.Disks, func(disk hypervisor.Disk) bool {
			return disk.Path == o.From
		}) {
			f.t.Fatalf("%s the guest has %s, and its definition %s\n%s", when, o.To, o.From, f.dump())
		}
	}
}

// Whichever step an external snapshot precedes, the guest keeps what it writes, and the work is done once the overlay
// is merged.
//
//tier:race all
func TestExternalSnapshotBeforeEachStep(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, sc := range scenarios {
		if !slices.Contains([]string{
			"live shared", "live local", "cold on request", "cold local", "start", "reboot", "resize", "attach",
			"detach", "resize while it runs", "resize with a way back", "grow volumes", "other NICs", "other rules",
			"other pools", "back up", "snapshot", "cold adopted",
		}, sc.name) {
			continue
		}
		t.Run(sc.name, func(t *testing.T) {
			for n, reached := 1, true; reached; n += stepsApart(t, 4) {
				synctest.Test(t, func(t *testing.T) { reached = snapshotAtStep(t, sc, n) })
			}
		})
	}
}

// snapshotAtStep takes the snapshot before the n-th step for the first instance, and reports whether there is one.
func snapshotAtStep(t *testing.T, sc scenario, n int) (reached bool) {
	f := newFleet(t, 3, sc.shared)
	var taken *externalSnapshot
	var armed bool
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if !armed || when != operation.Before || op.Instance != f.spec.Instances[0].Address {
			return
		}
		if n--; n == 0 {
			in, _ := f.rec.State().Instances.Get(string(op.Instance))
			t.Log("before the step", step, "of", op.Action)
			reached, taken = true, f.snapshotByHand(in)
		}
	}
	f.startController()
	defer f.kill()
	sc.setup(f)
	f.applyOnFirst()
	sc.change(f)
	armed = true
	f.tryToApply(time.Hour)
	if taken == nil {
		return reached
	}
	f.checkSeesItsWrites(taken, "after the operation")
	f.tryToApply(time.Hour)
	f.checkSeesItsWrites(taken, "after the next apply")
	if f.spec.Instances[0].Adopt == nil { // The record follows the others.
		f.commitByHand(taken)
	}
	f.apply()
	f.checkSeesItsWrites(taken, "in the end")
	if p := f.plan(); !p.Empty() || len(p.Errors) > 0 || messageOf(p.Warnings, plan.CodeOtherDisks) != "" {
		t.Errorf("the last plan: %+v %+v %+v\n%s", p.Changes, p.Errors, p.Warnings, f.dump())
	}
	return true
}

func TestExternalSnapshotFreezesOnlyItsGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{"redefined": state.DriftMend}})
		stop := f.startDriftController(driftcontrol.Options{})
		in, _ := f.vm(0)
		taken := f.snapshotByHand(in)
		time.Sleep(time.Hour)
		if !f.hasNote("it is frozen") {
			t.Errorf("the history: %q", f.notes())
		}
		stop()
		f.wantInstances(2)
		want := "blockcommit " + in.Domain + " " + taken.overlays[0].To + " --base " + in.Disks[0].Path + " --active"
		if p := f.plan(); len(p.Errors) > 0 || !strings.Contains(messageOf(p.Warnings, plan.CodeOtherDisks), want) {
			t.Errorf("want a warning with %q: %+v %+v", want, p.Warnings, p.Errors)
		}
		f.apply()
		f.checkSeesItsWrites(taken, "beside a new guest")
		if f.runningTotal() != 2 {
			t.Errorf("the other guest wasn't made\n%s", f.dump())
		}
		f.spec.Instances[0].State = spec.Shelved
		if p := f.plan(); !p.Empty() || !strings.Contains(messageOf(p.Errors, plan.CodeOtherDisks), "has to wait") {
			t.Errorf("shelving: %+v %+v", p.Changes, p.Errors)
		}
		f.spec.Instances = f.spec.Instances[1:]
		if p := f.plan(); p.Blocked() == nil || p.Summary.Terminate > 0 {
			t.Errorf("terminating: %+v %+v", p.Changes, p.Errors)
		}
		f.wantInstances(2)
		f.commitByHand(taken)
		f.checkConverged()
	})
}

// These operations give up data, but never another file than the plan had in mind.
func TestExternalSnapshotStopsWhatWouldTrashTheBase(t *testing.T) {
	for name, change := range map[string]func(*fleet){
		"terminate": func(f *fleet) { f.wantInstances(0) }, "rebuild": (*fleet).newImage, "rescue": (*fleet).rescue,
		"shelve": func(f *fleet) { f.setPower(spec.Shelved) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			var taken *externalSnapshot
			f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if in, _ := f.rec.State().Instances.Get(string(op.Instance)); step == "shutdown" && taken == nil {
					taken = f.snapshotByHand(in)
				}
			}
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			change(f)
			f.apply()
			f.checkSeesItsWrites(taken, name+":")
			if f.rec.State().Trash.Len() > 0 || f.runningTotal() != 1 {
				t.Errorf("%s went on\n%s", name, f.dump())
			}
		})
	}
}

func TestAdoptedGuestNeverGetsItsVolumeTwice(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantAdopted(stranger(1))
		f.apply()
		f.volumes(1024, 0)
		f.apply()
		taken := f.snapshotByHand(f.instanceOf(stranger(1)))
		for range 2 {
			f.apply()
			f.checkSeesItsWrites(taken, "after an apply")
		}
		volume := taken.overlays[len(taken.overlays)-1]
		if m := messageOf(f.plan().Warnings, plan.CodeOtherDisks); !strings.Contains(m, "--base "+volume.From) {
			t.Errorf("the warning: %s", m)
		}
		f.must(f.world.CommitDisk("kvm1", taken.uuid, volume.To))
		f.apply()
		if root := f.instanceOf(stranger(1)).Disks[0].Path; root != taken.overlays[0].To {
			t.Errorf("the record has the root disk %s, and doesn't follow the overlay", root)
		}
		f.checkVolumes()
	})
}

// Without its domain, only the overlay in the pool tells that the recorded disk is out of date.
func TestGuestIsNotDefinedAnewBelowItsOverlay(t *testing.T) {
	for name, lose := range map[string]func(*fleet){
		"evacuation": func(f *fleet) { f.killHost(1) },
		"missing domain": func(f *fleet) {
			f.actByHand("instance.vm[0]", func(ctx context.Context, h hypervisor.Host, uuid string) error {
				f.must(h.DestroyDomain(ctx, uuid))
				return h.UndefineDomain(ctx, uuid)
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			in, _ := f.vm(0)
			f.snapshotByHand(in)
			lose(f)
			f.apply()
			if f.runningTotal() > 0 || !strings.Contains(f.dump(), "qemu-img commit -b "+in.Disks[0].Path) {
				t.Errorf("%s:\n%s", name, f.dump())
			}
		})
	}
}
