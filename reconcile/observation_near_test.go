package reconcile_test

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withWatchedFleet runs a test on hosts with two guests each, which a drift controller watches if served is set.
func withWatchedFleet(t *testing.T, hosts int, served bool, test func(*fleet), edits ...func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, hosts, true)
		f.wantInstances(2 * hosts)
		for _, edit := range edits {
			edit(f)
		}
		f.startController()
		defer f.kill()
		if f.apply(); served {
			defer f.startDriftController(driftcontrol.Options{Interval: time.Hour})()
			time.Sleep(time.Minute)
		}
		test(f)
	})
}

func withLocalPool(f *fleet) { f.spec.Pools[0].Shared = false }

func withVolume(f *fleet) { f.volumes(1024, 0) }

// prepareOneOffs leaves the first guest with a backup, a snapshot and disks to go back to. It returns the commands that
// replace its disks, and the others that these allow.
func (f *fleet) prepareOneOffs() (replacing, others []plan.Ask) {
	const vm = "instance.vm[0]"
	f.keepBackups()
	for _, a := range []plan.Ask{
		{Action: plan.AskBackup}, {Action: plan.AskSnapshot, Name: "s"}, {Action: plan.AskRebuild},
	} {
		a.Instance = vm
		f.must(f.approveInForce(plan.Options{Asks: []plan.Ask{a}}))
		time.Sleep(10 * time.Minute)
	}
	in, _ := f.vm(0)
	backup := f.rec.State().BackupsOf(in.UUID)[0].Address()
	replacing = []plan.Ask{
		{Action: plan.AskRebuild, Instance: vm}, {Action: plan.AskRevert, Instance: vm},
		{Action: plan.AskRestore, Instance: vm}, {Action: plan.AskRestore, Instance: vm, Snapshot: "s"},
		{Action: plan.AskRestore, Instance: "volume.data[0]"},
	}
	return replacing, []plan.Ask{
		{Action: plan.AskDiscard, Instance: "snapshot.s"}, {Action: plan.AskVerifyBackup, Instance: backup},
		{Action: plan.AskDiscardBackup, Instance: backup}, {Action: plan.AskSnapshot, Instance: "volume.data[0]"},
	}
}

func (f *fleet) planAsk(a plan.Ask) *plan.Plan {
	f.t.Helper()
	p, _, err := f.c.Plan(f.t.Context(), nil, plan.Options{Asks: []plan.Ask{a}})
	f.must(err)
	return p
}

func TestCommandsCallOnlyTheirHosts(t *testing.T) {
	for _, a := range []plan.Ask{
		{Action: plan.AskReboot}, {Action: plan.AskStop, Record: true}, {Action: plan.AskSnapshot, Name: "s"},
		{Action: plan.AskMigrate},
	} {
		calls := map[int]int{}
		for _, hosts := range []int{3, 30} {
			withWatchedFleet(t, hosts, true, func(f *fleet) {
				in, _ := f.vm(0)
				a.Instance = in.Address
				before := f.world.Calls()
				if p := f.planAsk(a); len(p.Operations) == 0 || len(p.Errors)+len(p.LeftOut) > 0 {
					t.Errorf("%s: %d operations, errors %v, left out %v",
						a.Action, len(p.Operations), p.Errors, p.LeftOut)
				}
				calls[hosts] = f.world.Calls() - before
			})
		}
		if calls[30] > calls[3] {
			t.Errorf("%s: %d calls among 3 hosts, and %d among 30", a.Action, calls[3], calls[30])
		}
	}
}

func TestOneOffsReadOnlyTheHostOfTheirGuest(t *testing.T) {
	for _, served := range []bool{false, true} {
		withWatchedFleet(t, 3, served, func(f *fleet) {
			asks := slices.Concat(f.prepareOneOffs())
			_, host := f.vm(0)
			other := fmt.Sprint("kvm", host%3+1)
			f.world.SetCondition(other, sim.Hung)
			defer f.world.SetCondition(other, sim.Up)
			for _, a := range asks {
				began := time.Now()
				p := f.planAsk(a)
				if took := time.Since(began); len(p.Operations)+len(p.Discard) != 1 || len(p.Errors) > 0 ||
					took > 3*time.Second || served && took > time.Second {
					t.Errorf("served %t: %+v took %s: %d operations, errors %v",
						served, a, took, len(p.Operations), p.Errors)
				}
			}
		}, withLocalPool, withVolume)
	}
}

