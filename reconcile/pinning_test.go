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
func (f *fleet) partition() {
	for i := range f.spec.Hosts {
		f.spec.Hosts[i].Hardware = hardware.Config{
			DedicatedSet: hardware.CPUSet{5 * i, 5*i + 1, 5*i + 2}, SharedSet: hardware.CPUSet{5*i + 3, 5*i + 4},
		}
	}
}

// TestPinsFollowTheGuest compares the domain with the record and the host's block after each operation.
func TestPinsFollowTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.partition()
		f.spec.Flavors[0].ExtraSpecs = map[string]string{"hw:cpu_policy": "dedicated"}
		wide := f.spec.Flavors[0]
		wide.Address, wide.Name, wide.VCPUs = "flavor.wide", "wide", 2
		f.spec.Flavors = append(f.spec.Flavors, wide)
		f.startController()
		defer f.kill()
		want := func(after string, host, vcpus int) {
			t.Helper()
			f.apply()
			in, on := f.vm(0)
			d, err := f.openHost(host).GetDomain(t.Context(), in.UUID)
			if held := in.Assignment.HeldCPUs(); err != nil || on != host || d.Power != hypervisor.PowerRunning ||
				d.Binding == nil || !slices.Equal(d.Binding.Pinned, held) ||
				len(held.Intersect(f.spec.Hosts[host-1].Hardware.DedicatedSet)) != vcpus {
				t.Fatalf("after %s: recorded %s on kvm%d, found %+v (%v)\n%s", after, held, on, d.Binding, err, f.dump())
			}
		}
		ask := func(a plan.Ask) { a.Instance = "instance.vm[0]"; f.asks = []plan.Ask{a} }
		f.wantInstances(1)
		f.applyOnFirst()
		ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2"})
		want("a live migration", 2, 1)
		f.rescue()
		want("a rescue", 2, 1)
		f.wantInstances(1)
		want("its end", 2, 1)
		f.loseDomains()
		want("a repair", 2, 1)
		ask(plan.Ask{Action: plan.AskRebuild})
		want("a rebuild", 2, 1)
		f.setPower(spec.Shelved)
		f.apply()
		f.setPower(spec.Running)
		f.spec.Instances[0].Host = "host.kvm3"
		want("an unshelve", 3, 1)
		f.spec.Instances[0].Host = ""
		f.apply()
		ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm1", Cold: true})
		want("a cold migration", 1, 1)
		f.spec.Instances[0].Flavor = wide.Address
		f.requireResizeConfirmation()
		want("a resize", 1, 2)
		f.setMode(3, spec.ModeDrain)
		f.world.SetCondition("kvm1", sim.Down)
		f.fenceFirstHost()
		want("an evacuation", 2, 2)
		f.world.SetCondition("kvm1", sim.Up)
		f.loseRecord()
		f.takeover()
		want("a takeover", 2, 2)
		ask(plan.Ask{Action: plan.AskRevert})
		want("a revert", 2, 1)
	})
}

func TestUnpinnedGuestsKeepToTheSharedSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		if h, _ := f.rec.State().Hosts.Get("host.kvm1"); h.Inventory.Topology != nil {
			t.Error("a fleet that assigns no hardware has recorded a topology")
		}
		f.partition()
		for _, cpus := range []string{"3-4", "8-9"} {
			f.apply()
			f.checkConverged()
			if d := f.world.Truth().Domains[0]; d.Pinning.Shared.String() != cpus || d.Starts != 1 {
				t.Errorf("it runs on %q after %d starts, want %s", d.Pinning.Shared, d.Starts, cpus)
			}
			f.setMode(1, spec.ModeDrain)
		}
	})
}
