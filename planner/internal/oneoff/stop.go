package oneoff

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RecordStops plans the stops that are to be recorded, and nothing else. They are for emergencies, so neither other
// work, nor an update limit, nor the trouble of a host holds them up. Only a lock does, and the loss of a disk.
func RecordStops(given *input.Given, out *draft.Draft) *fleet.Hosts {
	aside := draft.New(given)
	hosts := survey.Hosts(given, aside)
	out.Errors = slices.DeleteFunc(aside.Errors, func(m plan.Message) bool { return m.Code != plan.CodeBehind })
	for i := range given.Options.Asks {
		refuseUnrecordable(given, out, &given.Options.Asks[i])
	}
	if len(out.Errors) > 0 {
		return hosts
	}
	open := map[spec.Address][]*state.Operation{}
	for op := range given.State.Open() {
		open[op.Instance] = append(open[op.Instance], op)
	}
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i] // Unlike Index, this says what the files want.
		ask := given.AskFor(want.Address)
		if ask == nil {
			continue
		}
		if have, ok := given.State.Instances.Get(string(want.Address)); ok {
			s := stopper{given, out, &fleet.Instance{Have: have, Want: want, Host: hosts.Get(have.Host)}, ask}
			s.followMigration(hosts)
			s.plan(open[want.Address])
		} else {
			out.Warn(plan.Message{Code: plan.CodeTransition, Address: want.Address,
				Summary: fmt.Sprintf("%s is on no host, so no stop is recorded for it", want.Address)})
		}
	}
	return hosts
}

func refuseUnrecordable(given *input.Given, out *draft.Draft, ask *plan.Ask) {
	m := plan.Message{Code: plan.CodeUnsupported, Address: ask.Instance, Blocks: true}
	switch {
	case !ask.Record || ask.Action != plan.AskStop:
		m.Summary = fmt.Sprintf("%s can't %s in the same plan as a recorded stop", ask.Instance, ask.Action)
	case !given.Owns(ask.Instance):
		m.Summary = fmt.Sprintf("%s can't stop: it is of another stack than this plan", ask.Instance)
	case ask.DespiteLock && !ask.ByFleet:
		m.Summary = fmt.Sprintf("only an operator of the whole fleet can stop %s despite a lock", ask.Instance)
	default:
		refuseUnmatched(given, out, ask)
		return
	}
	out.Fail(m)
}

// stopper plans the recorded stop of one guest.
type stopper struct {
	given *input.Given
	out   *draft.Draft
	inst  *fleet.Instance
	ask   *plan.Ask
}

// plan decides about the guest, whose unfinished operations are open.
func (s stopper) plan(open []*state.Operation) {
	inst, a := s.inst, s.inst.Address()
	if guard.RefuseTenant(s.out, inst, s.ask) {
		return
	}
	if s.given.ObjectOf(a) != nil && inst.Want.State != spec.Stopped && !s.bindsTenant() {
		refuseOtherState(s.given, s.out, inst, s.ask, spec.Stopped)
		return
	}
	doubt, set := s.findDomain(), s.decision()
	isOff := doubt == "" && !inst.Domain.Power.Active()
	if isOff && set == nil {
		s.out.Warn(plan.Message{Code: plan.CodeTransition, Address: a, Summary: string(a) + " is stopped already"})
		return
	}
	if !s.ask.DespiteLock && guard.RefuseLockedStop(s.out, inst) ||
		doubt == "" && survey.RefuseLosingFiles(s.given, s.out, inst) {
		return
	}
	ch := &plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActStop, From: inst.Have.Host, Reason: draft.AskReason(s.ask),
	}
	switch {
	case doubt != "":
		s.out.AddChange(ch)
		from := "Nothing starts it from now on."
		if inst.Have.HasAutostart() {
			from = "It has autostart, so its host starts it at boot, unless you remove its link in /etc/libvirt/qemu/autostart."
		}
		s.out.Warn(plan.Message{Code: plan.CodeNotKnownOff, Address: a,
			Summary: fmt.Sprintf("%s isn't known to be off: %s", a, doubt),
			Detail:  []string{from + " A server or an apply stops it once that is possible."}})
	case inst.Domain.Power == observed.PowerSaved:
		ch.Details = []string{"it is suspended, and keeps its saved memory"}
		s.out.AddChange(ch)
	default:
		ch = s.shutDown()
	}
	s.withdraw(open, ch)
	if set != nil {
		s.out.Stops = append(s.out.Stops, *set)
		who := "somebody"
		if s.bindsTenant() {
			who = "an operator of the whole fleet"
		}
		ch.Details = append(ch.Details, "recorded: it stays off until "+who+" starts it, whatever its block says")
	}
}

// bindsTenant reports whether the stop is to be one that the guest's tenant can't end.
func (s stopper) bindsTenant() bool {
	return s.ask.ByFleet && s.inst.Address().Tenant() != ""
}

