package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func (f *fleet) checkPower(when string, want ...hypervisor.Power) {
	f.t.Helper()
	for i, power := range want {
		if d := f.domainOf(stranger(i + 1)); d.Power != power {
			f.t.Errorf("%s, %s is %s\n%s", when, d.Name, d.Power, f.dump())
		}
	}
}

func TestAutostartOutlivesAMove(t *testing.T) {
	const on, off = hypervisor.PowerRunning, hypervisor.PowerOff
	inSharedFleet(t, func(f *fleet) {
		f.adoptWithAutostart()
		drainFirst(f)
		for _, ch := range f.plan().Changes {
			says := strings.Contains(strings.Join(ch.Details, " "), "autostart")
			if says != (ch.Address == "instance.old1") {
				t.Errorf("the plan of the move: %+v", ch)
			}
		}
		f.apply()
		f.rebootHost("kvm2")
		f.apply()
		f.checkPower("after a reboot and an apply", on, off)
		if p := f.plan(); !strings.Contains(messageOf(p.Warnings, plan.CodeStaysOff), "instance.old2 should run") {
			t.Errorf("the warnings: %+v", p.Warnings)
		}

		f.must(f.world.OpenDirect("kvm2").DestroyDomain(t.Context(), stranger(1).UUID))
		stop := f.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		f.checkPower("shut down by hand", off, off)
		f.rebootHost("kvm2")
		time.Sleep(time.Hour)
		stop()
		f.checkPower("after a reboot under a server", on, off)
		if f.domainOf(stranger(1)).Autostart {
			t.Error("libvirt's autostart is on while the guest is managed")
		}

		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}, {From: "instance.old2"}}
		f.apply()
		if !f.domainOf(stranger(1)).Autostart || f.domainOf(stranger(2)).Autostart {
			t.Errorf("given back: %+v", f.world.Truth().Domains)
		}
	})
}

func TestAutostartOutlivesAnEvacuation(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.adoptWithAutostart()
		f.killHost(1)
		f.apply()
		if in := f.instanceOf(stranger(1)); in.Host != "host.kvm1" || f.instanceOf(stranger(2)).Host != "host.kvm2" {
			t.Fatalf("without the operator's word\n%s", f.dump())
		}
		f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "ann", NoAutostart: true}))
		f.apply()
		f.rebootHost("kvm2")
		f.apply()
		if in := f.instanceOf(stranger(1)); in.Host != "host.kvm2" || f.runningByHost()["kvm2"] != 1 {
			t.Errorf("it isn't back\n%s", f.dump())
		}
	})
}

// A new definition looks like a domain after a reboot, but a move must not start what somebody has shut down.
func TestMoveStartsNoGuestThatWasOff(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.adoptWithAutostart()
		f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), stranger(1).UUID))
		drainFirst(f)
		f.apply()
		f.apply()
		f.checkPower("after the drain", hypervisor.PowerOff)
		f.do(plan.Ask{Action: plan.AskStart, Instance: "instance.old1"})
		f.checkPower("after a start", hypervisor.PowerRunning)
		f.rebootHost("kvm2")
		f.apply()
		f.checkPower("after a reboot", hypervisor.PowerRunning)
	})
}

// The block takes an adopted guest's autostart over: it follows the guest, and ends with the attribute.
func TestAdoptedGuestKeepsAutostartOfItsBlock(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.adoptWithAutostart()
		f.spec.Instances[0].Autostart, f.spec.Instances[1].Autostart = true, true
		f.apply()
		drainFirst(f)
		f.apply()
		f.rebootHost("kvm2")
		f.checkPower("after a move and a reboot", hypervisor.PowerRunning, hypervisor.PowerRunning)
		f.spec.Instances[1].Autostart = false
		f.apply()
		f.rebootHost("kvm2")
		f.checkPower("without the attribute", hypervisor.PowerRunning, hypervisor.PowerOff)
		if f.instanceOf(stranger(2)).AskedAutostart {
			t.Error("the record still expects autostart")
		}
	})
}

