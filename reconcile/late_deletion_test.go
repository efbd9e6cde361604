package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// guestsWithoutFence make a running guest whose live migration copies no config drive. They return the position of the
// disk that it copies.
var guestsWithoutFence = map[string]func(*fleet) int{
	"adopted": func(f *fleet) int {
		withAdoptedOverlay(spec.Running)(f)
		return 0
	},
	"shared with a local volume": func(f *fleet) int {
		f.spec.Pools[0].Shared = true
		withOtherPool(spec.Running)(f)
		return 1
	},
}

// undoWithLateCalls begins a live migration that is undone, and takes effect after ten minutes all the same. The
// destination's deletions meet the faults.
func (f *fleet) undoWithLateCalls(deletions ...sim.Fault) {
	f.kill()
	f.startWithHook("migrate", operation.Before, func() {
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: 10 * time.Minute, Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DropFilters"}) // The guest needs its filters.
		for _, fault := range deletions {
			fault.Host, fault.Method, fault.After = "kvm2", "DeleteVolume", time.Hour
			f.world.Inject(fault)
		}
	})
	drainFirst(f)
	f.approve()
}

// checkOutlivesLateDeletion has a guest write to a disk at the destination, follows the advice of its freeze, and
// requires the write once the deletions have arrived.
func (f *fleet) checkOutlivesLateDeletion(position int) {
	f.t.Helper()
	in := f.only()
	want, err := f.world.WriteDisk("kvm2", in.UUID, position, 7)
	f.must(err)
	f.world.ClearFaults("*")
	f.must(f.c.Housekeeping(f.t.Context()))
	if f.only().Phase == state.Frozen {
		f.resolve(in.Address, "kvm2")
	}
	time.Sleep(2 * time.Hour)
	if got, err := f.world.ReadFile("kvm2", f.only().Disks[position].Path); got != want {
		f.t.Fatalf("its disk has %v (%v), want %v\n%s", got, err, want, f.dump())
	}
	f.apply()
	f.checkPlanEmpty()
}

// The controller dies after an undo has sent a deletion, and the guest arrives on that file before the next one leads.
func TestNextLeaderKnowsOfAnUndosDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		for _, kind := range []sim.FaultKind{sim.Late, sim.Delay} {
			t.Run(fmt.Sprint(name, " ", kind), func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					position := makeGuest(f)
					f.undoWithLateCalls(sim.Fault{Kind: kind})
					time.Sleep(10 * time.Second)
					f.kill()
					time.Sleep(20 * time.Minute)
					f.startController()
					time.Sleep(time.Minute)
					f.checkOutlivesLateDeletion(position)
				})
			})
		}
	}
}

// No deletion is ever answered. If the undo ended, nothing would remember them when the guest arrives.
func TestUndoStaysOpenWhileAGuestCanArriveOnADoomedFile(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				position := makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(30 * time.Minute)
				f.checkOutlivesLateDeletion(position)
			})
		})
	}
}

// A slow deletion holds libvirt's lock on the pool, so the file can't be read either. That doesn't prove it gone.
func TestUndoStaysOpenWhileADoomedFileCannotBeRead(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				isDeleting := func(step string) bool { return strings.HasPrefix(step, "deleting ") }
				for range 600 {
					if slices.ContainsFunc(f.lastOperation(state.Migrate).Steps, isDeleting) {
						break
					}
					time.Sleep(time.Second)
				}
				f.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm2", Method: "GetVolume"})
				time.Sleep(30 * time.Minute)
				if op := f.lastOperation(state.Migrate); op.Phase.Final() {
					t.Errorf("the migration is %s\n%s", op.Phase, f.dump())
				}
			})
		})
	}
}

// A config drive keeps a late migration out only once it is deleted.
func TestUndoStaysOpenIfTheConfigDriveCannotBeDeleted(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.undoWithLateCalls(sim.Fault{Kind: sim.Fail, Times: 2}, sim.Fault{Kind: sim.Late})
		time.Sleep(30 * time.Minute)
		f.checkOutlivesLateDeletion(0)
	})
}

// The first resolve ends the migration, and then fails to copy the doomed file.
func TestRepeatedResolveKnowsOfTheDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				position := makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(30 * time.Minute)
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "MirrorDisk"})
				if _, err := f.keep(f.copiesOf(f.only().Address), "kvm2"); err == nil || f.rec.State().OpenOperations() > 0 {
					t.Fatalf("the first resolve returns %v\n%s", err, f.dump())
				}
				f.checkOutlivesLateDeletion(position)
			})
		})
	}
}

// The file is gone once a repeated deletion is answered, so no late migration can begin.
func TestUndoEndsOnceItsDeletionIsAnswered(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(4 * time.Minute)
				f.checkFrozen("novaplan resolve")
				f.world.ClearFaults("*")
				time.Sleep(2 * time.Hour)
				if in := f.only(); in.Phase != state.Active || f.runningByHost()["kvm1"] != 1 {
					t.Errorf("it is %s, and guests run on %v\n%s", in.Phase, f.runningByHost(), f.dump())
				}
				f.checkInvariants()
			})
		})
	}
}

func TestResolveEndsAnUndoWhoseDeletionHangs(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(4 * time.Minute)
				f.resolve(f.only().Address, "kvm1")
				if in := f.only(); in.Phase != state.Active || f.runningByHost()["kvm1"] != 1 {
					t.Errorf("it is %s, and guests run on %v\n%s", in.Phase, f.runningByHost(), f.dump())
				}
				f.checkInvariants()
			})
		})
	}
}

// A deletion that was refused can't take effect later, so its file may go to the trash.
func TestUndoEndsAfterARefusedDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				makeGuest(f)
				f.undoWithLateCalls(sim.Fault{Kind: sim.Fail})
				time.Sleep(time.Minute)
				if op := f.lastOperation(state.Migrate); op.Phase != state.Failed || len(f.trashedFiles()) == 0 {
					t.Errorf("it is %s, and the trash has %v\n%s", op.Phase, f.trashedFiles(), f.dump())
				}
			})
		})
	}
}
