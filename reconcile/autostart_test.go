package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// adoptWithAutostart adopts two guests with one disk each, as init declares them. The first has autostart.
func (l *lab) adoptWithAutostart() {
	for n := 1; n <= 2; n++ {
		def := stranger(n)
		def.Disks = def.Disks[:1]
		l.wantAdopted(def)
		l.spec.Instances[n-1].OnPoweroff, l.spec.Instances[n-1].OnCrash = spec.OffLeave, spec.OffLeave
	}
	l.must(l.world.OpenDirect("kvm1").SetAutostart(l.t.Context(), stranger(1).UUID, true))
	l.apply()
}

func (l *lab) rebootHost(name string) {
	l.world.SetCondition(name, sim.Down)
	l.world.SetCondition(name, sim.Up)
}

func (l *lab) checkPower(when string, want ...hypervisor.Power) {
	l.t.Helper()
	for i, power := range want {
		if d := l.domainOf(stranger(i + 1)); d.Power != power {
			l.t.Errorf("%s, %s is %s\n%s", when, d.Name, d.Power, l.dump())
		}
	}
}

func inSharedLab(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		test(l)
	})
}

func TestAutostartOutlivesAMove(t *testing.T) {
	const on, off = hypervisor.PowerRunning, hypervisor.PowerOff
	inSharedLab(t, func(l *lab) {
		l.adoptWithAutostart()
		drainFirst(l)
		for _, ch := range l.plan().Changes {
			says := strings.Contains(strings.Join(ch.Details, " "), "autostart")
			if says != (ch.Address == "instance.old1") {
				t.Errorf("the plan of the move: %+v", ch)
			}
		}
		l.apply()
		l.rebootHost("kvm2")
		l.apply()
		l.checkPower("after a reboot and an apply", on, off)
		if p := l.plan(); !strings.Contains(messageOf(p.Warnings, plan.CodeStaysOff), "instance.old2 should run") {
			t.Errorf("the warnings: %+v", p.Warnings)
		}

		l.must(l.world.OpenDirect("kvm2").DestroyDomain(t.Context(), stranger(1).UUID))
		stop := l.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		l.checkPower("shut down by hand", off, off)
		l.rebootHost("kvm2")
		time.Sleep(time.Hour)
		stop()
		l.checkPower("after a reboot under a server", on, off)
		if l.domainOf(stranger(1)).Autostart {
			t.Error("libvirt's autostart is on while the guest is managed")
		}

		l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}, {From: "instance.old2"}}
		l.apply()
		if !l.domainOf(stranger(1)).Autostart || l.domainOf(stranger(2)).Autostart {
			t.Errorf("given back: %+v", l.world.Truth().Domains)
		}
	})
}

func TestAutostartOutlivesAnEvacuation(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.adoptWithAutostart()
		l.killHost(1)
		l.apply()
		if in := l.instanceOf(stranger(1)); in.Host != "host.kvm1" || l.instanceOf(stranger(2)).Host != "host.kvm2" {
			t.Fatalf("without the operator's word\n%s", l.dump())
		}
		l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "ann", NoAutostart: true}))
		l.apply()
		l.rebootHost("kvm2")
		l.apply()
		if in := l.instanceOf(stranger(1)); in.Host != "host.kvm2" || l.runningByHost()["kvm2"] != 1 {
			t.Errorf("it isn't back\n%s", l.dump())
		}
	})
}

// A new definition looks like a domain after a reboot, but a move must not start what somebody has shut down.
func TestMoveStartsNoGuestThatWasOff(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.adoptWithAutostart()
		l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), stranger(1).UUID))
		drainFirst(l)
		l.apply()
		l.apply()
		l.checkPower("after the drain", hypervisor.PowerOff)
		l.do(plan.Ask{Action: plan.AskStart, Instance: "instance.old1"})
		l.checkPower("after a start", hypervisor.PowerRunning)
		l.rebootHost("kvm2")
		l.apply()
		l.checkPower("after a reboot", hypervisor.PowerRunning)
	})
}

// The block takes an adopted guest's autostart over: it follows the guest, and ends with the attribute.
func TestAdoptedGuestKeepsAutostartOfItsBlock(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.adoptWithAutostart()
		l.spec.Instances[0].Autostart, l.spec.Instances[1].Autostart = true, true
		l.apply()
		drainFirst(l)
		l.apply()
		l.rebootHost("kvm2")
		l.checkPower("after a move and a reboot", hypervisor.PowerRunning, hypervisor.PowerRunning)
		l.spec.Instances[1].Autostart = false
		l.apply()
		l.rebootHost("kvm2")
		l.checkPower("without the attribute", hypervisor.PowerRunning, hypervisor.PowerOff)
		if l.instanceOf(stranger(2)).AskedAutostart {
			t.Error("the record still expects autostart")
		}
	})
}

