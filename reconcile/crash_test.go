package reconcile_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// scenario describes work to interrupt: the setup, the change, and the expected result.
type scenario struct {
	name   string
	shared bool
	setup  func(*fleet)
	change func(*fleet)
	guests int // number running at the end
}

var scenarios = []scenario{
	{"create", true, func(*fleet) {}, func(f *fleet) { f.wantInstances(2) }, 2},
	{"terminate", false, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.wantInstances(0) }, 0},
	{"adopt", false, func(f *fleet) { f.wantInstances(1) }, func(f *fleet) { f.wantAdopted(stranger(1), stranger(2)) }, 3},
	{"stamp again", false, func(f *fleet) { f.wantAdopted(stranger(1)) }, func(f *fleet) {
		f.must(f.world.OpenDirect("kvm1").SetStamp(f.t.Context(), stranger(1).UUID, hypervisor.Stamp{}))
	}, 1},
	{"live shared", true, func(f *fleet) { f.wantInstances(3) }, func(f *fleet) { f.setMode(1, spec.ModeDrain) }, 3},
	{"live local", false, func(f *fleet) { f.wantInstances(3) }, func(f *fleet) { f.setMode(1, spec.ModeDrain) }, 3},
	{"cold shared", true, stoppedGuests, func(f *fleet) { f.setMode(1, spec.ModeDrain) }, 0},
	{"cold local", false, stoppedGuests, func(f *fleet) { f.setMode(1, spec.ModeDrain) }, 0},
	{"stop", true, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.setPower(spec.Stopped) }, 0},
	{"start", true, stoppedGuests, func(f *fleet) { f.setPower(spec.Running) }, 3},
	{"deliver a key", true, withKey, func(f *fleet) { f.wantKey("debian", secondKey) }, 1},
	{"pause", true, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.setPower(spec.Paused) }, 0},
	{"resume", true, func(f *fleet) { f.wantInstances(2); f.setPower(spec.Paused) }, func(f *fleet) {
		f.setPower(spec.Running)
	}, 2},
	{"suspend", true, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.setPower(spec.Suspended) }, 0},
	{"reboot", true, func(f *fleet) { f.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
		2},
	{"hard reboot", true, func(f *fleet) { f.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true}), 2},
	{"cold on request", false, func(f *fleet) { f.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"cold with its source kept", false, func(f *fleet) { f.wantInstances(2); f.requireResizeConfirmation() },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"confirm a migration", false, migrated, ask(confirmAll), 1},
	{"revert a migration", false, func(f *fleet) { f.uefi(); withBackups(f); f.migrateRevertibly() }, ask(revertAll), 1},
	{"revert a migration in a shared pool", true, migrated, ask(revertAll), 1},
	{"revert a migration off a dead host", false, func(f *fleet) { migrated(f); f.killHost(2) }, ask(revertAll), 1},
	{"live with UEFI", false, func(f *fleet) { f.uefi(); f.wantInstances(3) }, func(f *fleet) {
		f.setMode(1, spec.ModeDrain)
	}, 3},
	{"cold with UEFI", false, func(f *fleet) { f.uefi(); f.wantInstances(2); f.requireResizeConfirmation() },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"cold with a TPM", true, func(f *fleet) { f.tpm(); f.wantInstances(1) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 1},
	{"terminate with UEFI", true, func(f *fleet) { f.uefi(); f.wantInstances(2) }, func(f *fleet) {
		f.wantInstances(0)
	}, 0},
	{"evacuate with UEFI", true, func(f *fleet) { f.uefi(); f.wantInstances(4) }, func(f *fleet) { f.killHost(1) }, 4},
	{"evacuate with a TPM", true, func(f *fleet) { windows(f); f.applyOnFirst() }, func(f *fleet) { f.killHost(1) }, 1},
	{"shelve with a TPM", true, windows, func(f *fleet) { f.setPower(spec.Shelved) }, 0},
	{"unshelve with a TPM", true, func(f *fleet) { windows(f); f.applyOnFirst(); f.setPower(spec.Shelved) },
		func(f *fleet) { f.setMode(1, spec.ModeDrain); f.setPower(spec.Running) }, 1},
	{"restore with a TPM", true, func(f *fleet) { windows(f); f.keepBackups(); f.do(backUp) }, ask(restoreLatest), 1},
	{"evacuate", true, func(f *fleet) { f.wantInstances(4) }, func(f *fleet) { f.killHost(1) }, 4},
	{"replace the images of a dead host", false, shelvedGuests, func(f *fleet) { f.killHost(1) }, 0},
	{"unshelve from the replica", false, shelvedGuests, func(f *fleet) { f.killHost(1); f.setPower(spec.Running) }, 2},
	{"resize", true, func(f *fleet) { f.wantInstances(2) }, (*fleet).grow, 2},
	{"resize elsewhere", false, crowded, (*fleet).outgrow, 2},
	{"resize what is off", false, stoppedGuests, (*fleet).grow, 0},
	{"resize while it runs", true, func(f *fleet) { f.allowHotResize(); f.wantInstances(2) }, func(f *fleet) {
		f.grow()
		f.spec.Flavors[1].Swap = 0
	}, 2},
	{"resize with a way back", false, func(f *fleet) { f.wantInstances(2) }, (*fleet).growRevertibly, 2},
	{"resize what is off with a way back", true, stoppedGuests, (*fleet).growRevertibly, 0},
	{"confirm", true, unconfirmed, ask(plan.Ask{Action: plan.AskConfirm, Instance: "instance.vm"}), 2},
	{"revert", false, unconfirmed, ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), 2},
	{"terminate what is unconfirmed", true, unconfirmed, func(f *fleet) { f.wantInstances(0) }, 0},
	{"evacuate what is unconfirmed", true, unconfirmed, func(f *fleet) { f.killHost(1) }, 2},
	{"rebuild elsewhere what is unconfirmed", false, unconfirmed, func(f *fleet) { f.expendable(); f.killHost(1) }, 2},
	{"rebuild elsewhere", false, func(f *fleet) { f.wantInstances(4) }, func(f *fleet) {
		f.expendable()
		f.killHost(1)
	}, 4},
	{"undelete", true, func(f *fleet) { f.wantInstances(2); f.apply(); f.wantInstances(0) },
		func(f *fleet) {
			f.wantInstances(2)
			f.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm"}}
		}, 2},
	{"snapshot", true, func(f *fleet) { f.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"}), 2},
	{"snapshot of what is off", false, stoppedGuests,
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"}), 0},
	{"snapshot as overlays", false, func(f *fleet) { f.wantInstances(1) }, ask(takeAll), 1},
	{"move a snapshot", false, func(f *fleet) { f.wantInstances(1); f.apply(); f.do(takeAll) },
		ask(plan.Ask{Action: plan.AskMoveSnapshot, Instance: "snapshot.all", Host: "host.kvm2"}), 1},
	{"back up", false, withBackups, ask(backUp), 1},
	{"back up what has changed, and prune", true, backedUpTwice, ask(backUp), 1},
	{"back up into a bucket", false, inBucket, ask(backUp), 1},
	{"back up, and copy to a bucket", false, copiedToBucket, ask(backUp), 1},
	{"back up into a pool with a key", true, encryptedInPool, ask(backUp), 1},
	{"restore from a bucket", false, inBucket, ask(restoreLatest), 1},
	{"restore a site", false, func(f *fleet) { f.loseSite() }, (*fleet).restoreSite, 1},
	{"tend backups", false, backedUpTwice, tendBackups, 1},
	{"hold backups", false, heldNewest, exchangeHolds, 1},
	{"restore a backup", false, backedUpTwice, ask(restoreLatest), 1},
	{"back up into a pool, and prune", true, backedUpIntoPool, ask(backUp), 1},
	{"restore from another host's pool", false, movedAwayFromBackups, ask(restoreLatest), 1},
	{"restore an adopted guest", false, adoptedAndBackedUp, ask(restoreLatest), 1},
	{"rebuild", false, func(f *fleet) { f.wantInstances(2) }, (*fleet).newImage, 2},
	{"rebuild what has a check", false, withChecks, (*fleet).newImage, 2},
	{"cold with a check", false, withChecks,
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"rebuild what is off", true, stoppedGuests, ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"}),
		0},
	{"take a rebuild back", false, rebuiltGuests, ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}),
		2},
	{"take a rebuild back of what is off", true, func(f *fleet) {
		stoppedGuests(f)
		f.apply()
		ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(f)
	},
		ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), 0},
	{"rescue", false, func(f *fleet) { f.wantInstances(2) }, (*fleet).rescue, 2},
	{"rescue what is off, with a volume", true, func(f *fleet) {
		stoppedGuests(f)
		f.volumes(1024, 0)
	}, (*fleet).rescue, 3},
	{"end a rescue", false, rescued, func(f *fleet) { f.setPower(spec.Running) }, 2},
	{"terminate what is rescued", true, rescued, func(f *fleet) { f.wantInstances(0) }, 0},
	{"undelete what was rescued", true, func(f *fleet) { rescued(f); f.apply(); f.wantInstances(0) },
		func(f *fleet) {
			f.wantInstances(2)
			f.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm"}}
		}, 2},
	{"restore what is rescued", true, rescued, (*fleet).loseDomains, 2},
	{"evacuate what is rescued", true, rescued, func(f *fleet) { f.killHost(1) }, 2},
	{"rebuild elsewhere what is rescued", false, rescued, func(f *fleet) { f.expendable(); f.killHost(1) }, 2},
	{"create with a volume", false, func(*fleet) {}, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, 2},
	{"create with an imported volume", false, func(*fleet) {}, func(f *fleet) { f.wantInstances(2); f.importVolumes() }, 2},
	{"create on a boot volume", false, func(*fleet) {}, (*fleet).bootFromVolumes, 2},
	{"limit I/O", true, (*fleet).bootFromVolumes, func(f *fleet) {
		f.spec.Flavors[0].ExtraSpecs = map[string]string{"quota:disk_total_iops_sec": "100"}
	}, 2},
	{"attach", false, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.volumes(1024, 0, 1) }, 2},
	{"detach", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, func(f *fleet) { f.volumes(1024) }, 2},
	{"exchange volumes", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, func(f *fleet) {
		f.volumes(1024, 1, 0)
	}, 2},
	{"grow volumes", false, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, func(f *fleet) {
		f.volumes(2048, 0, 1)
	}, 2},
	{"undelete volumes", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1); f.apply(); f.volumes(0) },
		func(f *fleet) {
			f.volumes(1024, 0, 1)
			f.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.data"}}
		}, 2},
	{"evacuate with a volume", true, func(f *fleet) { f.wantInstances(4); f.volumes(1024, 0, 1, 2, 3) }, func(f *fleet) {
		f.killHost(1)
	}, 4},
	{"rebuild with a volume", false, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, (*fleet).newImage, 2},
	{"resize with a volume", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, (*fleet).grow, 2},
	{"cold with a volume", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"live with a volume", true, func(f *fleet) { f.wantInstances(2); f.volumes(1024, 0, 1) }, func(f *fleet) {
		f.setMode(1, spec.ModeDrain)
	}, 2},
	{"live with a local volume", true, withOtherPool(spec.Running), drainFirst, 1},
	{"cold with a local volume", true, withOtherPool(spec.Stopped), drainFirst, 0},
	{"drain, grow and attach", false, func(f *fleet) { f.wantInstances(1); f.volumes(1024, 0) }, func(f *fleet) {
		f.volumes(2048, 0, 0)
		f.setMode(1, spec.ModeDrain)
	}, 1},
	{"drain a detached volume", true, withLoneVolume, drainFirst, 1},
	{"live adopted", false, withAdoptedOverlay(spec.Running), drainFirst, 1},
	{"cold adopted", false, withAdoptedOverlay(spec.Stopped), drainFirst, 0},
	{"other pools", false, withOtherPool(spec.Running), (*fleet).swapPools, 1},
	{"other pools for what is off", true, withOtherPool(spec.Stopped), (*fleet).swapPools, 0},
	{"restore", true, func(f *fleet) { f.wantInstances(2) }, (*fleet).loseDomains, 2},
	{"put files back", false, func(f *fleet) { f.wantInstances(1) }, func(f *fleet) {
		f.deleteByHand("np-image-*", "*-config-*")
	}, 1},
	{"cache", false, func(*fleet) {}, func(f *fleet) { f.spec.Images[0].Precache = &spec.Precache{} }, 0},
	{"claim", true, func(f *fleet) { f.wantInstances(2); f.spec.Hosts = f.spec.Hosts[:2] }, func(f *fleet) {
		f.spec.Hosts = f.spec.Hosts[:3]
	}, 2},
	{"unclaim", true, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) { f.spec.Hosts = f.spec.Hosts[:2] }, 2},
	{"forget", false, func(f *fleet) { f.wantInstances(2) }, func(f *fleet) {
		f.wantInstances(0)
		f.spec.Removed = []spec.Removed{{From: "instance.vm"}}
	}, 2},
	{"detach and stop", true, withDataVolume, func(f *fleet) { f.detachAll(); f.setPower(spec.Stopped) }, 0},
	{"detach and resize", true, withDataVolume, func(f *fleet) { f.detachAll(); f.grow() }, 1},
	{"other NICs", true, (*fleet).twoNICs, (*fleet).otherNICs, 2},
	{"other rules", true, func(f *fleet) { f.wantInstances(3); f.secure(80) }, func(f *fleet) { f.secure(443) }, 3},
	{"other rules and a drain", false, func(f *fleet) { f.wantInstances(3); f.secure(80) }, func(f *fleet) {
		f.secure(443)
		f.setMode(1, spec.ModeDrain)
	}, 3},
}

