package reconcile_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func withDataVolume(l *lab) {
	l.wantInstances(1)
	l.volumes(1024, 0)
}

func (l *lab) detachAll() {
	for i := range l.spec.Instances {
		l.spec.Instances[i].Attach = nil
	}
}

// takingCalls are the calls that take something from a running guest.
var takingCalls = []string{"DetachDisk", "DetachNIC", "ChangeMedium"}

func (l *lab) forbidTaking() {
	for _, method := range takingCalls {
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
	}
}

// pairedEdits are edits of a guest on kvm1 that has a volume, two NICs and a medium.
var pairedEdits = map[string]func(*lab){
	"attach": func(l *lab) {
		l.spec.Instances[0].Attach = append(slices.Clip(l.spec.Instances[0].Attach), spec.Attach{Volume: "volume.more"})
	},
	"delete a volume": func(l *lab) {
		l.dropFirstAttach()
		l.spec.Volumes, l.spec.Removed = l.spec.Volumes[1:], []spec.Removed{{From: "volume.data", Destroy: true}}
	},
	"detach":        (*lab).dropFirstAttach,
	"eject":         func(l *lab) { l.spec.Instances[0].CDROMs = []spec.CDROM{{}} },
	"grow a volume": func(l *lab) { l.spec.Volumes[0].Size *= 2 },
	"move":          func(l *lab) { l.spec.Instances[0].Host = "host.kvm2" },
	"pause":         func(l *lab) { l.setPower(spec.Paused) },
	"rebuild":       (*lab).newImageBesideDVD,
	"remove a NIC":  func(l *lab) { l.spec.Instances[0].NICs = l.spec.Instances[0].NICs[:1] },
	"rescue":        func(l *lab) { l.setPower(spec.Rescued) },
	"resize":        (*lab).grow,
	"shelve":        func(l *lab) { l.setPower(spec.Shelved) },
	"stop":          func(l *lab) { l.setPower(spec.Stopped) },
	"suspend":       func(l *lab) { l.setPower(spec.Suspended) },
}

func (l *lab) dropFirstAttach() {
	l.spec.Instances[0].Attach = slices.DeleteFunc(slices.Clone(l.spec.Instances[0].Attach),
		func(at spec.Attach) bool { return at.Volume != "volume.more" })
}

var dvd = spec.Image{
	Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO,
	Checksum: "sha256:" + strings.Repeat("3", 64),
}

func (l *lab) newImageBesideDVD() {
	l.newImage()
	l.spec.Images = append(l.spec.Images, dvd)
}

// TestEveryPairOfEdits: a plan that shuts a guest down takes nothing from it before, its lines are in the order of its
// operations, and the guest ends as its block says.
func TestEveryPairOfEdits(t *testing.T) {
	tier.Of(t, tier.CI)
	names := slices.Sorted(maps.Keys(pairedEdits))
	for i, first := range names {
		for _, second := range names[i+1:] {
			t.Run(first+" and "+second, func(t *testing.T) { checkEdits(t, first, second) })
		}
	}
	for _, last := range []string{"resize", "stop"} {
		t.Run("all and "+last, func(t *testing.T) {
			checkEdits(t, "attach", "detach", "eject", "remove a NIC", "move", last)
		})
	}
}

func checkEdits(t *testing.T, names ...string) {
	inLabOfThree(t, false, func(t *testing.T, l *lab) {
		l.twoNICs()
		l.spec.Instances, l.spec.Images = l.spec.Instances[:1], append(l.spec.Images, dvd)
		l.spec.Instances[0].CDROMs = []spec.CDROM{{Image: dvd.Address}}
		l.volumes(1024, 0)
		l.spec.Volumes = append(l.spec.Volumes,
			spec.Volume{Address: "volume.more", Name: "more", Size: 512, Pool: "pool.vms"})
		l.applyOnFirst()
		for _, name := range names {
			pairedEdits[name](l)
		}
		plan := l.plan()
		checkLinesInOrder(t, plan)
		if slices.ContainsFunc(plan.Operations, func(op state.Operation) bool {
			return op.ShutsDown() && op.Action != state.Suspend
		}) {
			l.forbidTaking()
		}
		l.apply()
		for id, op := range l.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("operation %s (%s) is %s: %s", id, op.Action, op.Phase, op.Error)
			}
		}
		want := l.spec.Instances[0].State
		if runs := l.runningTotal() == 1; runs != (want == spec.Running || want == spec.Rescued) && want != spec.Paused {
			t.Errorf("the guest is wanted %s, and runs: %t\n%s", want, runs, l.dump())
		}
		l.checkNoViolations()
	})
}

