package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// siteFleet has five hosts with a BMC and a guest each. vm[0] depends on vm[1], and that on vm[2].
type siteFleet struct {
	*fleet
	servers    plan.Servers
	leaderless bool
	resign     func()
}

var siteHosts = []string{"kvm1", "kvm2", "kvm3", "kvm4", "kvm5"}

func (s *siteFleet) Servers(context.Context) plan.Servers { return slices.Clone(s.servers) }
func (s *siteFleet) WasLeaderless() bool                  { return s.leaderless }

func (s *siteFleet) TransferLeadership(_ context.Context, name string) error {
	for i := range s.servers {
		s.servers[i].Leads = s.servers[i].Name == name
	}
	return nil
}

func withSite(t *testing.T, test func(*siteFleet)) {
	synctest.Test(t, func(t *testing.T) {
		s := &siteFleet{fleet: newFleet(t, 5, true)}
		s.spec.Fencing.Enabled, s.opts.Switches, s.opts.Cluster = true, s.world, s
		s.wantInstances(5)
		for i := range s.spec.Hosts {
			s.spec.Hosts[i].Fence, s.spec.Instances[i].Host = &spec.Fence{Agent: "fence_ipmilan"}, s.spec.Hosts[i].Address
		}
		s.elect()
		defer func() { s.resign() }()
		s.apply()
		s.wantInstances(5)
		for i := range 2 {
			s.spec.Instances[i].DependsOn = []spec.Address{s.spec.Instances[i+1].Address}
		}
		s.apply()
		time.Sleep(3 * time.Minute)
		test(s)
		s.checkNoViolations()
	})
}

func (s *siteFleet) elect() {
	s.startController()
	stopDrift := s.startDriftController(driftcontrol.Options{})
	ctx, stop := context.WithCancel(s.t.Context())
	ended := make(chan error)
	go func() {
		ended <- s.c.Tasks().Run(ctx, task.Task{Name: "fencing", Loop: s.c.RunFencing, IsVital: true},
			task.Task{Name: "site", Loop: s.c.RunSite, IsVital: true})
	}()
	s.resign = func() { stop(); <-ended; stopDrift(); s.kill() }
}

func (s *siteFleet) set(c sim.Condition, hosts ...string) { inCondition(c, hosts...)(s.fleet) }

func (s *siteFleet) deafen(n int) {
	in, _ := s.vm(n)
	s.world.SetIgnoresShutdown(siteHosts[n], in.UUID, true)
}

// runsAfter waits, and fails unless exactly the guests with the given digits run.
func (s *siteFleet) runsAfter(d time.Duration, want string) {
	s.t.Helper()
	time.Sleep(d)
	got := ""
	for n := range 5 {
		if in, _ := s.vm(n); s.powerOf(in.UUID) == hypervisor.PowerRunning {
			got += fmt.Sprint(n)
		}
	}
	if got != want {
		s.t.Fatalf("guests %q run, want %q; %+v\n%s", got, want, s.rec.State().Site, s.dump())
	}
}

func (s *siteFleet) shutDown(req planner.SiteShutdown, problems ...string) {
	s.t.Helper()
	result, err := s.c.ShutDownSite(s.t.Context(), req)
	var got []string
	for _, p := range result.Problems {
		got = append(got, fmt.Sprint(p.Address, " ", p.Outcome))
	}
	if err != nil || !slices.Equal(got, problems) {
		s.t.Errorf("%+v, %v; want %q", result, err, problems)
	}
}

func (s *siteFleet) start() {
	s.t.Helper()
	_, err := s.c.StartSite(s.t.Context(), "ann")
	s.must(err)
}

var inTime = planner.SiteShutdown{Within: 200 * time.Second}

func TestSiteShutdownSharesItsDeadline(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.deafen(0)
		s.deafen(3)
		go s.shutDown(inTime, "instance.vm[0] forced", "instance.vm[3] forced")
		s.runsAfter(55*time.Second, "0123")
		go s.shutDown(planner.SiteShutdown{Within: time.Hour}, "instance.vm[0] forced", "instance.vm[3] forced")
		s.runsAfter(45*time.Second, "3")
		s.runsAfter(100*time.Second, "")
		if s.runsAfter(time.Hour, ""); len(s.reports()) > 0 || s.plan().Blocked() == nil {
			s.t.Errorf("drift %q, and plan %+v", s.reports(), s.plan())
		}
		s.start()
		if s.checkConverged(); s.rec.State().Site != nil {
			s.t.Errorf("%+v", s.rec.State().Site)
		}
	})
}