// crowded puts two guests on one host, which has no room for either to grow much.
func crowded(f *fleet) {
	f.spec.Flavors = append(f.spec.Flavors,
		spec.Flavor{Address: "flavor.half", Name: "half", VCPUs: 1, RAM: 40960, Disk: 10240})
	f.wantInstances(2)
	for i := range f.spec.Instances {
		f.spec.Instances[i].Host, f.spec.Instances[i].Flavor = "host.kvm1", "flavor.half"
	}
}

// outgrow gives one of the crowded guests a size for which it has to leave.
func (f *fleet) outgrow() {
	f.spec.Flavors = append(f.spec.Flavors,
		spec.Flavor{Address: "flavor.whole", Name: "whole", VCPUs: 2, RAM: 65536, Disk: 20480})
	f.spec.Instances[0].Host, f.spec.Instances[0].Flavor = "", "flavor.whole"
}

func stoppedGuests(f *fleet) {
	f.wantInstances(3)
	f.setPower(spec.Stopped)
}

// rescued sets up two rescued guests.
func rescued(f *fleet) {
	f.wantInstances(2)
	f.apply()
	f.rescue()
}

// TestKillAtEachStep kills the controller before and after each step that an operation takes, and lets
// the next epoch go on: it must converge, with nothing doubled, lost or left behind.
//
//tier:race all
func TestKillAtEachStep(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*fleet).checkConverged)
		})
	}
}