// followMigration makes the destination the guest's host, if a migration has already taken its domain there.
func (s stopper) followMigration(hosts *fleet.Hosts) {
	busy := s.given.State.Busy(s.inst.Address())
	if busy == nil || busy.Action != state.Migrate || s.findDomain() == "" {
		return
	}
	source := s.inst.Host
	s.inst.Host = hosts.Get(busy.To)
	if s.findDomain() != "" {
		s.inst.Host = source
	}
}

// findDomain sets the instance's domain, or else returns why the guest can't be acted on.
func (s stopper) findDomain() (doubt string) {
	h, have := s.inst.Host, s.inst.Have
	switch {
	case have.Phase == state.Frozen:
		return "it is frozen"
	case h == nil || !h.Reachable || h.Observed == nil:
		return fmt.Sprintf("its host %s can't be read", s.given.HostName(have.Host))
	case h.Mode() == spec.ModeFenced:
		return fmt.Sprintf("its host %s is marked as fenced, but answers", h.Name())
	}
	at := slices.IndexFunc(h.Observed.Domains, func(d observed.Domain) bool { return d.UUID == have.UUID })
	if at < 0 {
		return "its domain isn't on " + h.Name()
	}
	s.inst.Domain = &h.Observed.Domains[at]
	return ""
}

// decision returns the stop to record, or nil if the block or an earlier stop says it all.
func (s stopper) decision() *state.SetStop {
	have, was := s.inst.Have, s.inst.Have.RecordedStop
	isFleets := was.IsFleets() || s.bindsTenant() || s.ask.DespiteLock
	if s.inst.Want.State == spec.Stopped && !s.bindsTenant() ||
		was != nil && s.ask.Reason == "" && (was.Hard || !s.ask.Hard) && was.Fleet == isFleets {
		return nil
	}
	was = cmp.Or(was, &state.RecordedStop{})
	return &state.SetStop{
		Instance: have.Address, UUID: have.UUID, Reason: cmp.Or(s.ask.Reason, was.Reason), Hard: s.ask.Hard || was.Hard,
		Fleet: isFleets,
	}
}

// shutDown adds the operation, and returns its line. For a guest that is off, the operation only notes that.
func (s stopper) shutDown() *plan.Change {
	j := s.out.Act(s.inst, state.Stop, plan.ActStop, draft.AskReason(s.ask))
	ch, power := j.Change, s.inst.Domain.Power
	j.Op.Block, ch.Interrupts = "", power.Active()
	switch {
	case !power.Active():
		ch.Details = []string{"it is off already"}
	case s.ask.Hard:
		j.Op.Kind, ch.Kind, ch.Details = state.Hard, state.Hard, []string{"hard: its power is cut"}
	}
	if busy := s.given.State.Busy(s.inst.Address()); busy != nil {
		if busy.Action == state.Migrate { // The record corrects this if the guest doesn't get there.
			j.Op.From = busy.To
		}
		if busy.Action != state.Stop {
			s.out.Warn(plan.Message{Code: plan.CodeTransition, Address: s.inst.Address(),
				Summary: fmt.Sprintf("%s is stopped once its %s has ended", s.inst.Address(), busy.Intent()),
				Detail:  []string{"To end that sooner: " + advise.Command("cancel %s", busy.ID) + "."}})
		}
	}
	return ch
}

// withdraw takes back the pending operations that would bring the guest up or need it running, and an earlier stop,
// which may be waiting for its turn.
func (s stopper) withdraw(open []*state.Operation, ch *plan.Change) {
	powers := []state.Action{
		state.StartUp, state.Reboot, state.Resume, state.Pause, state.Suspend, state.Rescue, state.Unrescue, state.Stop,
	}
	for _, op := range open {
		needsGuest := op.Kind == state.Live || op.Kind == state.Hot
		if op.Phase == state.Pending && (needsGuest || slices.Contains(powers, op.Action)) {
			s.out.Cancel = append(s.out.Cancel, op.ID)
			ch.Details = append(ch.Details,
				fmt.Sprintf("withdraws its pending %s, and what waits for that", op.Intent()))
		}
	}
}

// liftStops ends the recorded stops of the guests that the plan starts on request.
func liftStops(given *input.Given, out *draft.Draft) {
	for _, in := range given.State.RecordedStops() {
		for _, j := range out.JobsOf(in.Address) {
			if given.AsksToStart(in) && !j.Approved && (j.Op.Action == state.StartUp || j.Op.Action == state.Resume) {
				out.Stops = append(out.Stops, in.LiftStop())
				j.Change.Details = append(j.Change.Details, describeLift(in))
			}
		}
	}
}

func describeLift(in *state.Instance) string {
	return "ends its recorded stop: it was " + in.RecordedStop.String()
}
