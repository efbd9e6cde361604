package reconcile_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// servedFleet is a fleet that is watched, fenced and replicated as by a server.
type servedFleet struct {
	*fleet
	stopLoops func()
}

// withServer runs a test on three hosts with BMCs and six guests, of which any two hosts have room for all.
func withServer(t *testing.T, prepare func(*fleet), test func(*servedFleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &servedFleet{fleet: newFleet(t, 3, true)}
		f.world = sim.New(sim.Options{Latency: 3 * time.Millisecond}) // Observations and operations overlap.
		f.spec.Fencing.Enabled, f.opts.Switches = true, f.world
		f.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
		for i := range f.spec.Hosts {
			f.spec.Hosts[i].Fence, f.spec.Hosts[i].Capacity.RAM = &spec.Fence{Agent: "fence_ipmilan"}, 3800
		}
		if f.wantInstances(6); prepare != nil {
			prepare(f.fleet)
		}
		f.lead()
		defer func() { f.stopLoops() }()
		f.apply()
		time.Sleep(10 * time.Minute)
		test(f)
	})
}

func withReplicas(maxAge time.Duration) func(*fleet) {
	return func(f *fleet) {
		f.spec.Pools[0].Shared = false
		for i := range f.spec.Instances {
			in := &f.spec.Instances[i]
			in.Replica, in.OnHostLoss = &spec.Replica{Interval: 5 * time.Minute, MaxAge: maxAge}, spec.LossRestore
		}
	}
}

func (f *servedFleet) lead() {
	f.startController()
	stopDrift := f.startDriftController(driftcontrol.Options{})
	ctx, cancel := context.WithCancel(f.t.Context())
	var loops sync.WaitGroup
	loops.Go(func() { _ = f.c.RunFencing(ctx) })
	loops.Go(func() { _ = f.c.RunReplicas(ctx) })
	f.stopLoops = func() { cancel(); loops.Wait(); stopDrift(); f.kill() }
}

// listed returns the items of the page and the notices, and those of novaplan status.
func (f *servedFleet) listed() []*attention.Item {
	status, _ := f.c.DriftStatus()
	kept := attention.Input{
		Seen: f.c.LastObservation(), State: f.rec.State(), Now: time.Now(), Drift: &status, Gaps: status.Gaps,
		Rounds: f.c.ReplicaRounds(), Members: []attention.Member{{ID: "a", IsLeader: true, IsVoter: true}},
	}
	if kept.Seen != nil {
		kept.Outlook = attention.NewOutlook(kept.State, kept.Seen, plan.Servers{})
	}
	fresh := kept
	seen, err := f.c.Glance(f.t.Context(), nil)
	f.must(err)
	fresh.Seen, fresh.IsFresh, fresh.State, fresh.Now = seen, true, f.rec.State(), time.Now()
	fresh.Gaps, err = f.c.FindGaps(f.t.Context(), fresh.State, seen)
	f.must(err)
	return append(attention.Find(kept).Items, attention.Find(fresh).Items...)
}

// staysQuiet fails if anything is listed above information within d, or a fencing has an event. It returns the
// information.
func (f *servedFleet) staysQuiet(d time.Duration) string {
	f.t.Helper()
	first, told := f.rec.State().LastEvent, map[string]bool{}
	for end, step := time.Now().Add(d), time.Millisecond; time.Now().Before(end); step += step / 8 {
		for _, item := range f.listed() {
			text := fmt.Sprintf("%s %s: %s", item.Kind, item.Subject, item.Problem)
			told[text] = true
			if item.Severity != "info" {
				f.t.Fatalf("%s before the end: %s %s", time.Until(end), item.Severity, text)
			}
		}
		time.Sleep(step)
	}
	for e := range f.rec.State().EventsAfter(first) {
		if e.Kind == state.EventFencing && !strings.HasPrefix(e.Message, "device") {
			f.t.Fatalf("%s: %s", e.Address, e.Message)
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(told)), "\n")
}

func (f *servedFleet) wantListed(severity string, kind attention.Kind, text string) {
	f.t.Helper()
	var all []string
	for _, item := range f.listed() {
		if item.Severity == severity && item.Kind == kind && strings.Contains(item.Problem, text) {
			return
		}
		all = append(all, item.Severity+" "+item.Problem)
	}
	f.t.Fatalf("no %s %s with %q among %q", severity, kind, text, all)
}

func (f *servedFleet) drainFirst() {
	f.t.Helper()
	f.setMode(1, spec.ModeDrain)
	f.approve()
	f.staysQuiet(10 * time.Minute)
	if left := f.rec.State().Residents("host.kvm1"); len(left) > 0 {
		f.t.Fatalf("%s stay", left)
	}
}