// TestEachActionIsKilled: the scenarios cover every action.
func TestEachActionIsKilled(t *testing.T) {
	left := map[string]bool{}
	for _, s := range operation.Steps() {
		left[strings.TrimSpace(fmt.Sprint(s.Kind, " ", s.Action))] = true
	}
	for _, s := range slices.Concat(scenarios, shelving, restoring, recovering, copying) {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 3, s.shared)
			f.startController()
			defer f.kill()
			s.setup(f)
			f.apply()
			s.change(f)
			for _, id := range f.approve() {
				op, _ := f.rec.State().Operations.Get(id)
				delete(left, strings.TrimSpace(fmt.Sprint(op.Kind, " ", op.Action)))
			}
		})
	}
	if len(left) > 0 {
		t.Errorf("no scene has %q", slices.Sorted(maps.Keys(left)))
	}
}

// stepsApart returns the distance between the steps that a loop tries: inSample in a sample, and 1 in CI.
func stepsApart(t *testing.T, inSample int) int {
	if tier.Samples(t, tier.CI) {
		return inSample
	}
	return 1
}

// killAtEach runs a scenario once per step boundary (one in eight in a sample), kills the controller there, and calls
// check at the end.
func killAtEach(t *testing.T, s scenario, check func(*fleet)) {
	apart := stepsApart(t, 8)
	n := 0
	for reached := true; reached && !t.Failed(); n++ {
		synctest.Test(t, func(t *testing.T) { reached = killAt(t, s, n*apart, check) })
	}
	t.Logf("killed %d times", n-1)
	if (n-1)*apart < 4 {
		t.Errorf("killed %d times only: the trace is broken", n-1)
	}
}

