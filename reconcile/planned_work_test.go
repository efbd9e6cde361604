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

// servedLab is a lab that is watched, fenced and replicated as by a server.
type servedLab struct {
	*lab
	stopLoops func()
}

// withServer runs a test on three hosts with BMCs and six guests, of which any two hosts have room for all.
func withServer(t *testing.T, prepare func(*lab), test func(*servedLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &servedLab{lab: newLab(t, 3, true)}
		l.world = sim.New(sim.Options{Latency: 3 * time.Millisecond}) // Observations and operations overlap.
		l.spec.Fencing.Enabled, l.opts.Switches = true, l.world
		l.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
		for i := range l.spec.Hosts {
			l.spec.Hosts[i].Fence, l.spec.Hosts[i].Capacity.RAM = &spec.Fence{Agent: "fence_ipmilan"}, 3800
		}
		if l.wantInstances(6); prepare != nil {
			prepare(l.lab)
		}
		l.lead()
		defer func() { l.stopLoops() }()
		l.apply()
		time.Sleep(10 * time.Minute)
		test(l)
	})
}

func withReplicas(maxAge time.Duration) func(*lab) {
	return func(l *lab) {
		l.spec.Pools[0].Shared = false
		for i := range l.spec.Instances {
			in := &l.spec.Instances[i]
			in.Replica, in.OnHostLoss = &spec.Replica{Interval: 5 * time.Minute, MaxAge: maxAge}, spec.LossRestore
		}
	}
}

func (l *servedLab) lead() {
	l.startController()
	stopDrift := l.startDriftController(driftcontrol.Options{})
	ctx, cancel := context.WithCancel(l.t.Context())
	var loops sync.WaitGroup
	loops.Go(func() { _ = l.c.RunFencing(ctx) })
	loops.Go(func() { _ = l.c.RunReplicas(ctx) })
	l.stopLoops = func() { cancel(); loops.Wait(); stopDrift(); l.kill() }
}

// listed returns the items of the page and the notices, and those of novaplan status.
func (l *servedLab) listed() []*attention.Item {
	status, _ := l.c.DriftStatus()
	kept := attention.Input{
		Seen: l.c.LastObservation(), State: l.rec.State(), Now: time.Now(), Drift: &status, Gaps: status.Gaps,
		Rounds: l.c.ReplicaRounds(), Members: []attention.Member{{ID: "a", IsLeader: true, IsVoter: true}},
	}
	if kept.Seen != nil {
		kept.Outlook = attention.NewOutlook(kept.State, kept.Seen, planner.Servers{})
	}
	fresh := kept
	seen, err := l.c.Glance(l.t.Context(), nil)
	l.must(err)
	fresh.Seen, fresh.IsFresh, fresh.State, fresh.Now = seen, true, l.rec.State(), time.Now()
	fresh.Gaps, err = l.c.FindGaps(l.t.Context(), fresh.State, seen)
	l.must(err)
	return append(attention.Find(kept).Items, attention.Find(fresh).Items...)
}

// staysQuiet fails if anything is listed above information within d, or a fencing has an event. It returns the
// information.
func (l *servedLab) staysQuiet(d time.Duration) string {
	l.t.Helper()
	first, told := l.rec.State().LastEvent, map[string]bool{}
	for end, step := time.Now().Add(d), time.Millisecond; time.Now().Before(end); step += step / 8 {
		for _, item := range l.listed() {
			text := fmt.Sprintf("%s %s: %s", item.Kind, item.Subject, item.Problem)
			told[text] = true
			if item.Severity != "info" {
				l.t.Fatalf("%s before the end: %s %s", time.Until(end), item.Severity, text)
			}
		}
		time.Sleep(step)
	}
	for e := range l.rec.State().EventsAfter(first) {
		if e.Kind == state.EventFencing && !strings.HasPrefix(e.Message, "device") {
			l.t.Fatalf("%s: %s", e.Address, e.Message)
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(told)), "\n")
}

func (l *servedLab) wantListed(severity string, kind attention.Kind, text string) {
	l.t.Helper()
	var all []string
	for _, item := range l.listed() {
		if item.Severity == severity && item.Kind == kind && strings.Contains(item.Problem, text) {
			return
		}
		all = append(all, item.Severity+" "+item.Problem)
	}
	l.t.Fatalf("no %s %s with %q among %q", severity, kind, text, all)
}

func (l *servedLab) drainFirst() {
	l.t.Helper()
	l.setMode(1, spec.ModeDrain)
	l.approve()
	l.staysQuiet(10 * time.Minute)
	if left := l.rec.State().Residents("host.kvm1"); len(left) > 0 {
		l.t.Fatalf("%s stay", left)
	}
}

func TestARepairIsOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*lab)
		told    []string
	}{
		"shared":     {nil, []string{"host_silent host.kvm1: it is drained", "n_plus_one", "(no-room)"}},
		"replicated": {withReplicas(0), []string{"replica_behind host.kvm1", "n_plus_one", "(replica-host)"}},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.prepare, func(l *servedLab) {
				l.drainFirst()
				l.world.SetCondition("kvm1", sim.Down)
				told := l.staysQuiet(time.Hour)
				for _, text := range c.told {
					if !strings.Contains(told, text) {
						l.t.Errorf("%q is missing from\n%s", text, told)
					}
				}
				l.stopLoops()
				l.lead()
				l.staysQuiet(20 * time.Minute)
				checks, err := l.c.Doctor(l.t.Context(), nil)
				l.must(err)
				for _, check := range checks {
					if check.Status != planner.CheckOK && (check.Host == "host.kvm1" || check.Name == "failover") {
						l.t.Errorf("doctor: %+v", check)
					}
				}
				l.checkPlanEmpty() // No replica is placed anew.
				l.world.SetCondition("kvm1", sim.Up)
				l.staysQuiet(2 * time.Minute)
				l.setMode(1, spec.ModeActive)
				l.apply()
				l.doQuietly(plan.Options{Rebalance: &spec.Rebalance{}})
				if told := l.staysQuiet(time.Minute); told != "" {
					l.t.Errorf("afterwards: %s", told)
				}
			})
		})
	}
}

func TestAHostThatIsOffGetsItsPatienceWhenItsDrainEnds(t *testing.T) {
	tier.Of(t, tier.CI)
	withServer(t, nil, func(l *servedLab) {
		l.drainFirst()
		l.world.SetCondition("kvm1", sim.Down)
		l.staysQuiet(10 * time.Minute)
		l.setMode(1, spec.ModeActive)
		l.apply()
		l.wantListed("warning", attention.HostSilent, "")
		time.Sleep(45 * time.Second)
		l.wantStage(state.HostUp, "")
		time.Sleep(time.Minute)
		l.wantStage(state.HostFenced, "")
		l.wantListed("critical", attention.HostSilent, "")
		time.Sleep(10 * time.Minute)
		l.wantListed("warning", attention.HostSilent, "")
	})
}

func TestADrainEndsTheSuspicionOfAnEmptyHost(t *testing.T) {
	tier.Of(t, tier.CI)
	prepare := func(l *lab) { l.spec.Hosts[0].Fence, l.spec.Hosts[0].Mode = nil, spec.ModeCordon; l.wantInstances(2) }
	withServer(t, prepare, func(l *servedLab) {
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		l.wantStage(state.HostSuspect, "")
		l.setMode(1, spec.ModeDrain)
		l.apply()
		time.Sleep(5 * time.Second)
		l.wantStage(state.HostUp, "")
		l.staysQuiet(10 * time.Minute)
	})
}

func TestADrainedHostWithAStoppedGuestIsFenced(t *testing.T) {
	tier.Of(t, tier.CI)
	prepare := func(l *lab) {
		for i := range l.spec.Instances {
			l.spec.Instances[i].State = spec.Stopped
		}
	}
	withServer(t, prepare, func(l *servedLab) {
		l.world.SetCondition("kvm1", sim.Down)
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(2 * time.Minute)
		l.wantStage(state.HostFenced, "")
		l.wantListed("critical", attention.HostSilent, "")
	})
}

func TestDrainedHostsThatAreOffHoldNoFencingUp(t *testing.T) {
	tier.Of(t, tier.CI)
	withFencing(t, func(l *lab) {
		for host := 3; host <= 5; host++ {
			l.setMode(host, spec.ModeDrain)
		}
	}, func(l *lab) {
		inCondition(sim.Down, "kvm3", "kvm4", "kvm5")(l)
		time.Sleep(10 * time.Minute)
		if status, _ := l.c.DriftStatus(); status.CutOff != "" {
			l.t.Error(status.CutOff)
		}
		l.world.SetCondition("kvm1", sim.Cut)
		time.Sleep(3 * time.Minute)
		if l.wantStage(state.HostFenced, ""); l.runningByHost()["kvm2"] != 5 {
			l.t.Errorf("guests run on %v", l.runningByHost())
		}
	})
}

