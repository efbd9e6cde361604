package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// AdvanceRoll takes one step of a roll. The caller only says when: a host reaches its next stage by what the controller
// sees of it.
func (c *Controller) AdvanceRoll(ctx context.Context, req planner.RollRequest) (planner.RollResult, error) {
	if err := c.checkLeader(); err != nil {
		return planner.RollResult{}, err
	}
	defer c.hosts.Hold()()
	s := &rollStep{c: c, st: c.rec.State(), roll: &state.Roll{}, waits: map[string]string{}}
	if s.st.Site.Holds() && req.Step != planner.RollEnd {
		return planner.RollResult{}, &state.Refusal{Code: state.WrongPhase, Message: state.SiteHeld}
	}
	if req.Step == planner.RollEmpty || req.Step == planner.RollCheck || req.Step == planner.RollNext {
		s.servers = c.Servers(ctx)
	}
	if s.st.Roll != nil {
		*s.roll = *s.st.Roll
		s.roll.Hosts = slices.Clone(s.roll.Hosts)
	}
	if s.roll.Version != req.Version || (s.st.Roll == nil) != (req.Step == planner.RollBegin) {
		return planner.RollResult{}, &state.Refusal{Code: state.Stale, Message: state.RollTakenOver}
	}
	event, err := s.take(ctx, &req)
	if err != nil || event == "" {
		return planner.RollResult{Roll: s.st.Roll, Waits: s.waits}, err
	}
	c.approving.Lock() // No other command may take the roll over before its new version is read.
	defer c.approving.Unlock()
	err = commit.One(ctx, c.rec,
		state.Command{SetRoll: &state.SetRoll{Roll: s.roll, Version: req.Version, Message: event, By: req.By}})
	return planner.RollResult{Roll: c.rec.State().Roll, Waits: s.waits}, err
}

// rollStep edits a copy of the roll. Its steps return the event for the history, or "" if nothing has changed.
type rollStep struct {
	c       *Controller
	st      state.State
	roll    *state.Roll
	waits   map[string]string
	servers plan.Servers
}

func (s *rollStep) take(ctx context.Context, req *planner.RollRequest) (event string, err error) {
	switch req.Step {
	case planner.RollBegin:
		return s.begin(ctx, req)
	case planner.RollResume:
		s.roll.NoReboot, s.roll.NoRebalance = s.roll.NoReboot || req.NoReboot, s.roll.NoRebalance || req.NoRebalance
		s.resume(ctx)
		return "roll continued", nil
	case planner.RollEmpty:
		return s.release(ctx)
	case planner.RollCheck:
		return s.check(ctx, req.Hosts)
	case planner.RollNext:
		if len(s.at(state.RollDraining))+len(s.at(state.RollEmpty)) > 0 {
			return "", &state.Refusal{Code: state.WrongPhase, Message: "not every host of the wave is back"}
		}
		if s.each(s.at(state.RollBack), s.whoIsStopped); len(s.waits) > 0 || !s.keepsMajority(s.nextWave()) {
			return "", nil
		}
		return s.next(), nil
	case planner.RollEnd:
		if event = "roll aborted"; s.roll.IsFinished() {
			event = "roll finished"
		}
		s.roll = nil
		return event, nil
	}
	return "", &state.Refusal{Code: state.Invalid, Message: fmt.Sprintf("a roll has no step %.20q", req.Step)}
}