// killAt runs a scenario and kills the controller at the k-th step boundary. It reports whether that boundary was
// reached.
func killAt(t *testing.T, s scenario, k int, check func(*fleet)) bool {
	f := newFleet(t, 3, s.shared)
	f.startController()
	s.setup(f)
	f.apply()
	f.kill()

	bomb := newCrashPoint(k)
	f.opts.Trace = bomb.trace
	firmware, tpms := f.firmware(), f.tpms()
	s.change(f)
	f.startController()
	ids := f.approve()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	settled := make(chan error, 1)
	c := f.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case <-bomb.reached:
		f.stop()
		bomb.disarm()
		cancel()
		<-settled
		f.kill()
	case <-settled:
		f.kill()
	}
	f.opts.Trace = nil
	f.startController()
	defer f.kill()
	f.apply()
	f.apply() // what was withdrawn or failed is planned again
	check(f)
	if got := f.runningTotal(); got != s.guests {
		t.Errorf("killed at %s: %d guests run, want %d\n%s", bomb.where, got, s.guests, f.dump())
	}
	f.checkVolumes()
	f.checkBackupFiles()
	f.checkBootDisks()
	f.checkFilters()
	f.checkFirmwareKept(firmware)
	f.checkTPMsKept(tpms)
	if t.Failed() {
		t.Logf("killed at %s\n%s", bomb.where, f.dump())
	}
	return bomb.where != ""
}

// crashPoint blocks every worker from the k-th step boundary until it is released.
type crashPoint struct {
	mu      sync.Mutex
	left    int
	where   string
	reached chan struct{}
	over    chan struct{}
}

func newCrashPoint(k int) *crashPoint {
	return &crashPoint{left: k, reached: make(chan struct{}), over: make(chan struct{})}
}

func (b *crashPoint) trace(op state.Operation, step string, when operation.TracePoint) {
	b.mu.Lock()
	if b.left == 0 {
		b.where = fmt.Sprintf("%s %s of %s %s", when, step, op.Action, op.Instance)
		close(b.reached)
	}
	b.left--
	gone := b.left < 0
	b.mu.Unlock()
	if gone {
		<-b.over
	}
}

func (b *crashPoint) disarm() { close(b.over) }