//tier:race all
func TestARepairIsOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*fleet)
		told    []string
	}{
		"shared":     {nil, []string{"host_silent host.kvm1: it is drained", "n_plus_one", "(no-room)"}},
		"replicated": {withReplicas(0), []string{"replica_behind host.kvm1", "n_plus_one", "(replica-host)"}},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.prepare, func(f *servedFleet) {
				f.drainFirst()
				f.world.SetCondition("kvm1", sim.Down)
				told := f.staysQuiet(time.Hour)
				for _, text := range c.told {
					if !strings.Contains(told, text) {
						f.t.Errorf("%q is missing from\n%s", text, told)
					}
				}
				f.stopLoops()
				f.lead()
				f.staysQuiet(20 * time.Minute)
				checks, err := f.c.Doctor(f.t.Context(), nil)
				f.must(err)
				for _, check := range checks {
					if check.Status != planner.CheckOK && (check.Host == "host.kvm1" || check.Name == "failover") {
						f.t.Errorf("doctor: %+v", check)
					}
				}
				f.checkPlanEmpty() // No replica is placed anew.
				f.world.SetCondition("kvm1", sim.Up)
				f.staysQuiet(2 * time.Minute)
				f.setMode(1, spec.ModeActive)
				f.apply()
				f.doQuietly(plan.Options{Rebalance: &spec.Rebalance{}})
				if told := f.staysQuiet(time.Minute); told != "" {
					f.t.Errorf("afterwards: %s", told)
				}
			})
		})
	}
}

func TestAHostThatIsOffGetsItsPatienceWhenItsDrainEnds(t *testing.T) {
	tier.Of(t, tier.CI)
	withServer(t, nil, func(f *servedFleet) {
		f.drainFirst()
		f.world.SetCondition("kvm1", sim.Down)
		f.staysQuiet(10 * time.Minute)
		f.setMode(1, spec.ModeActive)
		f.apply()
		f.wantListed("warning", attention.HostSilent, "")
		time.Sleep(45 * time.Second)
		f.wantStage(state.HostUp, "")
		time.Sleep(time.Minute)
		f.wantStage(state.HostFenced, "")
		f.wantListed("critical", attention.HostSilent, "")
		time.Sleep(10 * time.Minute)
		f.wantListed("warning", attention.HostSilent, "")
	})
}

func TestADrainEndsTheSuspicionOfAnEmptyHost(t *testing.T) {
	tier.Of(t, tier.CI)
	prepare := func(f *fleet) { f.spec.Hosts[0].Fence, f.spec.Hosts[0].Mode = nil, spec.ModeCordon; f.wantInstances(2) }
	withServer(t, prepare, func(f *servedFleet) {
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostSuspect, "")
		f.setMode(1, spec.ModeDrain)
		f.apply()
		time.Sleep(5 * time.Second)
		f.wantStage(state.HostUp, "")
		f.staysQuiet(10 * time.Minute)
	})
}

func TestADrainedHostWithAStoppedGuestIsFenced(t *testing.T) {
	tier.Of(t, tier.CI)
	prepare := func(f *fleet) {
		for i := range f.spec.Instances {
			f.spec.Instances[i].State = spec.Stopped
		}
	}
	withServer(t, prepare, func(f *servedFleet) {
		f.world.SetCondition("kvm1", sim.Down)
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(2 * time.Minute)
		f.wantStage(state.HostFenced, "")
		f.wantListed("critical", attention.HostSilent, "")
	})
}

func TestDrainedHostsThatAreOffHoldNoFencingUp(t *testing.T) {
	tier.Of(t, tier.CI)
	withFencing(t, func(f *fleet) {
		for host := 3; host <= 5; host++ {
			f.setMode(host, spec.ModeDrain)
		}
	}, func(f *fleet) {
		inCondition(sim.Down, "kvm3", "kvm4", "kvm5")(f)
		time.Sleep(10 * time.Minute)
		if status, _ := f.c.DriftStatus(); status.CutOff != "" {
			f.t.Error(status.CutOff)
		}
		f.world.SetCondition("kvm1", sim.Cut)
		time.Sleep(3 * time.Minute)
		if f.wantStage(state.HostFenced, ""); f.runningByHost()["kvm2"] != 5 {
			f.t.Errorf("guests run on %v", f.runningByHost())
		}
	})
}

