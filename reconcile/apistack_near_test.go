package reconcile_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withClientBeside runs a test for a project beside a host stack with two guests on each host.
func withClientBeside(t *testing.T, hosts int, test func(*clientFleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, hosts, true)
		f.wantInstances(2 * hosts)
		f.startController()
		defer f.kill()
		f.apply()
		defer f.startDriftController(driftcontrol.Options{Interval: time.Hour, Housekeeping: 24 * time.Hour})()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- f.c.RunOwnedStacks(ctx) }()
		defer func() { cancel(); <-ended }()
		time.Sleep(time.Minute)
		f.becomes(f.launchOnLAN(), "ACTIVE") // The first server brings the project's default group.
		test(f)
	})
}

func (f *clientFleet) launchOnLAN() string {
	v := f.view()
	made, err := v.Launch(f.t.Context(), cloud.Launch{
		Name: "web", Flavor: v.IDOf("flavor.small"), Image: v.IDOf("image.debian"),
		NICs: []spec.NIC{{Network: "network.lan"}},
	})
	f.must(err)
	return made[0].ID
}

func TestAClientsRequestsCallOnlyTheirHosts(t *testing.T) {
	tier.Of(t, tier.CI)
	calls := map[int][3]int{}
	for _, hosts := range []int{3, 30} {
		withClientBeside(t, hosts, func(f *clientFleet) {
			var id string
			count := func(request func()) int {
				before := f.world.Calls()
				request()
				time.Sleep(20 * time.Second)
				return f.world.Calls() - before
			}
			calls[hosts] = [3]int{
				count(func() { id = f.launchOnLAN() }),
				count(func() { f.must(f.view().Change(f.t.Context(), id, cloud.Stop, nil)) }),
				count(func() { f.must(f.view().Delete(f.t.Context(), id)) }),
			}
			if f.rec.State().Instances.Len() != 2*hosts+1 {
				t.Error(f.dump())
			}
			f.checkInvariants()
		})
	}
	for i, request := range []string{"create", "stop", "delete"} {
		if few, many := calls[3][i], calls[30][i]; many >= few+27 { // The drift controller's own looks vary a little.
			t.Errorf("a %s takes %d calls among 3 hosts, and %d among 30", request, few, many)
		}
	}
}

func TestANewServerGetsNoAddressOfAGuestThatThePlanLeftOut(t *testing.T) {
	tier.Of(t, tier.CI)
	withClientBeside(t, 5, func(f *clientFleet) {
		s := f.becomes(f.launchOnLAN(), "ACTIVE")
		for _, in := range f.rec.State().Instances.All() {
			if in.UUID != s.ID && in.NICs[0].IP == s.Have.NICs[0].IP {
				t.Errorf("%s has the same address", in.Address)
			}
		}
	})
}

func TestAClientDoesNotWaitForAnotherHost(t *testing.T) {
	tier.Of(t, tier.CI)
	withClientBeside(t, 3, func(f *clientFleet) {
		f.world.SetCondition("kvm3", sim.Hung) // The first server is on kvm1, and the next goes to kvm2.
		defer f.world.SetCondition("kvm3", sim.Up)
		id := f.launchOnLAN()
		check := func(status string) {
			f.timeUntil(3*time.Second, status, func() bool {
				return f.server(id).Status() == status && f.server(id).Task == ""
			})
		}
		check("ACTIVE")
		f.must(f.view().Reboot(f.t.Context(), id, true))
		check("ACTIVE")
		f.must(f.view().Change(f.t.Context(), id, cloud.Stop, nil))
		check("SHUTOFF")
		f.must(f.view().Delete(f.t.Context(), id))
		f.timeUntil(3*time.Second, "the deletion", func() bool { return len(f.view().Servers()) == 1 })
	})
}