// A server gives autostart back, and takes it from a guest that was off already when its block said so.
func TestServerMendsAutostart(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.wantInstances(1)
		f.spec.Instances[0].Autostart = true
		f.apply()
		d := f.world.Truth().Domains[0]
		f.world.RemoveAutostart(d.Host)
		stop := f.startDriftController(driftcontrol.Options{})
		time.Sleep(time.Hour)
		stop()
		if !f.world.Truth().Domains[0].Autostart {
			t.Errorf("autostart stays off\n%s", f.dump())
		}
		f.must(f.world.OpenDirect(d.Host).DestroyDomain(f.t.Context(), d.UUID))
		f.setPower(spec.Stopped)
		f.apply()
		if f.world.Truth().Domains[0].Autostart {
			t.Errorf("autostart stays on\n%s", f.dump())
		}
	})
}

// An adopted guest's autostart is its owner's, who gets it back when the site starts.
func TestAdoptedGuestStaysOffWithItsSite(t *testing.T) {
	inSharedFleet(t, func(f *fleet) {
		f.adoptWithAutostart()
		result, err := f.c.ShutDownSite(f.t.Context(), planner.SiteShutdown{Within: time.Minute, StayOff: true})
		if f.must(err); len(result.Problems) > 0 {
			f.t.Errorf("the shutdown has the problems %v", result.Problems)
		}
		f.rebootHost("kvm1")
		f.checkPower("after the boot", hypervisor.PowerOff, hypervisor.PowerOff)
		f.must(f.c.Housekeeping(f.t.Context()))
		_, err = f.c.StartSite(f.t.Context(), "test")
		f.must(err)
		f.rebootHost("kvm1")
		f.checkPower("after the start and another boot", hypervisor.PowerRunning, hypervisor.PowerOff)
	})
}

func (f *fleet) checkAutostart(when string, want bool) {
	f.t.Helper()
	for _, d := range f.world.Truth().Domains {
		if d.Autostart != want {
			f.t.Errorf("%s, the autostart of %s is %t\n%s", when, d.Name, d.Autostart, f.dump())
		}
	}
}

func TestNoAutostartOnAnImageThatIsHalfBack(t *testing.T) {
	for name, putBack := range map[string]func(*fleet){
		"an apply": func(f *fleet) { f.tryToApply(10 * time.Minute) },
		"a start":  (*fleet).failStartOnLostImage,
		"a start of the site": func(f *fleet) {
			f.tryToApply(10 * time.Minute)
			_, err := f.c.ShutDownSite(f.t.Context(), planner.SiteShutdown{Within: time.Minute, StayOff: true})
			f.must(err)
			_, _ = f.c.StartSite(f.t.Context(), "test") // Its guests can't start.
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(2)
				f.spec.Instances[0].Autostart, f.spec.Instances[1].Autostart = true, true
				f.apply()
				f.deleteByHand("np-image-*")
				heal := f.breakUploads()
				putBack(f)
				f.checkAutostart("on a part of the image", false)
				heal()
				f.apply()
				f.checkAutostart("on the whole image", true)
			})
		})
	}
}

func TestReplicaPutsItsImageBackWithoutAutostart(t *testing.T) {
	inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, _ []sim.Data) {
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		f.nextRound()
		replicated := f.spec.Instances[0]
		f.wantInstances(2)
		f.spec.Instances[0], f.spec.Instances[1].Host, f.spec.Instances[1].Autostart = replicated, "host.kvm1", true
		f.apply()
		neighbour, _ := f.vm(1)
		hasAutostartAfterRound := func() bool {
			time.Sleep(time.Hour)
			_ = f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {})
			d, err := f.openHost(1).GetDomain(f.t.Context(), neighbour.UUID)
			f.must(err)
			return d.Autostart
		}
		f.must(f.world.DeleteFiles("kvm1", "/srv/vms/np-image-*"))
		heal := f.breakUploads()
		if hasAutostartAfterRound() {
			t.Error("its neighbour has autostart on a part of the image")
		}
		if heal(); !hasAutostartAfterRound() {
			t.Errorf("its neighbour lacks autostart on the whole image\n%s", f.dump())
		}
	})
}