func (s *rollStep) begin(ctx context.Context, req *planner.RollRequest) (string, error) {
	plan, _, st, err := s.c.computePlan(ctx, forPlan, nil, req.Options)
	switch {
	case err != nil:
		return "", err
	case plan.Blocked() != nil:
		return "", blockedError{*plan.Blocked()}
	case plan.Digest != req.Digest || len(plan.Waves) == 0:
		return "", &state.Refusal{Code: state.Stale, Message: "the fleet has changed since the waves were planned"}
	}
	s.roll = &state.Roll{
		MakeRoom: req.Options.MakeRoom || st.Whole().Scheduler.MakeRoom, AllowForeign: req.Options.Roll.AllowForeign,
		NoReboot: req.NoReboot, NoRebalance: req.NoRebalance, Named: req.Options.Roll.Hosts,
		NoCompare: req.Options.NoCompare,
	}
	for n, wave := range plan.Waves {
		for _, a := range wave.Hosts {
			s.roll.Hosts = append(s.roll.Hosts,
				state.RollHost{Host: state.RefTo(st.Desired.Index.Hosts[a]), Wave: n + 1, Stage: state.RollWaiting})
		}
		for _, a := range wave.Stops {
			in, _ := st.Instances.Get(string(a))
			s.roll.Stops = append(s.roll.Stops, in.UUID)
		}
	}
	return "roll begun; " + s.next(), nil
}

func (s *rollStep) next() string {
	advance(s.at(state.RollBack), state.RollDone)
	s.skipLostHosts()
	wave := s.nextWave()
	if len(wave) == 0 {
		return "all waves are done"
	}
	return fmt.Sprintf("wave %d: %s", wave[0].Wave, advance(wave, state.RollDraining))
}

func (s *rollStep) nextWave() []*state.RollHost {
	waiting := s.at(state.RollWaiting)
	return slices.DeleteFunc(slices.Clone(waiting), func(h *state.RollHost) bool { return h.Wave != waiting[0].Wave })
}

func (s *rollStep) skipLostHosts() {
	for k := range s.roll.Hosts {
		h := &s.roll.Hosts[k]
		if slices.ContainsFunc(s.st.Whole().Hosts, func(block spec.Host) bool {
			return (block.URI == h.Host.URI || block.Name == h.Host.Name) && s.st.ModeOf(&block) != spec.ModeFenced
		}) {
			continue
		}
		if h.Stage != state.RollDone {
			h.Stage = state.RollSkipped
		}
	}
}

// whoIsStopped names a guest that the roll has yet to start on a host, or returns "".
func (s *rollStep) whoIsStopped(_ *state.RollHost, block *spec.Host) string {
	for _, a := range s.st.Residents(block.Address) {
		in, _ := s.st.Instances.Get(string(a))
		if want := s.st.Desired.Index.Instances[a]; in != nil && want != nil && in.Stopped &&
			cmp.Or(in.WantedPower(want), spec.Running) == spec.Running && slices.Contains(s.roll.Stops, in.UUID) {
			return fmt.Sprintf("has yet to start %s", a)
		}
	}
	return ""
}

// resume sends the hosts back to draining that have not rebooted, or all if there is no reboot to go by.
func (s *rollStep) resume(ctx context.Context) {
	s.skipLostHosts()
	if !slices.ContainsFunc(s.roll.Hosts, func(h state.RollHost) bool { return h.Stage.IsOutOfService() }) {
		s.next()
	}
	hosts := s.at(state.RollEmpty)
	s.checkReboots(ctx, hosts)
	advance(slices.DeleteFunc(hosts, func(h *state.RollHost) bool {
		return !s.roll.NoReboot && s.waits[h.Host.Name] != planner.NotRebooted
	}), state.RollDraining)
	clear(s.waits)
}

// release hands the draining hosts to the operator, all or none.
func (s *rollStep) release(ctx context.Context) (string, error) {
	seen, err := s.c.Observe(ctx, nil)
	if err != nil {
		return "", err
	}
	hosts := s.at(state.RollDraining)
	s.each(hosts, func(h *state.RollHost, block *spec.Host) string {
		offers, problem := s.offersOf(seen, block.Address)
		if problem != "" {
			return problem
		}
		if h.Had == nil { // An earlier, failed service may have broken something.
			h.Had = offers
		}
		if occupied := s.whyOccupied(block.Address, seen); occupied != "" || s.roll.NoReboot {
			return occupied
		}
		host, err := s.c.fleet.OpenClaimed(ctx, s.st, block.Address)
		if err == nil {
			err = host.MarkBoot(ctx)
		}
		if err != nil {
			return "can't be watched for a reboot: " + err.Error()
		}
		return ""
	})
	if len(s.waits) > 0 || !s.keepsMajority(hosts) {
		return "", nil
	}
	if err := s.handOver(ctx, hosts); err != nil {
		return "", err
	}
	return advance(hosts, state.RollEmpty), nil
}

