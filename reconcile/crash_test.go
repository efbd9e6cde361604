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
	setup  func(*lab)
	change func(*lab)
	guests int // number running at the end
}

var scenarios = []scenario{
	{"create", true, func(*lab) {}, func(l *lab) { l.wantInstances(2) }, 2},
	{"terminate", false, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.wantInstances(0) }, 0},
	{"adopt", false, func(l *lab) { l.wantInstances(1) }, func(l *lab) { l.wantAdopted(stranger(1), stranger(2)) }, 3},
	{"stamp again", false, func(l *lab) { l.wantAdopted(stranger(1)) }, func(l *lab) {
		l.must(l.world.OpenDirect("kvm1").SetStamp(l.t.Context(), stranger(1).UUID, hypervisor.Stamp{}))
	}, 1},
	{"live shared", true, func(l *lab) { l.wantInstances(3) }, func(l *lab) { l.setMode(1, spec.ModeDrain) }, 3},
	{"live local", false, func(l *lab) { l.wantInstances(3) }, func(l *lab) { l.setMode(1, spec.ModeDrain) }, 3},
	{"cold shared", true, stoppedGuests, func(l *lab) { l.setMode(1, spec.ModeDrain) }, 0},
	{"cold local", false, stoppedGuests, func(l *lab) { l.setMode(1, spec.ModeDrain) }, 0},
	{"stop", true, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.setPower(spec.Stopped) }, 0},
	{"start", true, stoppedGuests, func(l *lab) { l.setPower(spec.Running) }, 3},
	{"deliver a key", true, withKey, func(l *lab) { l.wantKey("debian", secondKey) }, 1},
	{"pause", true, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.setPower(spec.Paused) }, 0},
	{"resume", true, func(l *lab) { l.wantInstances(2); l.setPower(spec.Paused) }, func(l *lab) {
		l.setPower(spec.Running)
	}, 2},
	{"suspend", true, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.setPower(spec.Suspended) }, 0},
	{"reboot", true, func(l *lab) { l.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
		2},
	{"hard reboot", true, func(l *lab) { l.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true}), 2},
	{"cold on request", false, func(l *lab) { l.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"cold with its source kept", false, func(l *lab) { l.wantInstances(2); l.requireResizeConfirmation() },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"confirm a migration", false, migrated, ask(confirmAll), 1},
	{"revert a migration", false, func(l *lab) { l.uefi(); withBackups(l); l.migrateRevertibly() }, ask(revertAll), 1},
	{"revert a migration in a shared pool", true, migrated, ask(revertAll), 1},
	{"revert a migration off a dead host", false, func(l *lab) { migrated(l); l.killHost(2) }, ask(revertAll), 1},
	{"live with UEFI", false, func(l *lab) { l.uefi(); l.wantInstances(3) }, func(l *lab) {
		l.setMode(1, spec.ModeDrain)
	}, 3},
	{"cold with UEFI", false, func(l *lab) { l.uefi(); l.wantInstances(2); l.requireResizeConfirmation() },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"cold with a TPM", true, func(l *lab) { l.tpm(); l.wantInstances(1) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 1},
	{"terminate with UEFI", true, func(l *lab) { l.uefi(); l.wantInstances(2) }, func(l *lab) {
		l.wantInstances(0)
	}, 0},
	{"evacuate with UEFI", true, func(l *lab) { l.uefi(); l.wantInstances(4) }, func(l *lab) { l.killHost(1) }, 4},
	{"evacuate with a TPM", true, func(l *lab) { windows(l); l.applyOnFirst() }, func(l *lab) { l.killHost(1) }, 1},
	{"shelve with a TPM", true, windows, func(l *lab) { l.setPower(spec.Shelved) }, 0},
	{"unshelve with a TPM", true, func(l *lab) { windows(l); l.applyOnFirst(); l.setPower(spec.Shelved) },
		func(l *lab) { l.setMode(1, spec.ModeDrain); l.setPower(spec.Running) }, 1},
	{"restore with a TPM", true, func(l *lab) { windows(l); l.keepBackups(); l.do(backUp) }, ask(restoreLatest), 1},
	{"evacuate", true, func(l *lab) { l.wantInstances(4) }, func(l *lab) { l.killHost(1) }, 4},
	{"replace the images of a dead host", false, shelvedGuests, func(l *lab) { l.killHost(1) }, 0},
	{"unshelve from the replica", false, shelvedGuests, func(l *lab) { l.killHost(1); l.setPower(spec.Running) }, 2},
	{"resize", true, func(l *lab) { l.wantInstances(2) }, (*lab).grow, 2},
	{"resize elsewhere", false, crowded, (*lab).outgrow, 2},
	{"resize what is off", false, stoppedGuests, (*lab).grow, 0},
	{"resize while it runs", true, func(l *lab) { l.allowHotResize(); l.wantInstances(2) }, func(l *lab) {
		l.grow()
		l.spec.Flavors[1].Swap = 0
	}, 2},
	{"resize with a way back", false, func(l *lab) { l.wantInstances(2) }, (*lab).growRevertibly, 2},
	{"resize what is off with a way back", true, stoppedGuests, (*lab).growRevertibly, 0},
	{"confirm", true, unconfirmed, ask(plan.Ask{Action: plan.AskConfirm, Instance: "instance.vm"}), 2},
	{"revert", false, unconfirmed, ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), 2},
	{"terminate what is unconfirmed", true, unconfirmed, func(l *lab) { l.wantInstances(0) }, 0},
	{"evacuate what is unconfirmed", true, unconfirmed, func(l *lab) { l.killHost(1) }, 2},
	{"rebuild elsewhere what is unconfirmed", false, unconfirmed, func(l *lab) { l.expendable(); l.killHost(1) }, 2},
	{"rebuild elsewhere", false, func(l *lab) { l.wantInstances(4) }, func(l *lab) {
		l.expendable()
		l.killHost(1)
	}, 4},
	{"undelete", true, func(l *lab) { l.wantInstances(2); l.apply(); l.wantInstances(0) },
		func(l *lab) {
			l.wantInstances(2)
			l.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm"}}
		}, 2},
	{"snapshot", true, func(l *lab) { l.wantInstances(2) },
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"}), 2},
	{"snapshot of what is off", false, stoppedGuests,
		ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm"}), 0},
	{"back up", false, withBackups, ask(backUp), 1},
	{"back up what has changed, and prune", true, backedUpTwice, ask(backUp), 1},
	{"back up into a bucket", false, inBucket, ask(backUp), 1},
	{"back up, and copy to a bucket", false, copiedToBucket, ask(backUp), 1},
	{"back up into a pool with a key", true, encryptedInPool, ask(backUp), 1},
	{"restore from a bucket", false, inBucket, ask(restoreLatest), 1},
	{"restore a site", false, func(l *lab) { l.loseSite() }, (*lab).restoreSite, 1},
	{"tend backups", false, backedUpTwice, tendBackups, 1},
	{"restore a backup", false, backedUpTwice, ask(restoreLatest), 1},
	{"back up into a pool, and prune", true, backedUpIntoPool, ask(backUp), 1},
	{"restore from another host's pool", false, movedAwayFromBackups, ask(restoreLatest), 1},
	{"restore an adopted guest", false, adoptedAndBackedUp, ask(restoreLatest), 1},
	{"rebuild", false, func(l *lab) { l.wantInstances(2) }, (*lab).newImage, 2},
	{"rebuild what has a check", false, withChecks, (*lab).newImage, 2},
	{"cold with a check", false, withChecks,
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"rebuild what is off", true, stoppedGuests, ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"}),
		0},
	{"take a rebuild back", false, rebuiltGuests, ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}),
		2},
	{"take a rebuild back of what is off", true, func(l *lab) {
		stoppedGuests(l)
		l.apply()
		ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(l)
	},
		ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}), 0},
	{"rescue", false, func(l *lab) { l.wantInstances(2) }, (*lab).rescue, 2},
	{"rescue what is off, with a volume", true, func(l *lab) {
		stoppedGuests(l)
		l.volumes(1024, 0)
	}, (*lab).rescue, 3},
	{"end a rescue", false, rescued, func(l *lab) { l.setPower(spec.Running) }, 2},
	{"terminate what is rescued", true, rescued, func(l *lab) { l.wantInstances(0) }, 0},
	{"undelete what was rescued", true, func(l *lab) { rescued(l); l.apply(); l.wantInstances(0) },
		func(l *lab) {
			l.wantInstances(2)
			l.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm"}}
		}, 2},
	{"restore what is rescued", true, rescued, (*lab).loseDomains, 2},
	{"evacuate what is rescued", true, rescued, func(l *lab) { l.killHost(1) }, 2},
	{"rebuild elsewhere what is rescued", false, rescued, func(l *lab) { l.expendable(); l.killHost(1) }, 2},
	{"create with a volume", false, func(*lab) {}, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, 2},
	{"create with an imported volume", false, func(*lab) {}, func(l *lab) { l.wantInstances(2); l.importVolumes() }, 2},
	{"create on a boot volume", false, func(*lab) {}, (*lab).bootFromVolumes, 2},
	{"limit I/O", true, (*lab).bootFromVolumes, func(l *lab) {
		l.spec.Flavors[0].ExtraSpecs = map[string]string{"quota:disk_total_iops_sec": "100"}
	}, 2},
	{"attach", false, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.volumes(1024, 0, 1) }, 2},
	{"detach", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, func(l *lab) { l.volumes(1024) }, 2},
	{"exchange volumes", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, func(l *lab) {
		l.volumes(1024, 1, 0)
	}, 2},
	{"grow volumes", false, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, func(l *lab) {
		l.volumes(2048, 0, 1)
	}, 2},
	{"undelete volumes", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1); l.apply(); l.volumes(0) },
		func(l *lab) {
			l.volumes(1024, 0, 1)
			l.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.data"}}
		}, 2},
	{"evacuate with a volume", true, func(l *lab) { l.wantInstances(4); l.volumes(1024, 0, 1, 2, 3) }, func(l *lab) {
		l.killHost(1)
	}, 4},
	{"rebuild with a volume", false, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, (*lab).newImage, 2},
	{"resize with a volume", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, (*lab).grow, 2},
	{"cold with a volume", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) },
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}), 2},
	{"live with a volume", true, func(l *lab) { l.wantInstances(2); l.volumes(1024, 0, 1) }, func(l *lab) {
		l.setMode(1, spec.ModeDrain)
	}, 2},
	{"live with a local volume", true, withOtherPool(spec.Running), drainFirst, 1},
	{"cold with a local volume", true, withOtherPool(spec.Stopped), drainFirst, 0},
	{"drain, grow and attach", false, func(l *lab) { l.wantInstances(1); l.volumes(1024, 0) }, func(l *lab) {
		l.volumes(2048, 0, 0)
		l.setMode(1, spec.ModeDrain)
	}, 1},
	{"drain a detached volume", true, withLoneVolume, drainFirst, 1},
	{"live adopted", false, withAdoptedOverlay(spec.Running), drainFirst, 1},
	{"cold adopted", false, withAdoptedOverlay(spec.Stopped), drainFirst, 0},
	{"other pools", false, withOtherPool(spec.Running), (*lab).swapPools, 1},
	{"other pools for what is off", true, withOtherPool(spec.Stopped), (*lab).swapPools, 0},
	{"restore", true, func(l *lab) { l.wantInstances(2) }, (*lab).loseDomains, 2},
	{"put files back", false, func(l *lab) { l.wantInstances(1) }, func(l *lab) {
		l.deleteByHand("np-image-*", "*-config-*")
	}, 1},
	{"cache", false, func(*lab) {}, func(l *lab) { l.spec.Images[0].Precache = &spec.Precache{} }, 0},
	{"claim", true, func(l *lab) { l.wantInstances(2); l.spec.Hosts = l.spec.Hosts[:2] }, func(l *lab) {
		l.spec.Hosts = l.spec.Hosts[:3]
	}, 2},
	{"unclaim", true, func(l *lab) { l.wantInstances(2) }, func(l *lab) { l.spec.Hosts = l.spec.Hosts[:2] }, 2},
	{"forget", false, func(l *lab) { l.wantInstances(2) }, func(l *lab) {
		l.wantInstances(0)
		l.spec.Removed = []spec.Removed{{From: "instance.vm"}}
	}, 2},
	{"detach and stop", true, withDataVolume, func(l *lab) { l.detachAll(); l.setPower(spec.Stopped) }, 0},
	{"detach and resize", true, withDataVolume, func(l *lab) { l.detachAll(); l.grow() }, 1},
	{"other NICs", true, (*lab).twoNICs, (*lab).otherNICs, 2},
	{"other rules", true, func(l *lab) { l.wantInstances(3); l.secure(80) }, func(l *lab) { l.secure(443) }, 3},
	{"other rules and a drain", false, func(l *lab) { l.wantInstances(3); l.secure(80) }, func(l *lab) {
		l.secure(443)
		l.setMode(1, spec.ModeDrain)
	}, 3},
}

