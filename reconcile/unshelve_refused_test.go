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
func (l *lab) refuseStarts(most int) *[]string {
	var refuse []string
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		name := l.hostName(op.To)
		if op.Kind == state.Unshelve && step == "start" && when == operation.Before && len(refuse) < most &&
			!slices.Contains(refuse, name) {
			refuse = append(refuse, name)
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: name, Method: "StartDomain"})
		}
	}
	return &refuse
}

// unshelves shelves a guest and requests it back. If away is set, the host with its images is excluded, so that they
// must be copied.
func (l *lab) unshelves(away bool) {
	l.t.Helper()
	l.wantInstances(1)
	l.apply()
	l.setPower(spec.Shelved)
	l.apply()
	l.setPower(spec.Running)
	if s, ok := l.rec.State().Shelved.Get("instance.vm[0]"); !ok {
		l.t.Fatal("it isn't shelved")
	} else if away {
		l.setMode(int(s.Host[len(s.Host)-1]-'0'), spec.ModeCordon)
	}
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
				l := newLab(t, 3, c.shared)
				refused := l.refuseStarts(c.refuse)
				l.startController()
				defer l.kill()
				l.unshelves(c.away)
				l.apply()
				l.checkInvariants()
				if got := l.runningTotal(); got != c.runs || len(*refused) != c.refuse {
					t.Fatalf("%v refused, then %d guests run, want %d\n%s", *refused, got, c.runs, l.dump())
				}
				if kept := l.rec.State().Shelved.Len(); kept != 1-c.runs {
					t.Fatalf("%d are shelved", kept)
				}
				l.world.ClearFaults("*")
				l.apply()
				l.checkPlanEmpty()
				if l.runningTotal() != 1 {
					t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
				}
			})
		})
	}
}

// The guest has run on its images in a shared pool, and goes on elsewhere with what it wrote to them and to its TPM.
func TestTPMOfAGuestThatItsHostRefusesAfterItHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer func() { l.kill() }()
		l.tpm()
		l.unshelves(false)
		l.interruptBefore("verify")
		ran, in := l.tpms(), l.only()
		first := l.hostName(in.Host)
		l.must(l.world.OpenDirect(first).DestroyDomain(t.Context(), in.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: first, Method: "StartDomain"})
		l.resumeWork()
		if l.checkTPMsKept(ran); len(ran) != 1 || l.runningTotal() != 1 || l.only().Host == in.Host {
			t.Errorf("it had %q on %s\n%s", ran, first, l.dump())
		}
	})
}

// The state that stays behind is set aside as soon as its host can be read.
func TestTPMThatAnUndoneUnshelveCannotReadIsKept(t *testing.T) {
	for name, fail := range map[string]func(l *lab, host string){
		"read fails": func(l *lab, host string) {
			l.startWithHook("start", operation.Before, func() {
				l.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "StartDomain"})
				l.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "ReadTPM"})
			})
			time.Sleep(time.Hour)
			l.world.ClearFaults("*")
		},
		"host dies": func(l *lab, host string) {
			n := int(host[len(host)-1] - '0')
			l.world.SetCondition(host, sim.Down)
			l.resumeWork()
			l.setMode(n, spec.ModeFenced)
			l.approve()
			time.Sleep(10 * time.Minute)
			l.apply()
			l.world.SetCondition(host, sim.Up)
			l.setMode(n, spec.ModeActive)
			l.apply()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer func() { l.kill() }()
				l.tpm()
				l.unshelves(false)
				l.interruptBefore("verify")
				ran, in := l.tpms(), l.only()
				l.must(l.world.OpenDirect(l.hostName(in.Host)).DestroyDomain(t.Context(), in.UUID))
				fail(l, l.hostName(in.Host))
				l.must(l.c.Housekeeping(t.Context()))
				l.takeNewerFirmware()
				l.checkTPMsKept(ran)
			})
		})
	}
}

// Its domain is undefined for the comparison of its disks, and that deletes the variables.
func TestFirmwareOfAnUnshelvedGuestThatWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.startController()
		defer func() { l.kill() }()
		l.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi", "hw_tpm_version": "2.0"}
		l.unshelves(true)
		l.interruptBefore("verify")
		l.workByHand(l.hostName(l.only().Host), l.only().UUID, 8)
		l.writeFirmware("newer;")
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		l.resumeWork()
		l.world.ClearFaults("*")
		time.Sleep(time.Hour)
		l.apply()
		l.checkMark("on the host that had refused it", "newer")
	})
}

// TestHostRefusesWhatHasRun: a guest ran from copies of its images, crashed, and its host refuses to start it again. No
// image has what it wrote, so it waits for that host.
func TestHostRefusesWhatHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		at := ""
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Kind != state.Unshelve || step != "verify" || when != operation.Before || at != "" {
				return
			}
			at = l.hostName(op.To)
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: at, Method: "StartDomain"})
			if err := l.world.OpenDirect(at).DestroyDomain(t.Context(), op.Build.UUID); err != nil {
				t.Error(err)
			}
		}
		l.startController()
		defer l.kill()
		l.unshelves(true)
		l.approve()
		time.Sleep(time.Hour)
		if l.runningTotal() != 0 || l.rec.State().Shelved.Len() != 1 {
			t.Fatalf("guests run on %v\n%s", l.runningByHost(), l.dump())
		}
		l.world.ClearFaults("*")
		time.Sleep(time.Hour)
		l.apply()
		l.checkPlanEmpty()
		if l.runningByHost()[at] != 1 || l.runningTotal() != 1 {
			t.Errorf("it ran on %s and runs on %v\n%s", at, l.runningByHost(), l.dump())
		}
	})
}

// TestKillWhileHostRefuses kills the controller before and after each step of unshelvings that one host refuses.
func TestKillWhileHostRefuses(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	refuses := func(l *lab) {
		l.setPower(spec.Running)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
	}
	for _, s := range []scenario{
		{"images in a shared pool", true, shelvedGuests, refuses, 2},
		{"images on hosts", false, shelvedGuests, refuses, 2},
		{"copies of images", false, shelvedGuests, func(l *lab) { l.setMode(1, spec.ModeCordon); refuses(l) }, 2},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, (*lab).checkPlanEmpty)
		})
	}
}
