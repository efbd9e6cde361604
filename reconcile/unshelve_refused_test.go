package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// refuseStarts makes the first hosts that an unshelving tries, up to most, refuse to start the guest. It returns their
// names.
func (f *fleet) refuseStarts(most int) *[]string {
	var refuse []string
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		name := f.hostName(op.To)
		if op.Kind == state.Unshelve && step == "start" && when == operation.Before && len(refuse) < most &&
			!slices.Contains(refuse, name) {
			refuse = append(refuse, name)
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: name, Method: "StartDomain"})
		}
	}
	return &refuse
}

// TestHostRefusesToUnshelve: hosts that definitely refuse the start are skipped, and the guest boots on another with
// all its data. If all refuse, it stays shelved with its images.
func TestHostRefusesToUnshelve(t *testing.T) {
	for name, c := range map[string]struct {
		shared, away bool
		refuse, runs int
	}{
		"images in a shared pool":    {shared: true, refuse: 1, runs: 1},
		"images on the host":         {refuse: 1, runs: 1},
		"copies of images":           {away: true, refuse: 1, runs: 1},
		"no host takes the images":   {shared: true, refuse: 3},
		"no host takes what it has":  {refuse: 3},
		"no host takes their copies": {away: true, refuse: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, c.shared)
				refused := f.refuseStarts(c.refuse)
				f.startController()
				defer f.kill()
				f.unshelves(c.away)
				f.apply()
				f.checkInvariants()
				if got := f.runningTotal(); got != c.runs || len(*refused) != c.refuse {
					t.Fatalf("%v refused, then %d guests run, want %d\n%s", *refused, got, c.runs, f.dump())
				}
				if kept := f.rec.State().Shelved.Len(); kept != 1-c.runs {
					t.Fatalf("%d are shelved", kept)
				}
				f.world.ClearFaults("*")
				f.apply()
				f.checkPlanEmpty()
				if f.runningTotal() != 1 {
					t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
				}
			})
		})
	}
}

// The guest has run on its images in a shared pool, and goes on elsewhere with what it wrote to them and to its TPM.
func TestTPMOfAGuestThatItsHostRefusesAfterItHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer func() { f.kill() }()
		f.tpm()
		f.unshelves(false)
		f.interruptBefore("verify")
		ran, in := f.tpms(), f.only()
		first := f.hostName(in.Host)
		f.must(f.world.OpenDirect(first).DestroyDomain(t.Context(), in.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: first, Method: "StartDomain"})
		f.resumeWork()
		if f.checkTPMsKept(ran); len(ran) != 1 || f.runningTotal() != 1 || f.only().Host == in.Host {
			t.Errorf("it had %q on %s\n%s", ran, first, f.dump())
		}
	})
}

// The state that stays behind is set aside as soon as its host can be read.
func TestTPMThatAnUndoneUnshelveCannotReadIsKept(t *testing.T) {
	for name, fail := range map[string]func(f *fleet, host string){
		"read fails": func(f *fleet, host string) {
			f.startWithHook("start", operation.Before, func() {
				f.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "StartDomain"})
				f.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "ReadTPM"})
			})
			time.Sleep(time.Hour)
			f.world.ClearFaults("*")
		},
		"host dies": func(f *fleet, host string) {
			n := int(host[len(host)-1] - '0')
			f.world.SetCondition(host, sim.Down)
			f.resumeWork()
			f.setMode(n, spec.ModeFenced)
			f.approve()
			time.Sleep(10 * time.Minute)
			f.apply()
			f.world.SetCondition(host, sim.Up)
			f.setMode(n, spec.ModeActive)
			f.apply()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				defer func() { f.kill() }()
				f.tpm()
				f.unshelves(false)
				f.interruptBefore("verify")
				ran, in := f.tpms(), f.only()
				f.must(f.world.OpenDirect(f.hostName(in.Host)).DestroyDomain(t.Context(), in.UUID))
				fail(f, f.hostName(in.Host))
				f.must(f.c.Housekeeping(t.Context()))
				f.takeNewerFirmware()
				f.checkTPMsKept(ran)
			})
		})
	}
}

// Its domain is undefined for the comparison of its disks, and that deletes the variables.
func TestFirmwareOfAnUnshelvedGuestThatWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer func() { f.kill() }()
		f.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi", "hw_tpm_version": "2.0"}
		f.unshelves(true)
		f.interruptBefore("verify")
		f.workByHand(f.hostName(f.only().Host), f.only().UUID, 8)
		f.writeFirmware("newer;")
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		f.resumeWork()
		f.world.ClearFaults("*")
		time.Sleep(time.Hour)
		f.apply()
		f.checkMark("on the host that had refused it", "newer")
	})
}

// TestHostRefusesWhatHasRun: a guest ran from copies of its images, crashed, and its host refuses to start it again. No
// image has what it wrote, so it waits for that host.
func TestHostRefusesWhatHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		at := ""
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Kind != state.Unshelve || step != "verify" || when != operation.Before || at != "" {
				return
			}
			at = f.hostName(op.To)
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: at, Method: "StartDomain"})
			if err := f.world.OpenDirect(at).DestroyDomain(t.Context(), op.Build.UUID); err != nil {
				t.Error(err)
			}
		}
		f.startController()
		defer f.kill()
		f.unshelves(true)
		f.approve()
		time.Sleep(time.Hour)
		if f.runningTotal() != 0 || f.rec.State().Shelved.Len() != 1 {
			t.Fatalf("guests run on %v\n%s", f.runningByHost(), f.dump())
		}
		f.world.ClearFaults("*")
		time.Sleep(time.Hour)
		f.apply()
		f.checkPlanEmpty()
		if f.runningByHost()[at] != 1 || f.runningTotal() != 1 {
			t.Errorf("it ran on %s and runs on %v\n%s", at, f.runningByHost(), f.dump())
		}
	})
}

// TestKillWhileHostRefuses kills the controller before and after each step of unshelvings that one host refuses.
func TestKillWhileHostRefuses(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	refuses := func(f *fleet) {
		f.setPower(spec.Running)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
	}
	for _, s := range []scenario{
		{"images in a shared pool", true, shelvedGuests, refuses, 2},
		{"images on hosts", false, shelvedGuests, refuses, 2},
		{"copies of images", false, shelvedGuests, func(f *fleet) { f.setMode(1, spec.ModeCordon); refuses(f) }, 2},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*fleet).checkPlanEmpty)
		})
	}
}