// ask adds a to the next approval.
func ask(a plan.Ask) func(*lab) { return func(l *lab) { l.asks = []plan.Ask{a} } }

// grow gives all instances a larger flavor with an additional disk.
func (l *lab) grow() {
	l.spec.Flavors = append(l.spec.Flavors,
		spec.Flavor{Address: "flavor.large", Name: "large", VCPUs: 2, RAM: 4096, Disk: 20480, Swap: 1024})
	for i := range l.spec.Instances {
		l.spec.Instances[i].Flavor = "flavor.large"
	}
}

// allowHotResize gives the flavor hot-plug headroom.
func (l *lab) allowHotResize() { l.spec.Flavors[0].MaxVCPUs, l.spec.Flavors[0].MaxRAM = 4, 8192 }

// crowded puts two guests on one host, which has no room for either to grow much.
func crowded(l *lab) {
	l.spec.Flavors = append(l.spec.Flavors,
		spec.Flavor{Address: "flavor.half", Name: "half", VCPUs: 1, RAM: 40960, Disk: 10240})
	l.wantInstances(2)
	for i := range l.spec.Instances {
		l.spec.Instances[i].Host, l.spec.Instances[i].Flavor = "host.kvm1", "flavor.half"
	}
}

// outgrow gives one of the crowded guests a size for which it has to leave.
func (l *lab) outgrow() {
	l.spec.Flavors = append(l.spec.Flavors,
		spec.Flavor{Address: "flavor.whole", Name: "whole", VCPUs: 2, RAM: 65536, Disk: 20480})
	l.spec.Instances[0].Host, l.spec.Instances[0].Flavor = "", "flavor.whole"
}