func TestSiteStartsWhatItStoppedWhateverThePolicy(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.spec.Instances[0].Locked, s.spec.Instances[1].OnPoweroff = "audit", spec.OffLeave
		s.spec.Instances[3].State, s.spec.Instances[4].State = spec.Paused, spec.Stopped
		s.apply()
		s.setSettings(state.Settings{AutoApply: "none", Drift: map[string]state.DriftPolicy{"stopped": state.DriftReport}})
		s.shutDown(inTime)
		s.set(sim.Down, siteHosts[:4]...)
		time.Sleep(30 * time.Minute)
		s.wantStage(state.HostUp, "")
		s.set(sim.Up, siteHosts[:4]...)
		s.runsAfter(5*time.Minute, "") // kvm5 may still be going down.
		s.runsAfter(7*time.Minute, "012")
		s.checkPlanEmpty()
		for e := range s.rec.State().EventsAfter(0) {
			if e.Outcome == state.OutcomeRebooted {
				t.Errorf("%s: %s", e.Address, e.Message)
			}
		}
	})
}

func TestSiteDoesNotWaitForAHostThatLeftTheSpec(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.spec.Pools = append(s.spec.Pools, spec.Pool{Address: "pool.own", Name: "own", Type: spec.PoolDir, Path: "/own"})
		s.spec.Instances[4].Pool = "pool.own"
		s.apply()
		s.spec.Instances, s.spec.Hosts = s.spec.Instances[:4], s.spec.Hosts[:4]
		s.apply()
		if h, ok := s.rec.State().Hosts.Get("host.kvm5"); !ok || !h.Claimed {
			s.t.Fatal("its trash doesn't keep kvm5 claimed")
		}
		s.shutDown(inTime)
		s.set(sim.Down, siteHosts[:4]...)
		s.set(sim.Up, siteHosts[:4]...)
		if time.Sleep(time.Minute); s.rec.State().Site.Holds() {
			s.t.Error("the site is still held")
		}
	})
}

func TestSiteStaysOffForPlannedWork(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.set(sim.Cut, "kvm1")
		s.shutDown(planner.SiteShutdown{Within: time.Hour, StayOff: true}, "host.kvm1 unreached")
		s.runsAfter(0, "0")
		s.set(sim.Up, "kvm1")
		s.shutDown(inTime)
		s.set(sim.Down, siteHosts...)
		s.set(sim.Up, siteHosts...)
		s.runsAfter(time.Hour, "")
		s.start()
		s.runsAfter(0, "01234")
	})
}

func TestSiteShutdownThatIsInterrupted(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*siteFleet)
		want  string
	}{
		"by an election": {func(s *siteFleet) { s.resign(); s.elect() }, ""},
		"by a start":     {(*siteFleet).start, "01234"},
		"by the outage": {func(s *siteFleet) {
			s.resign()
			s.set(sim.Down, siteHosts...)
			time.Sleep(time.Hour)
			s.set(sim.Up, siteHosts...)
			s.elect()
		}, "01234"},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *siteFleet) {
				s.deafen(0)
				ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
				defer cancel()
				if _, err := s.c.ShutDownSite(ctx, inTime); err == nil {
					s.t.Fatal("it has ended already")
				}
				s.runsAfter(10*time.Second, "012")
				c.event(s)
				s.runsAfter(160*time.Second, c.want)
			})
		})
	}
}

func TestSiteShutdownDuringAnOperation(t *testing.T) {
	for _, call := range []string{"Migrate", "StartDomain", "DefineDomain"} {
		t.Run(call, func(t *testing.T) {
			withSite(t, func(s *siteFleet) {
				s.must(s.world.Do("delay * " + call + " 10s"))
				if s.wantInstances(7); call == "Migrate" {
					s.setMode(1, spec.ModeDrain)
				}
				s.approve()
				if time.Sleep(5 * time.Second); len(s.rec.State().Running()) == 0 {
					s.t.Fatal("no operation runs")
				}
				s.shutDown(inTime)
				for range 60 {
					if s.runningTotal() > 0 {
						s.t.Fatal(s.dump())
					}
					time.Sleep(5 * time.Second)
				}
				s.start()
				s.runsAfter(5*time.Minute, "01234")
				if s.checkPlanEmpty(); s.runningTotal() != 7 {
					s.t.Error(s.dump())
				}
			})
		})
	}
}

