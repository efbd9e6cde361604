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
var guestsWithoutFence = map[string]func(*lab) int{
	"adopted": func(l *lab) int {
		withAdoptedOverlay(spec.Running)(l)
		return 0
	},
	"shared with a local volume": func(l *lab) int {
		l.spec.Pools[0].Shared = true
		withOtherPool(spec.Running)(l)
		return 1
	},
}

// undoWithLateCalls begins a live migration that is undone, and takes effect after ten minutes all the same. The
// destination's deletions meet the faults.
func (l *lab) undoWithLateCalls(deletions ...sim.Fault) {
	l.kill()
	l.startWithHook("migrate", operation.Before, func() {
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: 10 * time.Minute, Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "Migrate", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DropFilters"}) // The guest needs its filters.
		for _, f := range deletions {
			f.Host, f.Method, f.After = "kvm2", "DeleteVolume", time.Hour
			l.world.Inject(f)
		}
	})
	drainFirst(l)
	l.approve()
}

// checkOutlivesLateDeletion has a guest write to a disk at the destination, follows the advice of its freeze, and
// requires the write once the deletions have arrived.
func (l *lab) checkOutlivesLateDeletion(position int) {
	l.t.Helper()
	in := l.only()
	want, err := l.world.WriteDisk("kvm2", in.UUID, position, 7)
	l.must(err)
	l.world.ClearFaults("*")
	l.must(l.c.Housekeeping(l.t.Context()))
	if l.only().Phase == state.Frozen {
		l.resolve(in.Address, "kvm2")
	}
	time.Sleep(2 * time.Hour)
	if got, err := l.world.ReadFile("kvm2", l.only().Disks[position].Path); got != want {
		l.t.Fatalf("its disk has %v (%v), want %v\n%s", got, err, want, l.dump())
	}
	l.apply()
	l.checkPlanEmpty()
}

// The controller dies after an undo has sent a deletion, and the guest arrives on that file before the next one leads.
func TestNextLeaderKnowsOfAnUndosDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		for _, kind := range []sim.FaultKind{sim.Late, sim.Delay} {
			t.Run(fmt.Sprint(name, " ", kind), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					position := makeGuest(l)
					l.undoWithLateCalls(sim.Fault{Kind: kind})
					time.Sleep(10 * time.Second)
					l.kill()
					time.Sleep(20 * time.Minute)
					l.startController()
					time.Sleep(time.Minute)
					l.checkOutlivesLateDeletion(position)
				})
			})
		}
	}
}

// No deletion is ever answered. If the undo ended, nothing would remember them when the guest arrives.
func TestUndoStaysOpenWhileAGuestCanArriveOnADoomedFile(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				position := makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(30 * time.Minute)
				l.checkOutlivesLateDeletion(position)
			})
		})
	}
}

// A slow deletion holds libvirt's lock on the pool, so the file can't be read either. That doesn't prove it gone.
func TestUndoStaysOpenWhileADoomedFileCannotBeRead(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				isDeleting := func(step string) bool { return strings.HasPrefix(step, "deleting ") }
				for range 600 {
					if slices.ContainsFunc(l.lastOperation(state.Migrate).Steps, isDeleting) {
						break
					}
					time.Sleep(time.Second)
				}
				l.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm2", Method: "GetVolume"})
				time.Sleep(30 * time.Minute)
				if op := l.lastOperation(state.Migrate); op.Phase.Final() {
					t.Errorf("the migration is %s\n%s", op.Phase, l.dump())
				}
			})
		})
	}
}

// A config drive keeps a late migration out only once it is deleted.
func TestUndoStaysOpenIfTheConfigDriveCannotBeDeleted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.undoWithLateCalls(sim.Fault{Kind: sim.Fail, Times: 2}, sim.Fault{Kind: sim.Late})
		time.Sleep(30 * time.Minute)
		l.checkOutlivesLateDeletion(0)
	})
}

// The first resolve ends the migration, and then fails to copy the doomed file.
func TestRepeatedResolveKnowsOfTheDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				position := makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(30 * time.Minute)
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "MirrorDisk"})
				if _, err := l.keep(l.copiesOf(l.only().Address), "kvm2"); err == nil || l.rec.State().OpenOperations() > 0 {
					t.Fatalf("the first resolve returns %v\n%s", err, l.dump())
				}
				l.checkOutlivesLateDeletion(position)
			})
		})
	}
}

// The file is gone once a repeated deletion is answered, so no late migration can begin.
func TestUndoEndsOnceItsDeletionIsAnswered(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(4 * time.Minute)
				l.checkFrozen("novaplan resolve")
				l.world.ClearFaults("*")
				time.Sleep(2 * time.Hour)
				if in := l.only(); in.Phase != state.Active || l.runningByHost()["kvm1"] != 1 {
					t.Errorf("it is %s, and guests run on %v\n%s", in.Phase, l.runningByHost(), l.dump())
				}
				l.checkInvariants()
			})
		})
	}
}

func TestResolveEndsAnUndoWhoseDeletionHangs(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Late})
				time.Sleep(4 * time.Minute)
				l.resolve(l.only().Address, "kvm1")
				if in := l.only(); in.Phase != state.Active || l.runningByHost()["kvm1"] != 1 {
					t.Errorf("it is %s, and guests run on %v\n%s", in.Phase, l.runningByHost(), l.dump())
				}
				l.checkInvariants()
			})
		})
	}
}

// A deletion that was refused can't take effect later, so its file may go to the trash.
func TestUndoEndsAfterARefusedDeletion(t *testing.T) {
	for name, makeGuest := range guestsWithoutFence {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				makeGuest(l)
				l.undoWithLateCalls(sim.Fault{Kind: sim.Fail})
				time.Sleep(time.Minute)
				if op := l.lastOperation(state.Migrate); op.Phase != state.Failed || len(l.trashedFiles()) == 0 {
					t.Errorf("it is %s, and the trash has %v\n%s", op.Phase, l.trashedFiles(), l.dump())
				}
			})
		})
	}
}