// The drift controller hasn't heard of the second domain, and the first one runs where it should. Ceph has no locks
// that prevent this.
func TestSharedDisksAreNotReplacedUnderASecondDomain(t *testing.T) {
	for i, n := 0, 1; i < n; i++ { // After one refusal the controller knows of it.
		withWatchedFleet(t, 3, true, func(f *fleet) {
			replacing, _ := f.prepareOneOffs()
			a := replacing[i]
			n = len(replacing)
			if p := f.planAsk(a); len(p.Operations) != 1 {
				t.Errorf("%+v is refused without a second domain: %v", a, p.Errors)
			}
			defer f.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery})()
			in, host := f.vm(0)
			other, second := f.openHost(host%3+1), f.definitionOf(in.UUID)
			second.Disks = second.Disks[:1] // Its config drive is on the first host.
			f.must(other.DefineDomain(f.t.Context(), second))
			f.must(other.StartDomain(f.t.Context(), in.UUID))
			if p := f.planAsk(a); len(p.Operations) > 0 || len(p.Errors) == 0 {
				t.Errorf("%+v has %d operations, and the errors %v", a, len(p.Operations), p.Errors)
			}
		}, withVolume, func(f *fleet) { f.wantCephKey("key") })
	}
}

func TestCommandsDoNotWaitForOtherHosts(t *testing.T) {
	for _, served := range []bool{false, true} {
		withWatchedFleet(t, 2, served, func(f *fleet) {
			in, host := f.vm(0)
			other := fmt.Sprint("kvm", 3-host)
			f.world.SetCondition(other, sim.Hung)
			defer f.world.SetCondition(other, sim.Up)
			began := time.Now()
			f.asks = []plan.Ask{{Action: plan.AskReboot, Instance: in.Address, Hard: true}}
			f.apply()
			f.spec.Instances[0].State = spec.Stopped
			p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), plan.Options{Target: []spec.Address{in.Address}})
			f.must(err)
			_, err = f.c.Glance(f.t.Context(), nil, in.Host)
			if f.must(err); time.Since(began) > 3*time.Second || len(p.Operations) != 1 ||
				f.lastOperation(state.Reboot).Phase != state.Done {
				t.Errorf("served %t: it took %s, and the stop has %d operations",
					served, time.Since(began), len(p.Operations))
			}
		})
	}
}

// The drift controller hasn't heard of the second domain, and the guest's own host has nothing unusual.
func TestStartKnowsThatTheGuestRunsElsewhere(t *testing.T) {
	withWatchedFleet(t, 3, true, func(f *fleet) {
		in, host := f.vm(0)
		stop := plan.Ask{Action: plan.AskStop, Instance: in.Address, Record: true}
		f.must(f.approveInForce(plan.Options{Asks: []plan.Ask{stop}}))
		time.Sleep(time.Minute)
		start := plan.Ask{Action: plan.AskStart, Instance: in.Address}
		before := f.world.Calls()
		f.planAsk(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm[1]"})
		ofOneHost := f.world.Calls() - before
		if p := f.planAsk(start); len(p.Operations) != 1 || f.world.Calls()-before > 2*ofOneHost+2 {
			t.Errorf("%d operations, and %d calls; one host takes %d",
				len(p.Operations), f.world.Calls()-before-ofOneHost, ofOneHost)
		}
		other := f.openHost(host%3 + 1)
		f.must(other.DefineDomain(f.t.Context(), f.definitionOf(in.UUID)))
		f.must(other.StartDomain(f.t.Context(), in.UUID))
		if p := f.planAsk(start); len(p.Operations) > 0 || len(p.Freeze) != 1 {
			t.Errorf("%d operations, and the errors %v", len(p.Operations), p.Errors)
		}
	})
}

func TestGlanceJustAfterAMigration(t *testing.T) {
	withWatchedFleet(t, 3, true, func(f *fleet) {
		f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]"}}
		defer f.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery})()
		f.apply()
		in, _ := f.vm(0)
		seen, err := f.c.Glance(f.t.Context(), nil, in.Host)
		f.must(err)
		for address, h := range seen.Hosts {
			has := slices.ContainsFunc(h.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
			if has != (address == in.Host) {
				t.Errorf("the guest is on %s; %s has its domain: %t", in.Host, address, has)
			}
		}
	})
}