// A server gives autostart back, and takes it from a guest that was off already when its block said so.
func TestServerMendsAutostart(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.wantInstances(1)
		l.spec.Instances[0].Autostart = true
		l.apply()
		d := l.world.Truth().Domains[0]
		l.world.RemoveAutostart(d.Host)
		stop := l.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		stop()
		if !l.world.Truth().Domains[0].Autostart {
			t.Errorf("autostart stays off\n%s", l.dump())
		}
		l.must(l.world.OpenDirect(d.Host).DestroyDomain(l.t.Context(), d.UUID))
		l.setPower(spec.Stopped)
		l.apply()
		if l.world.Truth().Domains[0].Autostart {
			t.Errorf("autostart stays on\n%s", l.dump())
		}
	})
}

// An adopted guest's autostart is its owner's, who gets it back when the site starts.
func TestAdoptedGuestStaysOffWithItsSite(t *testing.T) {
	inSharedLab(t, func(l *lab) {
		l.adoptWithAutostart()
		result, err := l.c.ShutDownSite(l.t.Context(), planner.SiteShutdown{Within: time.Minute, StayOff: true})
		if l.must(err); len(result.Problems) > 0 {
			l.t.Errorf("the shutdown has the problems %v", result.Problems)
		}
		l.rebootHost("kvm1")
		l.checkPower("after the boot", hypervisor.PowerOff, hypervisor.PowerOff)
		l.must(l.c.Housekeeping(l.t.Context()))
		_, err = l.c.StartSite(l.t.Context(), "test")
		l.must(err)
		l.rebootHost("kvm1")
		l.checkPower("after the start and another boot", hypervisor.PowerRunning, hypervisor.PowerOff)
	})
}

func (l *lab) checkAutostart(when string, want bool) {
	l.t.Helper()
	for _, d := range l.world.Truth().Domains {
		if d.Autostart != want {
			l.t.Errorf("%s, the autostart of %s is %t\n%s", when, d.Name, d.Autostart, l.dump())
		}
	}
}

// breakUploads makes each upload fail, until its result is called.
func (l *lab) breakUploads() (heal func()) {
	return l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Err: hypervisor.ErrRefused})
}

// failStartOnLostImage lets a server start the first guest after a crash. That start puts its image back by itself.
func (l *lab) failStartOnLostImage() {
	in, _ := l.vm(0)
	l.must(l.openHost(1).DestroyDomain(l.t.Context(), in.UUID))
	stop := l.startDriftController(driftcontrol.Options{})
	time.Sleep(10 * time.Minute)
	stop()
	for _, op := range l.rec.State().Operations.All() {
		if op.Action == state.PutBack || op.Action == state.StartUp && op.Phase == state.Done {
			l.t.Errorf("only a start was to fail\n%s", l.dump())
		}
	}
}

func TestNoAutostartOnAnImageThatIsHalfBack(t *testing.T) {
	for name, putBack := range map[string]func(*lab){
		"an apply": func(l *lab) { l.tryToApply(10 * time.Minute) },
		"a start":  (*lab).failStartOnLostImage,
		"a start of the site": func(l *lab) {
			l.tryToApply(10 * time.Minute)
			_, err := l.c.ShutDownSite(l.t.Context(), planner.SiteShutdown{Within: time.Minute, StayOff: true})
			l.must(err)
			_, _ = l.c.StartSite(l.t.Context(), "test") // Its guests can't start.
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(2)
				l.spec.Instances[0].Autostart, l.spec.Instances[1].Autostart = true, true
				l.apply()
				l.deleteByHand("np-image-*")
				heal := l.breakUploads()
				putBack(l)
				l.checkAutostart("on a part of the image", false)
				heal()
				l.apply()
				l.checkAutostart("on the whole image", true)
			})
		})
	}
}

func TestReplicaPutsItsImageBackWithoutAutostart(t *testing.T) {
	inFailoverLab(t, replicatedOnFirst, func(l *lab, _, _ []sim.Data) {
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		l.nextRound()
		replicated := l.spec.Instances[0]
		l.wantInstances(2)
		l.spec.Instances[0], l.spec.Instances[1].Host, l.spec.Instances[1].Autostart = replicated, "host.kvm1", true
		l.apply()
		neighbour, _ := l.vm(1)
		hasAutostartAfterRound := func() bool {
			time.Sleep(time.Hour)
			_ = l.c.RunDueRounds(l.t.Context(), func(spec.Address, planner.RoundStatus) {})
			d, err := l.openHost(1).GetDomain(l.t.Context(), neighbour.UUID)
			l.must(err)
			return d.Autostart
		}
		l.must(l.world.DeleteFiles("kvm1", "/srv/vms/np-image-*"))
		heal := l.breakUploads()
		if hasAutostartAfterRound() {
			t.Error("its neighbour has autostart on a part of the image")
		}
		if heal(); !hasAutostartAfterRound() {
			t.Errorf("its neighbour lacks autostart on the whole image\n%s", l.dump())
		}
	})
}