func checkLinesInOrder(t *testing.T, plan *plan.Plan) {
	lineOf := map[string]int{}
	for n, change := range plan.Changes {
		for _, id := range change.Operations {
			lineOf[id] = n
		}
	}
	for _, op := range plan.Operations {
		for _, id := range op.After {
			if line, isShown := lineOf[op.ID]; isShown && lineOf[id] > line {
				t.Errorf("%s is shown before %s, which it waits for",
					plan.Changes[line].Action, plan.Changes[lineOf[id]].Action)
			}
		}
	}
}

// A guest that is shut down to lose a volume counts against its update limit until it has been restarted.
func TestSplitRestartsHeedTheUpdateLimit(t *testing.T) {
	inLabOfThree(t, true, func(t *testing.T, l *lab) {
		l.wantInstances(3)
		l.volumes(1024, 0, 1)
		l.apply()
		l.kill()
		l.opts.Trace = func(state.Operation, string, operation.TracePoint) {
			if n := l.runningTotal(); n < 2 {
				t.Errorf("only %d guests run", n)
			}
		}
		l.startController()
		l.forbidTaking()
		l.detachAll()
		l.grow()
		l.apply()
		l.checkConverged()
	})
}

func TestGuestRunsAgainIfItsSplitRestartFails(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, action := range []state.Action{state.Detach, state.Resize} {
		inLabOfThree(t, true, func(t *testing.T, l *lab) {
			withDataVolume(l)
			l.apply()
			l.kill()
			l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if op.Action == action && step == "define" && when == operation.Before {
					l.must(l.world.Do("fail * DefineDomain x1"))
				}
			}
			l.startController()
			l.detachAll()
			l.grow()
			l.tryToApply(time.Hour)
			l.checkFailedWith(action, "simulated fault")
			if l.runningTotal() != 1 {
				t.Errorf("the guest stays off after its %s has failed\n%s", action, l.dump())
			}
		})
	}
}

func TestNothingIsTakenFromAGuestThatWasStartedAfterItsStop(t *testing.T) {
	tier.Of(t, tier.CI)
	inLabOfThree(t, true, func(t *testing.T, l *lab) {
		withDataVolume(l)
		l.applyOnFirst()
		l.kill()
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Detach && step == "unplug" && when == operation.Before {
				l.must(l.world.OpenDirect("kvm1").StartDomain(t.Context(), l.only().UUID))
			}
		}
		l.startController()
		l.detachAll()
		l.setPower(spec.Stopped)
		l.tryToApply(time.Hour)
		l.checkFailedWith(state.Detach, "somebody else has started it")
		if d := l.firstDomain(); d.Power != hypervisor.PowerRunning || len(d.Disks) != len(l.only().Disks) {
			t.Errorf("the guest is %s with %v", d.Power, d.Disks)
		}
	})
}

// Whenever a restart is withdrawn, as by Ctrl-C or a halted rollout, its guest ends up running.
func TestGuestRunsAgainIfItsSplitRestartIsWithdrawn(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, during := range []string{"shutdown", "unplug"} {
		inLabOfThree(t, true, func(t *testing.T, l *lab) {
			withDataVolume(l)
			l.apply()
			l.kill()
			l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				for op := range l.rec.State().Open() {
					if op.WasOn && step == during && when == operation.Before {
						_, err := l.rec.Propose(t.Context(),
							state.Command{Cancel: &state.Cancel{Operations: []string{op.ID}}})
						l.must(err)
					}
				}
			}
			l.startController()
			l.forbidTaking()
			l.detachAll()
			l.grow()
			l.tryToApply(time.Hour)
			for id, op := range l.rec.State().Operations.All() {
				if op.Phase != state.Done && op.Phase != state.Cancelled || op.WasOn && op.Phase != state.Cancelled {
					t.Errorf("operation %s (%s) is %s: %s", id, op.Action, op.Phase, op.Error)
				}
			}
			if l.runningTotal() != 1 {
				t.Errorf("the guest stays off after a withdrawal during the step %s\n%s", during, l.dump())
			}
		})
	}
}

func TestGuestRunsOnIfTheImageOfItsSplitRebuildFails(t *testing.T) {
	tier.Of(t, tier.CI)
	inLabOfThree(t, true, func(t *testing.T, l *lab) {
		withDataVolume(l)
		l.apply()
		l.must(l.world.Do("fail * CreateVolume"))
		l.detachAll()
		l.newImage()
		l.tryToApply(time.Hour)
		if d := stampedDomains(l.world.Truth())[0]; !d.Power.Active() || d.Starts != 1 {
			t.Errorf("the guest is %s after %d starts\n%s", d.Power, d.Starts, l.dump())
		}
	})
}