func TestSiteShutsServersDownLast(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.servers = plan.Servers{{Name: "a", Healthy: true, Host: "host.kvm5", Guest: "instance.vm[4]"}}
		if checks, err := s.c.Doctor(s.t.Context(), nil); !strings.Contains(fmt.Sprint(checks), "vm[4] and won't come back") {
			s.t.Error(checks, err)
		}
		s.deafen(3)
		go s.shutDown(inTime, "instance.vm[4] server", "instance.vm[3] forced")
		s.runsAfter(80*time.Second, "34")
		s.runsAfter(time.Minute, "")

		in, _ := s.vm(4)
		if got := s.rec.State().Site.Problems[0].Detail; !strings.Contains(got, "start "+in.Domain+"` on kvm5") {
			s.t.Errorf("the shutdown doesn't say how the server comes back: %s", got)
		}
		s.resign()
		s.set(sim.Down, siteHosts...)
		s.set(sim.Up, siteHosts...)
		s.must(s.world.OpenDirect("kvm5").StartDomain(s.t.Context(), in.UUID))
		s.elect()
		s.runsAfter(3*time.Minute, "01234")
	})
}

func TestSiteBringsBackAMinorityOfServersInGuests(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.servers = plan.Servers{
			{Name: "a", Healthy: true, Host: "host.kvm5", Guest: "instance.vm[4]"},
			{Name: "b", Healthy: true, Host: "host.kvm1"}, {Name: "c", Healthy: true},
		}
		checks, err := s.c.Doctor(s.t.Context(), nil)
		if err != nil || strings.Contains(fmt.Sprint(checks), "majority") {
			s.t.Error(checks, err)
		}
		s.shutDown(inTime)
		s.runsAfter(0, "")
		s.set(sim.Down, siteHosts...)
		s.set(sim.Up, siteHosts...)
		s.runsAfter(3*time.Minute, "01234")
	})
}

// The hold begins before anything has noticed the second copy and frozen the instance.
func TestSiteShutdownResumesNeitherOfTwoCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &siteFleet{fleet: newFleet(t, 2, true)}
		s.startController()
		defer s.kill()
		s.wantInstances(1)
		s.spec.Instances[0].Host = "host.kvm1"
		s.apply()
		ctx, own, other := t.Context(), s.world.OpenDirect("kvm1"), s.world.OpenDirect("kvm2")
		twin := s.world.Truth().Domains[0].Definition
		twin.Disks = nil
		s.must(own.PauseDomain(ctx, twin.UUID))
		s.must(errors.Join(other.DefineDomain(ctx, twin), other.StartDomain(ctx, twin.UUID)))
		s.shutDown(inTime, "instance.vm[0] forced")
	})
}

//tier:race all
func TestSiteWaitsForASlowHost(t *testing.T) {
	tier.Of(t, tier.CI)
	outage := func(s *siteFleet) {
		s.set(sim.Down, siteHosts...)
		time.Sleep(time.Hour)
		s.set(sim.Up, "kvm1", "kvm2", "kvm4", "kvm5")
	}
	for name, event := range map[string]func(*siteFleet){
		"servers survive": outage,
		"unannounced":     func(s *siteFleet) { s.resign(); outage(s); s.elect() },
		"announced":       func(s *siteFleet) { s.shutDown(inTime); s.resign(); outage(s); s.elect() },
	} {
		for _, end := range []string{"boots", "is dead"} {
			t.Run(name+" and it "+end, func(t *testing.T) {
				withSite(t, func(s *siteFleet) {
					event(s)
					s.runsAfter(3*time.Minute, "34")
					s.resign()
					s.elect()
					s.runsAfter(5*time.Minute, "34")
					status, _ := s.c.DriftStatus()
					if f := s.rec.State().HostFencing("host.kvm3"); !strings.Contains(f.Waits, "`novaplan fence kvm3`") ||
						!strings.Contains(fmt.Sprint(status.Waits), "instance.vm[0] waits for instance.vm[2] on kvm3") {
						s.t.Fatal(f, status)
					}
					if end == "is dead" {
						s.runsAfter(6*time.Minute, "0134")
						s.runsAfter(8*time.Minute, "01234")
						return
					}
					s.set(sim.Up, "kvm3")
					s.runsAfter(2*time.Minute, "01234")
					s.set(sim.Down, "kvm3")
					s.runsAfter(spec.DefaultPatience+30*time.Second, "01234")
				})
			})
		}
	}
}