func TestADrainExcusesNothingElse(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*fleet)
		kind    attention.Kind
		text    string
	}{
		"max_age":   {withReplicas(20 * time.Minute), attention.ReplicaBehind, "max_age"},
		"no device": {func(f *fleet) { f.spec.Hosts[1].Fence = nil }, attention.Failover, "no fence block"},
		"no room": {func(f *fleet) {
			f.spec.Hosts[0].Capacity.RAM, f.spec.Hosts[1].Capacity.RAM = 1800, 9000
			f.wantInstances(9)
		}, attention.NPlusOne, "kvm2"},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.prepare, func(f *servedFleet) {
				f.setMode(1, spec.ModeDrain)
				f.apply()
				f.world.SetCondition("kvm1", sim.Down)
				time.Sleep(30 * time.Minute)
				f.wantListed("warning", c.kind, c.text)
			})
		})
	}
}

func TestARollIsOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, prepare := range map[string]func(*fleet){"shared": nil, "replicated": withReplicas(0)} {
		t.Run(name, func(t *testing.T) { withServer(t, prepare, rollQuietly) })
	}
}

func rollQuietly(f *servedFleet) {
	ctx := f.t.Context()
	step := func(step planner.RollStep, hosts ...string) {
		r, err := f.c.AdvanceRoll(ctx,
			planner.RollRequest{Step: step, Version: f.rec.State().Roll.Version, Hosts: hosts})
		if f.must(err); len(r.Waits) > 0 {
			f.t.Fatalf("%s: %q", step, r.Waits)
		}
	}
	begin := planner.RollRequest{Step: planner.RollBegin, Options: plan.Options{Roll: &plan.RollOptions{Max: 1}}}
	p, _, err := f.c.Plan(ctx, nil, begin.Options)
	f.must(err)
	begin.Digest = p.Digest
	begun, err := f.c.AdvanceRoll(ctx, begin)
	f.must(err)
	for _, h := range begun.Roll.Hosts {
		f.doQuietly(plan.Options{Roll: &plan.RollOptions{Continue: true}})
		step(planner.RollEmpty)
		f.world.SetCondition(h.Host.Name, sim.Down)
		f.staysQuiet(20 * time.Minute)
		f.world.SetCondition(h.Host.Name, sim.Up)
		step(planner.RollCheck, h.Host.Name)
		f.staysQuiet(time.Second)
		step(planner.RollNext)
		f.staysQuiet(time.Second)
	}
	f.doQuietly(plan.Options{Rebalance: &spec.Rebalance{}})
	step(planner.RollEnd)
	f.staysQuiet(time.Minute)
}

//tier:race all
func TestHealthyOperationsAreOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, prepare := range map[string]func(*fleet){"shared": func(*fleet) {}, "replicated": withReplicas(0)} {
		t.Run(name, func(t *testing.T) {
			roomy := func(f *fleet) {
				for i := range f.spec.Hosts {
					f.spec.Hosts[i].Capacity.RAM = 16384
				}
				prepare(f)
			}
			withServer(t, roomy, func(f *servedFleet) {
				first := &f.spec.Instances[0]
				for _, edit := range []func(){
					func() { first.Host = "host.kvm1" },
					func() { first.Host = "host.kvm2" },
					func() { first.Host = "host.kvm3" },
					func() { first.Host, first.State = "", spec.Stopped },
					func() { first.State = spec.Running },
					func() { f.spec.Flavors[0].RAM = 1536 },
					func() { f.wantInstances(8); prepare(f.fleet) },
					func() { f.wantInstances(5); prepare(f.fleet) },
				} {
					edit()
					f.approve()
					f.staysQuiet(10 * time.Minute)
				}
				f.migrateQuietly()
			})
		})
	}
}

func TestAMigrationTakesNothingFromAFleetThatJustHasRoom(t *testing.T) {
	tier.Of(t, tier.CI)
	withServer(t, func(f *fleet) { f.wantInstances(10) }, (*servedFleet).migrateQuietly)
}

// migrateQuietly takes a guest to each host.
func (f *servedFleet) migrateQuietly() {
	for _, to := range []spec.Address{"host.kvm1", "host.kvm2", "host.kvm3"} {
		if in, _ := f.vm(1); in.Host != to {
			ask := plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Host: to}
			f.doQuietly(plan.Options{Asks: []plan.Ask{ask}})
		}
	}
}

func (f *servedFleet) doQuietly(o plan.Options) {
	f.t.Helper()
	plan, _, err := f.c.Plan(f.t.Context(), nil, o)
	f.must(err)
	_, err = f.c.Approve(f.t.Context(), planner.Approval{Options: o, Base: plan.Base, Digest: plan.Digest})
	f.must(err)
	f.staysQuiet(5 * time.Minute)
}