// volumes declares one volume of the given size for each listed instance, attached to it.
func (l *lab) volumes(size spec.MiB, to ...int) {
	l.spec.Volumes = nil
	for i := range l.spec.Instances {
		l.spec.Instances[i].Attach = nil
	}
	for i, n := range to {
		a := spec.NewAddress("volume", "data").Index(i)
		l.spec.Volumes = append(l.spec.Volumes, spec.Volume{
			Address: a, Name: fmt.Sprintf("data-%d", i), Size: size, Pool: "pool.vms",
			TrashRetention: spec.DefaultTrashRetention,
		})
		l.spec.Instances[n].Attach = append(l.spec.Instances[n].Attach, spec.Attach{Volume: a})
	}
}

// checkVolumes checks that each volume is attached, both live and persistently, to exactly the guest that the spec
// names.
func (l *lab) checkVolumes() {
	l.t.Helper()
	st := l.rec.State()
	if st.Volumes.Len() != len(l.spec.Volumes) {
		l.t.Errorf("%d volumes on record, want %d", st.Volumes.Len(), len(l.spec.Volumes))
	}
	for _, v := range st.Volumes.All() {
		for _, d := range l.world.Truth().Domains {
			has := slices.Contains(d.Disks, v.Path)
			defined := slices.ContainsFunc(d.Definition.Disks, func(disk hypervisor.Disk) bool {
				return disk.Path == v.Path && disk.Serial == v.Serial
			})
			in := l.instance(d.Stamp.Address)
			if want := in != nil && in.Attaches(v.Address); has != want || defined != want ||
				want && string(v.Instance) != d.Stamp.Address {
				l.t.Errorf("%s on %s has %s: %t, defined: %t, want %t; recorded of %s",
					d.Stamp.Address, d.Host, v.Address, has, defined, want, v.Instance)
			}
		}
	}
}

