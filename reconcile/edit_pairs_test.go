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

func withDataVolume(f *fleet) {
	f.wantInstances(1)
	f.volumes(1024, 0)
}

// takingCalls are the calls that take something from a running guest.
var takingCalls = []string{"DetachDisk", "DetachNIC", "ChangeMedium"}

func (f *fleet) forbidTaking() {
	for _, method := range takingCalls {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
	}
}

// pairedEdits are edits of a guest on kvm1 that has a volume, two NICs and a medium.
var pairedEdits = map[string]func(*fleet){
	"attach": func(f *fleet) {
		f.spec.Instances[0].Attach = append(slices.Clip(f.spec.Instances[0].Attach), spec.Attach{Volume: "volume.more"})
	},
	"delete a volume": func(f *fleet) {
		f.dropFirstAttach()
		f.spec.Volumes, f.spec.Removed = f.spec.Volumes[1:], []spec.Removed{{From: "volume.data", Destroy: true}}
	},
	"detach":        (*fleet).dropFirstAttach,
	"eject":         func(f *fleet) { f.spec.Instances[0].CDROMs = []spec.CDROM{{}} },
	"grow a volume": func(f *fleet) { f.spec.Volumes[0].Size *= 2 },
	"move":          func(f *fleet) { f.spec.Instances[0].Host = "host.kvm2" },
	"pause":         func(f *fleet) { f.setPower(spec.Paused) },
	"rebuild":       (*fleet).newImageBesideDVD,
	"remove a NIC":  func(f *fleet) { f.spec.Instances[0].NICs = f.spec.Instances[0].NICs[:1] },
	"rescue":        func(f *fleet) { f.setPower(spec.Rescued) },
	"resize":        (*fleet).grow,
	"shelve":        func(f *fleet) { f.setPower(spec.Shelved) },
	"stop":          func(f *fleet) { f.setPower(spec.Stopped) },
	"suspend":       func(f *fleet) { f.setPower(spec.Suspended) },
}

func (f *fleet) dropFirstAttach() {
	f.spec.Instances[0].Attach = slices.DeleteFunc(slices.Clone(f.spec.Instances[0].Attach),
		func(at spec.Attach) bool { return at.Volume != "volume.more" })
}

var dvd = spec.Image{
	Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO,
	Checksum: "sha256:" + strings.Repeat("3", 64),
}

func (f *fleet) newImageBesideDVD() {
	f.newImage()
	f.spec.Images = append(f.spec.Images, dvd)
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
	inFleetOfThree(t, false, func(t *testing.T, f *fleet) {
		f.twoNICs()
		f.spec.Instances, f.spec.Images = f.spec.Instances[:1], append(f.spec.Images, dvd)
		f.spec.Instances[0].CDROMs = []spec.CDROM{{Image: dvd.Address}}
		f.volumes(1024, 0)
		f.spec.Volumes = append(f.spec.Volumes,
			spec.Volume{Address: "volume.more", Name: "more", Size: 512, Pool: "pool.vms"})
		f.applyOnFirst()
		for _, name := range names {
			pairedEdits[name](f)
		}
		plan := f.plan()
		checkLinesInOrder(t, plan)
		if slices.ContainsFunc(plan.Operations, func(op state.Operation) bool {
			return op.ShutsDown() && op.Action != state.Suspend
		}) {
			f.forbidTaking()
		}
		f.apply()
		for id, op := range f.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("operation %s (%s) is %s: %s", id, op.Action, op.Phase, op.Error)
			}
		}
		want := f.spec.Instances[0].State
		if runs := f.runningTotal() == 1; runs != (want == spec.Running || want == spec.Rescued) && want != spec.Paused {
			t.Errorf("the guest is wanted %s, and runs: %t\n%s", want, runs, f.dump())
		}
		f.checkNoViolations()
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
	inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
		f.wantInstances(3)
		f.volumes(1024, 0, 1)
		f.apply()
		f.kill()
		f.opts.Trace = func(state.Operation, string, operation.TracePoint) {
			if n := f.runningTotal(); n < 2 {
				t.Errorf("only %d guests run", n)
			}
		}
		f.startController()
		f.forbidTaking()
		f.detachAll()
		f.grow()
		f.apply()
		f.checkConverged()
	})
}

func TestGuestRunsAgainIfItsSplitRestartFails(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, action := range []state.Action{state.Detach, state.Resize} {
		inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
			withDataVolume(f)
			f.apply()
			f.kill()
			f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if op.Action == action && step == "define" && when == operation.Before {
					f.must(f.world.Do("fail * DefineDomain x1"))
				}
			}
			f.startController()
			f.detachAll()
			f.grow()
			f.tryToApply(time.Hour)
			f.checkFailedWith(action, "simulated fault")
			if f.runningTotal() != 1 {
				t.Errorf("the guest stays off after its %s has failed\n%s", action, f.dump())
			}
		})
	}
}

func TestNothingIsTakenFromAGuestThatWasStartedAfterItsStop(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
		withDataVolume(f)
		f.applyOnFirst()
		f.kill()
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Detach && step == "unplug" && when == operation.Before {
				f.must(f.world.OpenDirect("kvm1").StartDomain(t.Context(), f.only().UUID))
			}
		}
		f.startController()
		f.detachAll()
		f.setPower(spec.Stopped)
		f.tryToApply(time.Hour)
		f.checkFailedWith(state.Detach, "somebody else has started it")
		if d := f.firstDomain(); d.Power != hypervisor.PowerRunning || len(d.Disks) != len(f.only().Disks) {
			t.Errorf("the guest is %s with %v", d.Power, d.Disks)
		}
	})
}

// Whenever a restart is withdrawn, as by Ctrl-C or a halted rollout, its guest ends up running.
func TestGuestRunsAgainIfItsSplitRestartIsWithdrawn(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, during := range []string{"shutdown", "unplug"} {
		inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
			withDataVolume(f)
			f.apply()
			f.kill()
			f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				for op := range f.rec.State().Open() {
					if op.WasOn && step == during && when == operation.Before {
						_, err := f.rec.Propose(t.Context(),
							state.Command{Cancel: &state.Cancel{Operations: []string{op.ID}}})
						f.must(err)
					}
				}
			}
			f.startController()
			f.forbidTaking()
			f.detachAll()
			f.grow()
			f.tryToApply(time.Hour)
			for id, op := range f.rec.State().Operations.All() {
				if op.Phase != state.Done && op.Phase != state.Cancelled || op.WasOn && op.Phase != state.Cancelled {
					t.Errorf("operation %s (%s) is %s: %s", id, op.Action, op.Phase, op.Error)
				}
			}
			if f.runningTotal() != 1 {
				t.Errorf("the guest stays off after a withdrawal during the step %s\n%s", during, f.dump())
			}
		})
	}
}

func TestGuestRunsOnIfTheImageOfItsSplitRebuildFails(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
		withDataVolume(f)
		f.apply()
		f.must(f.world.Do("fail * CreateVolume"))
		f.detachAll()
		f.newImage()
		f.tryToApply(time.Hour)
		if d := stampedDomains(f.world.Truth())[0]; !d.Power.Active() || d.Starts != 1 {
			t.Errorf("the guest is %s after %d starts\n%s", d.Power, d.Starts, f.dump())
		}
	})
}
