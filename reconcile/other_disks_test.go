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

// snapshotByHand takes an external snapshot, after which a running guest writes. It returns nil if the host refuses.
func (l *lab) snapshotByHand(in *state.Instance) *externalSnapshot {
	host := l.hostName(in.Host)
	overlays, err := l.world.SnapshotDisks(host, in.UUID, "pre")
	if err != nil {
		return nil
	}
	_, _ = l.world.WriteDisk(host, in.UUID, 0, 77) // A guest that is off writes nothing.
	written, _ := l.world.ReadDisk(host, in.UUID, 0)
	return &externalSnapshot{in.UUID, overlays, written}
}

// commitByHand merges the overlays that the guest still has.
func (l *lab) commitByHand(s *externalSnapshot) {
	d := l.domainOf(hypervisor.Definition{UUID: s.uuid})
	for _, o := range s.overlays {
		if slices.Contains(d.Disks, o.To) {
			l.must(l.world.CommitDisk(d.Host, s.uuid, o.To))
		}
	}
}

// checkSeesItsWrites fails unless the guest has what it wrote after the snapshot, now and after its next start.
func (l *lab) checkSeesItsWrites(s *externalSnapshot, when string) {
	l.t.Helper()
	d := l.domainOf(hypervisor.Definition{UUID: s.uuid})
	if got, err := l.world.ReadDisk(d.Host, s.uuid, 0); err != nil || got != s.written {
		l.t.Fatalf("%s the guest sees %v, and wrote %v (%v)\n%s", when, got, s.written, err, l.dump())
	}
	for _, o := range s.overlays {
		if slices.Contains(d.Disks, o.To) && slices.ContainsFunc(d.Definition.Disks, func(disk hypervisor.Disk) bool {
			return disk.Path == o.From
		}) {
			l.t.Fatalf("%s the guest has %s, and its definition %s\n%s", when, o.To, o.From, l.dump())
		}
	}
}

func messageOf(all []plan.Message, code string) string {
	if at := slices.IndexFunc(all, func(m plan.Message) bool { return m.Code == code }); at >= 0 {
		return all[at].Summary + "\n" + strings.Join(all[at].Detail, "\n")
	}
	return ""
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
	l := newLab(t, 3, sc.shared)
	var taken *externalSnapshot
	var armed bool
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if !armed || when != operation.Before || op.Instance != l.spec.Instances[0].Address {
			return
		}
		if n--; n == 0 {
			in, _ := l.rec.State().Instances.Get(string(op.Instance))
			t.Log("before the step", step, "of", op.Action)
			reached, taken = true, l.snapshotByHand(in)
		}
	}
	l.startController()
	defer l.kill()
	sc.setup(l)
	l.applyOnFirst()
	sc.change(l)
	armed = true
	l.tryToApply(time.Hour)
	if taken == nil {
		return reached
	}
	l.checkSeesItsWrites(taken, "after the operation")
	l.tryToApply(time.Hour)
	l.checkSeesItsWrites(taken, "after the next apply")
	if l.spec.Instances[0].Adopt == nil { // The record follows the others.
		l.commitByHand(taken)
	}
	l.apply()
	l.checkSeesItsWrites(taken, "in the end")
	if p := l.plan(); !p.Empty() || len(p.Errors) > 0 || messageOf(p.Warnings, plan.CodeOtherDisks) != "" {
		t.Errorf("the last plan: %+v %+v %+v\n%s", p.Changes, p.Errors, p.Warnings, l.dump())
	}
	return true
}