func (l *lab) instance(address string) *spec.Instance {
	for i := range l.spec.Instances {
		if string(l.spec.Instances[i].Address) == address {
			return &l.spec.Instances[i]
		}
	}
	return nil
}

func stoppedGuests(l *lab) {
	l.wantInstances(3)
	l.setPower(spec.Stopped)
}

// setPower sets what state all instances shall be in.
func (l *lab) setPower(p spec.Power) {
	for i := range l.spec.Instances {
		l.spec.Instances[i].State = p
	}
}

// newImage has all instances built from another image.
func (l *lab) newImage() {
	image := l.spec.Images[0]
	image.Address, image.Name, image.Location, image.Checksum = "image.next", "next", "/next.qcow2", "sha256:"+
		strings.Repeat("1", 64)
	l.spec.Images = append(l.spec.Images[:1:1], image)
	for i := range l.spec.Instances {
		l.spec.Instances[i].Image = image.Address
	}
}

// rescue has all instances boot from another image, with their own root beside it.
func (l *lab) rescue() {
	image := l.spec.Images[0]
	image.Address, image.Name, image.Location, image.Checksum = "image.rescue", "rescue", "/rescue.qcow2", "sha256:"+
		strings.Repeat("2", 64)
	l.spec.Images = append(l.spec.Images[:1:1], image)
	for i := range l.spec.Instances {
		l.spec.Instances[i].State, l.spec.Instances[i].RescueImage = spec.Rescued, image.Address
	}
}

