package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// partition gives each host other dedicated and shared CPUs.
func (l *lab) partition() {
	for i := range l.spec.Hosts {
		l.spec.Hosts[i].Hardware = hardware.Config{
			DedicatedSet: hardware.CPUSet{5 * i, 5*i + 1, 5*i + 2}, SharedSet: hardware.CPUSet{5*i + 3, 5*i + 4},
		}
	}
}

// TestPinsFollowTheGuest compares the domain with the record and the host's block after each operation.
func TestPinsFollowTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.partition()
		l.spec.Flavors[0].ExtraSpecs = map[string]string{"hw:cpu_policy": "dedicated"}
		wide := l.spec.Flavors[0]
		wide.Address, wide.Name, wide.VCPUs = "flavor.wide", "wide", 2
		l.spec.Flavors = append(l.spec.Flavors, wide)
		l.startController()
		defer l.kill()
		want := func(after string, host, vcpus int) {
			t.Helper()
			l.apply()
			in, on := l.vm(0)
			d, err := l.openHost(host).GetDomain(t.Context(), in.UUID)
			if held := in.Assignment.HeldCPUs(); err != nil || on != host || d.Power != hypervisor.PowerRunning ||
				d.Binding == nil || !slices.Equal(d.Binding.Pinned, held) ||
				len(held.Intersect(l.spec.Hosts[host-1].Hardware.DedicatedSet)) != vcpus {
				t.Fatalf("after %s: recorded %s on kvm%d, found %+v (%v)\n%s", after, held, on, d.Binding, err, l.dump())
			}
		}
		ask := func(a plan.Ask) { a.Instance = "instance.vm[0]"; l.asks = []plan.Ask{a} }
		l.wantInstances(1)
		l.applyOnFirst()
		ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2"})
		want("a live migration", 2, 1)
		l.rescue()
		want("a rescue", 2, 1)
		l.wantInstances(1)
		want("its end", 2, 1)
		l.loseDomains()
		want("a repair", 2, 1)
		ask(plan.Ask{Action: plan.AskRebuild})
		want("a rebuild", 2, 1)
		l.setPower(spec.Shelved)
		l.apply()
		l.setPower(spec.Running)
		l.spec.Instances[0].Host = "host.kvm3"
		want("an unshelve", 3, 1)
		l.spec.Instances[0].Host = ""
		l.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm1", Cold: true})
		want("a cold migration", 1, 1)
		l.spec.Instances[0].Flavor = wide.Address
		l.requireResizeConfirmation()
		want("a resize", 1, 2)
		l.setMode(3, spec.ModeDrain)
		l.world.SetCondition("kvm1", sim.Down)
		l.fenceFirstHost()
		want("an evacuation", 2, 2)
		l.world.SetCondition("kvm1", sim.Up)
		l.loseRecord()
		l.takeover()
		want("a takeover", 2, 2)
		ask(plan.Ask{Action: plan.AskRevert})
		want("a revert", 2, 1)
	})
}

func TestUnpinnedGuestsKeepToTheSharedSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		if h, _ := l.rec.State().Hosts.Get("host.kvm1"); h.Inventory.Topology != nil {
			t.Error("a fleet that assigns no hardware has recorded a topology")
		}
		l.partition()
		for _, cpus := range []string{"3-4", "8-9"} {
			l.apply()
			l.checkConverged()
			if d := l.world.Truth().Domains[0]; d.Pinning.Shared.String() != cpus || d.Starts != 1 {
				t.Errorf("it runs on %q after %d starts, want %s", d.Pinning.Shared, d.Starts, cpus)
			}
			l.setMode(1, spec.ModeDrain)
		}
	})
}