func TestPlansForSomeGuestsLeaveOthersToTheServer(t *testing.T) {
	for served, want := range map[bool][]int{false: {1, 1, 1}, true: {0, 1, 1}} {
		withWatchedFleet(t, 3, served, func(f *fleet) {
			defer f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "Migrate", After: time.Minute})()
			f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]"}}
			ids := f.approve()
			op, _ := f.rec.State().Operations.Get(ids[0])
			time.Sleep(time.Second)
			for i, target := range []spec.Address{"instance.vm[1]", "instance.vm[0]", op.To} {
				p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), plan.Options{Target: []spec.Address{target}})
				if f.must(err); len(p.Changes) != want[i] {
					t.Errorf("served %t: the plan for %s has %d lines, want %d", served, target, len(p.Changes), want[i])
				}
			}
			time.Sleep(time.Hour)
		})
	}
}

// A listing would cost as much as all the files of the pool.
func TestSharedPoolIsListedOnlyIfAGuestLacksSomething(t *testing.T) {
	for lost, pattern := range map[string]string{
		"nothing": "", "disk": "*-root-*", "volume": "*-volume.*", "image": "np-image-*.qcow2",
	} {
		withWatchedFleet(t, 3, true, func(f *fleet) {
			in, host := f.vm(0)
			root := in.Disks[0]
			if pattern != "" {
				f.must(f.world.DeleteFiles(fmt.Sprint("kvm", host), path.Join(path.Dir(root.Path), pattern)))
			}
			defer f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "ListVolumes", After: time.Second})()
			seen, err := f.c.Glance(f.t.Context(), nil, in.Address)
			f.must(err)
			gone, listings := seen.GoneFiles(seen.Hosts[in.Host], in), f.world.TriggeredFaults()[sim.Delay]
			if (len(gone) > 0) != (pattern != "") || (listings > 0) != (pattern != "") {
				t.Errorf("%s was lost: %d listings, and %v is gone", lost, listings, gone)
			}
			p := f.planAsk(plan.Ask{Action: plan.AskReboot, Instance: in.Address, Hard: true})
			if reboots := len(p.Operations) > 0 && len(p.Errors) == 0; reboots == (lost == "disk" || lost == "volume") {
				t.Errorf("%s was lost: %d operations, and the errors %v", lost, len(p.Operations), p.Errors)
			}
		}, withVolume)
	}
}

func TestStartDoesNotWaitForAHostThatIsKnownToHang(t *testing.T) {
	withWatchedFleet(t, 3, true, func(f *fleet) {
		in, host := f.vm(0)
		stop := plan.Ask{Action: plan.AskStop, Instance: in.Address, Record: true}
		f.must(f.approveInForce(plan.Options{Asks: []plan.Ask{stop}}))
		other := fmt.Sprint("kvm", host%3+1)
		f.world.SetCondition(other, sim.Hung)
		defer f.world.SetCondition(other, sim.Up)
		time.Sleep(2 * time.Hour)
		began := time.Now()
		p, seen, err := f.c.Plan(f.t.Context(), nil,
			plan.Options{Asks: []plan.Ask{{Action: plan.AskStart, Instance: in.Address}}})
		if f.must(err); len(p.Operations) != 1 || len(seen.Fresh) != 1 || time.Since(began) > time.Second {
			t.Errorf("%d operations after %s, and these hosts were read: %v",
				len(p.Operations), time.Since(began), seen.Fresh)
		}
	})
}

func TestAGlanceAtAllHostsKeepsTheListings(t *testing.T) {
	withWatchedFleet(t, 2, true, func(f *fleet) {
		files := len(f.c.LastObservation().Written)
		_, err := f.c.Glance(f.t.Context(), nil, f.spec.Hosts[0].Address, f.spec.Hosts[1].Address, "instance.vm[0]")
		if f.must(err); files == 0 || len(f.c.LastObservation().Written) != files {
			t.Errorf("the last observation had %d files, and has %d", files, len(f.c.LastObservation().Written))
		}
	})
}