func TestADrainExcusesNothingElse(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*lab)
		kind    attention.Kind
		text    string
	}{
		"max_age":   {withReplicas(20 * time.Minute), attention.ReplicaBehind, "max_age"},
		"no device": {func(l *lab) { l.spec.Hosts[1].Fence = nil }, attention.Failover, "no fence block"},
		"no room": {func(l *lab) {
			l.spec.Hosts[0].Capacity.RAM, l.spec.Hosts[1].Capacity.RAM = 1800, 9000
			l.wantInstances(9)
		}, attention.NPlusOne, "kvm2"},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, c.prepare, func(l *servedLab) {
				l.setMode(1, spec.ModeDrain)
				l.apply()
				l.world.SetCondition("kvm1", sim.Down)
				time.Sleep(30 * time.Minute)
				l.wantListed("warning", c.kind, c.text)
			})
		})
	}
}

func TestARollIsOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, prepare := range map[string]func(*lab){"shared": nil, "replicated": withReplicas(0)} {
		t.Run(name, func(t *testing.T) { withServer(t, prepare, rollQuietly) })
	}
}

func rollQuietly(l *servedLab) {
	ctx := l.t.Context()
	step := func(step planner.RollStep, hosts ...string) {
		r, err := l.c.AdvanceRoll(ctx,
			planner.RollRequest{Step: step, Version: l.rec.State().Roll.Version, Hosts: hosts})
		if l.must(err); len(r.Waits) > 0 {
			l.t.Fatalf("%s: %q", step, r.Waits)
		}
	}
	begin := planner.RollRequest{Step: planner.RollBegin, Options: plan.Options{Roll: &planner.RollOptions{Max: 1}}}
	p, _, err := l.c.Plan(ctx, nil, begin.Options)
	l.must(err)
	begin.Digest = p.Digest
	begun, err := l.c.AdvanceRoll(ctx, begin)
	l.must(err)
	for _, h := range begun.Roll.Hosts {
		l.doQuietly(plan.Options{Roll: &planner.RollOptions{Continue: true}})
		step(planner.RollEmpty)
		l.world.SetCondition(h.Host.Name, sim.Down)
		l.staysQuiet(20 * time.Minute)
		l.world.SetCondition(h.Host.Name, sim.Up)
		step(planner.RollCheck, h.Host.Name)
		l.staysQuiet(time.Second)
		step(planner.RollNext)
		l.staysQuiet(time.Second)
	}
	l.doQuietly(plan.Options{Rebalance: &spec.Rebalance{}})
	step(planner.RollEnd)
	l.staysQuiet(time.Minute)
}

func TestHealthyOperationsAreOnlyInformation(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, prepare := range map[string]func(*lab){"shared": func(*lab) {}, "replicated": withReplicas(0)} {
		t.Run(name, func(t *testing.T) {
			roomy := func(l *lab) {
				for i := range l.spec.Hosts {
					l.spec.Hosts[i].Capacity.RAM = 16384
				}
				prepare(l)
			}
			withServer(t, roomy, func(l *servedLab) {
				first := &l.spec.Instances[0]
				for _, edit := range []func(){
					func() { first.Host = "host.kvm1" },
					func() { first.Host = "host.kvm2" },
					func() { first.Host = "host.kvm3" },
					func() { first.Host, first.State = "", spec.Stopped },
					func() { first.State = spec.Running },
					func() { l.spec.Flavors[0].RAM = 1536 },
					func() { l.wantInstances(8); prepare(l.lab) },
					func() { l.wantInstances(5); prepare(l.lab) },
				} {
					edit()
					l.approve()
					l.staysQuiet(10 * time.Minute)
				}
				l.migrateQuietly()
			})
		})
	}
}

func TestAMigrationTakesNothingFromAFleetThatJustHasRoom(t *testing.T) {
	tier.Of(t, tier.CI)
	withServer(t, func(l *lab) { l.wantInstances(10) }, (*servedLab).migrateQuietly)
}

// migrateQuietly takes a guest to each host.
func (l *servedLab) migrateQuietly() {
	for _, to := range []spec.Address{"host.kvm1", "host.kvm2", "host.kvm3"} {
		if in, _ := l.vm(1); in.Host != to {
			ask := plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Host: to}
			l.doQuietly(plan.Options{Asks: []plan.Ask{ask}})
		}
	}
}

func (l *servedLab) doQuietly(o plan.Options) {
	l.t.Helper()
	plan, _, err := l.c.Plan(l.t.Context(), nil, o)
	l.must(err)
	_, err = l.c.Approve(l.t.Context(), planner.Approval{Options: o, Base: plan.Base, Digest: plan.Digest})
	l.must(err)
	l.staysQuiet(5 * time.Minute)
}