func TestExternalSnapshotFreezesOnlyItsGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{"redefined": state.DriftMend}})
		stop := l.startDriftController(driftcontrol.Options{})
		in, _ := l.vm(0)
		taken := l.snapshotByHand(in)
		time.Sleep(time.Hour)
		if !l.hasNote("it is frozen") {
			t.Errorf("the history: %q", l.notes())
		}
		stop()
		l.wantInstances(2)
		want := "blockcommit " + in.Domain + " " + taken.overlays[0].To + " --base " + in.Disks[0].Path + " --active"
		if p := l.plan(); len(p.Errors) > 0 || !strings.Contains(messageOf(p.Warnings, plan.CodeOtherDisks), want) {
			t.Errorf("want a warning with %q: %+v %+v", want, p.Warnings, p.Errors)
		}
		l.apply()
		l.checkSeesItsWrites(taken, "beside a new guest")
		if l.runningTotal() != 2 {
			t.Errorf("the other guest wasn't made\n%s", l.dump())
		}
		l.spec.Instances[0].State = spec.Shelved
		if p := l.plan(); !p.Empty() || !strings.Contains(messageOf(p.Errors, plan.CodeOtherDisks), "has to wait") {
			t.Errorf("shelving: %+v %+v", p.Changes, p.Errors)
		}
		l.spec.Instances = l.spec.Instances[1:]
		if p := l.plan(); p.Blocked() == nil || p.Summary.Terminate > 0 {
			t.Errorf("terminating: %+v %+v", p.Changes, p.Errors)
		}
		l.wantInstances(2)
		l.commitByHand(taken)
		l.checkConverged()
	})
}

// These operations give up data, but never another file than the plan had in mind.
func TestExternalSnapshotStopsWhatWouldTrashTheBase(t *testing.T) {
	for name, change := range map[string]func(*lab){
		"terminate": func(l *lab) { l.wantInstances(0) }, "rebuild": (*lab).newImage, "rescue": (*lab).rescue,
		"shelve": func(l *lab) { l.setPower(spec.Shelved) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			var taken *externalSnapshot
			l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if in, _ := l.rec.State().Instances.Get(string(op.Instance)); step == "shutdown" && taken == nil {
					taken = l.snapshotByHand(in)
				}
			}
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			change(l)
			l.apply()
			l.checkSeesItsWrites(taken, name+":")
			if l.rec.State().Trash.Len() > 0 || l.runningTotal() != 1 {
				t.Errorf("%s went on\n%s", name, l.dump())
			}
		})
	}
}

func TestAdoptedGuestNeverGetsItsVolumeTwice(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantAdopted(stranger(1))
		l.apply()
		l.volumes(1024, 0)
		l.apply()
		taken := l.snapshotByHand(l.instanceOf(stranger(1)))
		for range 2 {
			l.apply()
			l.checkSeesItsWrites(taken, "after an apply")
		}
		volume := taken.overlays[len(taken.overlays)-1]
		if m := messageOf(l.plan().Warnings, plan.CodeOtherDisks); !strings.Contains(m, "--base "+volume.From) {
			t.Errorf("the warning: %s", m)
		}
		l.must(l.world.CommitDisk("kvm1", taken.uuid, volume.To))
		l.apply()
		if root := l.instanceOf(stranger(1)).Disks[0].Path; root != taken.overlays[0].To {
			t.Errorf("the record has the root disk %s, and doesn't follow the overlay", root)
		}
		l.checkVolumes()
	})
}

// Without its domain, only the overlay in the pool tells that the recorded disk is out of date.
func TestGuestIsNotDefinedAnewBelowItsOverlay(t *testing.T) {
	for name, lose := range map[string]func(*lab){
		"evacuation": func(l *lab) { l.killHost(1) },
		"missing domain": func(l *lab) {
			l.actByHand("instance.vm[0]", func(ctx context.Context, h hypervisor.Host, uuid string) error {
				l.must(h.DestroyDomain(ctx, uuid))
				return h.UndefineDomain(ctx, uuid)
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.applyOnFirst()
			in, _ := l.vm(0)
			l.snapshotByHand(in)
			lose(l)
			l.apply()
			if l.runningTotal() > 0 || !strings.Contains(l.dump(), "qemu-img commit -b "+in.Disks[0].Path) {
				t.Errorf("%s:\n%s", name, l.dump())
			}
		})
	}
}