// whyOccupied names an operation or guest that a reboot of a host would interrupt, or returns "". The record is older
// than the observation, so a guest that arrives in between is in one of the two.
func (s *rollStep) whyOccupied(host spec.Address, seen *observed.Fleet) string {
	for op := range s.st.Open() {
		in, _ := s.st.Instances.Get(string(op.Instance))
		if op.From == host || op.To == host || in != nil && in.Host == host {
			return fmt.Sprintf("is busy with the %s of %s", op.Action, op.WithGuest().Subject())
		}
	}
	for _, d := range seen.Hosts[host].Domains {
		if d.Power.Active() && (d.Cluster == s.st.ClusterID || !s.roll.AllowForeign) {
			return fmt.Sprintf("still runs the domain %q", d.Name)
		}
	}
	return ""
}

// check takes back the named hosts that have rebooted, and offer all that they did before.
func (s *rollStep) check(ctx context.Context, names []string) (string, error) {
	hosts := s.checkReboots(ctx, slices.DeleteFunc(s.at(state.RollEmpty), func(h *state.RollHost) bool {
		return !slices.Contains(names, h.Host.Name)
	}))
	if len(hosts) == 0 {
		return "", nil
	}
	seen, err := s.c.Observe(ctx, nil)
	if err != nil {
		return "", err
	}
	return advance(s.each(hosts, func(h *state.RollHost, block *spec.Host) string {
		offers, problem := s.offersOf(seen, block.Address)
		lacks := slices.DeleteFunc(slices.Clone(h.Had), func(had string) bool { return slices.Contains(offers, had) })
		if problem == "" && len(lacks) > 0 {
			return "has come back without " + strings.Join(lacks, ", ")
		}
		return problem
	}), state.RollBack), nil
}

// checkReboots returns the hosts that have rebooted, or needn't.
func (s *rollStep) checkReboots(ctx context.Context, hosts []*state.RollHost) []*state.RollHost {
	if s.roll.NoReboot {
		return hosts
	}
	return s.each(hosts, func(_ *state.RollHost, block *spec.Host) string {
		marked := false
		host, err := s.c.hosts.Connect(ctx, block)
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(host, s.c.opts.Connect))
			defer cancel()
			marked, err = host.IsBootMarked(ctx)
		}
		switch {
		case err != nil:
			return "doesn't answer"
		case marked:
			return planner.NotRebooted
		}
		return ""
	})
}

// each calls wait for all hosts concurrently, notes their reasons for waiting, and returns the ready hosts.
func (s *rollStep) each(hosts []*state.RollHost, wait func(*state.RollHost, *spec.Host) string) (ready []*state.RollHost) {
	answers := make([]string, len(hosts))
	var asking sync.WaitGroup
	for k, h := range hosts {
		if blocks := s.st.HostsOf([]state.HostRef{h.Host}); len(blocks) == 0 {
			answers[k] = "isn't in the spec"
		} else {
			asking.Go(func() { answers[k] = wait(h, blocks[0]) })
		}
	}
	asking.Wait()
	for k, h := range hosts {
		if answers[k] == "" {
			ready = append(ready, h)
		} else {
			s.waits[h.Host.Name] = answers[k]
		}
	}
	return ready
}

func (s *rollStep) at(stage state.RollStage) (hosts []*state.RollHost) {
	for k := range s.roll.Hosts {
		if h := &s.roll.Hosts[k]; h.Stage == stage {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// advance gives hosts a stage, and says so unless there are none.
func advance(hosts []*state.RollHost, stage state.RollStage) string {
	var clauses []string
	for _, h := range hosts {
		h.Stage, clauses = stage, append(clauses, fmt.Sprintf("%s is %s", h.Host.Name, stage))
	}
	return strings.Join(clauses, ", ")
}