func TestSiteTellsAnOutageFromTheLossOfTheLeadersHost(t *testing.T) {
	for name, c := range map[string]struct {
		guests     int
		leaderless bool
		want       state.FenceStage
	}{
		"other guests ran on":     {5, true, state.HostFenced},
		"an ordinary election":    {1, false, state.HostFenced},
		"all servers were absent": {1, true, state.HostSuspect},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *siteFleet) {
				s.wantInstances(c.guests)
				s.apply()
				s.resign()
				s.set(sim.Down, "kvm1")
				s.leaderless = c.leaderless
				s.elect()
				time.Sleep(150 * time.Second)
				s.wantStage(c.want, "")
			})
		})
	}
}

func TestSiteKeepsItsMajorityInARoll(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		s.wantInstances(1)
		s.apply()
		opts := plan.Options{Roll: &plan.RollOptions{}}
		for i, h := range s.spec.Hosts[2:] {
			s.servers = append(s.servers, plan.Server{Name: h.Name, Host: h.Address, Healthy: i > 0})
			opts.Roll.Hosts = append(opts.Roll.Hosts, h.Address)
		}
		p, _, err := s.c.Plan(s.t.Context(), nil, opts)
		if err != nil || p.Blocked() == nil || p.Blocked().Code != plan.CodeMajority {
			s.t.Fatalf("with a dead server: %+v, %v", p, err)
		}
		s.servers[0].Healthy, s.servers[0].Leads = true, true
		if p, _, err = s.c.Plan(s.t.Context(), nil, opts); err != nil || len(p.Waves) != 3 {
			s.t.Fatalf("%+v, %v", p, err)
		}
		req := planner.RollRequest{Options: opts, Digest: p.Digest, NoReboot: true, Hosts: []string{"kvm3"}}
		for _, c := range []struct {
			step       planner.RollStep
			dead, want string
		}{
			{planner.RollBegin, "", "map[]"},
			{planner.RollEmpty, "kvm5", "no majority"},
			{planner.RollEmpty, "", "kvm4 takes over"},
			{planner.RollEmpty, "", "map[] <nil>"},
			{planner.RollCheck, "kvm3", "without server kvm3"},
			{planner.RollCheck, "", "map[] <nil>"},
			{planner.RollNext, "kvm5", "kvm4:can't be serviced"},
			{planner.RollNext, "", "map[] <nil>"},
		} {
			for i := range s.servers {
				s.servers[i].Healthy = s.servers[i].Name != c.dead
			}
			req.Step = c.step
			result, err := s.c.AdvanceRoll(s.t.Context(), req)
			if got := fmt.Sprint(result.Waits, err); !strings.Contains(got, c.want) ||
				err != nil && !errors.Is(err, reconcile.ErrNotLeader) {
				s.t.Fatalf("%+v: %s", c, got)
			}
			req.Version = s.rec.State().Roll.Version
		}
	})
}

func TestOnlyAWholeBlockStopsAtOnce(t *testing.T) {
	withSite(t, func(s *siteFleet) {
		for i := range s.spec.Instances {
			s.spec.Instances[i].State = spec.Stopped
			if op := s.plan().Operations[0]; (op.Block == "") != (i == 4) {
				s.t.Errorf("with %d stopped: %+v", i+1, op)
			}
		}
	})
}

func TestTheEventOfARestoreNamesTheWayBack(t *testing.T) {
	withFencing(t, func(f *fleet) {
		f.wantInstances(1)
		f.spec.Pools[0].Shared, f.spec.Instances[0].OnHostLoss = false, spec.LossRestore
	}, func(f *fleet) {
		f.keepBackups()
		f.backUpNow()
		time.Sleep(2 * time.Hour)
		in, _ := f.vm(0)
		f.world.SetCondition(f.hostName(in.Host), sim.Down)
		time.Sleep(5 * time.Minute)
		text := ""
		for e := range f.rec.State().EventsAfter(0) {
			if e.Outcome == state.OutcomeEvacuated {
				text = e.Message
			}
		}
		if !strings.Contains(text, "the backup is 2h") || !strings.Contains(text, "`novaplan revert 'instance.vm[0]'`") {
			f.t.Errorf("the event is %q", text)
		}
	})
}