// rescued sets up two rescued guests.
func rescued(l *lab) {
	l.wantInstances(2)
	l.apply()
	l.rescue()
}

// loseDomains removes all domains behind the controller's back.
func (l *lab) loseDomains() {
	for _, d := range l.world.Truth().Domains {
		h := l.world.OpenDirect(d.Host)
		_ = h.DestroyDomain(l.t.Context(), d.UUID)
		if err := h.UndefineDomain(l.t.Context(), d.UUID); err != nil {
			l.t.Fatal(err)
		}
	}
}

// TestKillAtEachStep kills the controller before and after each step that an operation takes, and lets
// the next epoch go on: it must converge, with nothing doubled, lost or left behind.
//
//tier:race all
func TestKillAtEachStep(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*lab).checkConverged)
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
			l := newLab(t, 3, s.shared)
			l.startController()
			defer l.kill()
			s.setup(l)
			l.apply()
			s.change(l)
			for _, id := range l.approve() {
				op, _ := l.rec.State().Operations.Get(id)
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
func killAtEach(t *testing.T, s scenario, check func(*lab)) {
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
func killAt(t *testing.T, s scenario, k int, check func(*lab)) bool {
	l := newLab(t, 3, s.shared)
	l.startController()
	s.setup(l)
	l.apply()
	l.kill()

	bomb := newCrashPoint(k)
	l.opts.Trace = bomb.trace
	firmware, tpms := l.firmware(), l.tpms()
	s.change(l)
	l.startController()
	ids := l.approve()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	settled := make(chan error, 1)
	c := l.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case <-bomb.reached:
		l.stop()
		bomb.disarm()
		cancel()
		<-settled
		l.kill()
	case <-settled:
		l.kill()
	}
	l.opts.Trace = nil
	l.startController()
	defer l.kill()
	l.apply()
	l.apply() // what was withdrawn or failed is planned again
	check(l)
	if got := l.runningTotal(); got != s.guests {
		t.Errorf("killed at %s: %d guests run, want %d\n%s", bomb.where, got, s.guests, l.dump())
	}
	l.checkVolumes()
	l.checkBackupFiles()
	l.checkBootDisks()
	l.checkFilters()
	l.checkFirmwareKept(firmware)
	l.checkTPMsKept(tpms)
	if t.Failed() {
		t.Logf("killed at %s\n%s", bomb.where, l.dump())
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
