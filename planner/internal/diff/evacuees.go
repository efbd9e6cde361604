package diff

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// FindEvacuees is Compare for an evacuation. It looks only at the lost instances that the options name.
func FindEvacuees(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, locator *survey.Locator, out *draft.Draft,
) *Result {
	c := &comparison{given: given, holds: holds, hosts: hosts, locator: locator, draft: out,
		result: &Result{stranded: map[int][]*fleet.Instance{}, alive: map[int][]*fleet.Instance{}}}
	to, ok := c.checkEvacuation()
	for _, h := range hosts.All {
		if !ok || h.Mode() != spec.ModeFenced {
			continue
		}
		for _, inst := range GuestsOf(given, h) {
			if given.Evacuates(inst.Address()) {
				inst.EvacuateTo = to
				c.sortEvacuee(inst)
			}
		}
	}
	c.findRivals()
	return c.result
}

// GuestsOf returns the instances that are recorded on a host, in order of address.
func GuestsOf(given *input.Given, h *fleet.Host) (all []*fleet.Instance) {
	for _, in := range given.InstancesOn(h.Address()) {
		all = append(all, &fleet.Instance{Have: in, Want: given.Index.Instances[in.Address], Host: h})
	}
	return all
}

// checkEvacuation reports the mistakes in the options, and returns the destination. A wrong name among several doesn't
// stop the others, because a host may have returned a moment ago.
func (c *comparison) checkEvacuation() (to spec.Address, ok bool) {
	o := c.given.Options
	if !c.given.IsForAllStacks() || o.IsMaintenance() || len(o.Asks) > 0 || len(o.Evacuate.Of) == 0 {
		c.draft.Fail(plan.Message{Code: plan.CodeUnsupported, Blocks: true,
			Summary: "an evacuation names hosts or instances, and goes with no spec, stack or other command"})
		return "", false
	}
	for _, a := range o.Evacuate.Of {
		h := c.hosts.Lookup(a)
		if in, recorded := c.given.State.Instances.Get(string(a)); recorded {
			h = c.hosts.Get(in.Host)
		}
		if h == nil {
			c.draft.Fail(plan.Message{Code: plan.CodeNoHost, Address: a,
				Summary: fmt.Sprintf("%.100q is neither a host nor an instance on one", a)})
		} else if h.Mode() != spec.ModeFenced {
			c.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: a,
				Summary: fmt.Sprintf("%s can't be evacuated: %s is not fenced", a, h.Name()),
				Detail:  []string{fmt.Sprintf("If it is lost, run %s first.", advise.Command("fence %s", h.Name()))}})
		}
	}
	if h := c.hosts.Lookup(o.Evacuate.To); h != nil {
		return h.Address(), true
	}
	if o.Evacuate.To != "" {
		c.draft.Fail(plan.Message{Code: plan.CodeNoHost, Blocks: true,
			Summary: fmt.Sprintf("there is no host %.100q", o.Evacuate.To)})
	}
	return "", o.Evacuate.To == ""
}

func (c *comparison) sortEvacuee(inst *fleet.Instance) {
	if op := c.given.State.Busy(inst.Address()); op != nil && op.Action == state.Migrate &&
		inst.Have.Phase == state.Frozen && c.given.Options.IsWhatIf() { // Fencing its host ends the doubt.
		inst.Have = new(*inst.Have)
		inst.Have.Phase = state.Active
	}
	switch {
	case inst.Want == nil:
		c.warnStays(inst, "no applied spec has it")
	case inst.EvacuateTo != "" && cmp.Or(inst.Want.Host, inst.EvacuateTo) != inst.EvacuateTo:
		c.warnStays(inst, "it is pinned to "+c.given.HostName(inst.Want.Host))
	default:
		c.sortFenced(inst)
	}
}

// warnUnsettled says why an evacuation decides nothing about an instance, unless that is on its way already.
func (c *comparison) warnUnsettled(inst *fleet.Instance) {
	switch jobs := c.draft.JobsOf(inst.Address()); {
	case !c.given.IsEvacuation(), slices.ContainsFunc(jobs, func(j *draft.Job) bool { return j.Op.Kind.FromDead() }):
	case len(jobs) > 0:
		c.warnStays(inst, fmt.Sprintf("its %s has to end first", jobs[0].Noun()))
	case inst.Have.Phase != state.Active:
		c.warnStays(inst, "it is "+string(inst.Have.Phase))
	default:
		c.warnStays(inst, "it is left alone for now")
	}
}

// fencingGrace is how long room is kept for the guests of a host that is suspect or being fenced. Hosts that die
// together are fenced one after the other, but some can't be fenced at all.
const fencingGrace = 5 * time.Minute

// findRivals lists the guests that will compete with Lost for room in later plans.
func (c *comparison) findRivals() {
	if len(c.result.Lost) == 0 {
		return
	}
	lost := map[spec.Address]bool{}
	for _, inst := range c.result.Lost {
		lost[inst.Address()] = true
	}
	leaves := func(j *draft.Job) bool { return j.Op.Action == state.Migrate || j.Vacates() }
	for _, h := range c.hosts.All {
		isNext := (h.Stage == state.HostFencing || h.Stage == state.HostSuspect && c.given.Spec.Fencing.Enabled) &&
			c.given.Now.Sub(h.Recorded.Fencing.Since) < fencingGrace
		if h.Reachable || h.Mode() != spec.ModeFenced && !isNext {
			continue
		}
		for _, inst := range GuestsOf(c.given, h.AsFenced()) {
			if a := inst.Address(); !lost[a] && !slices.ContainsFunc(c.draft.JobsOf(a), leaves) &&
				WouldWait(c.given, c.hosts, inst).Code == "" {
				c.result.Rivals = append(c.result.Rivals, inst)
			}
		}
	}
}

// WouldWait says why an evacuation would leave a guest of a fenced host behind whatever room there is, or returns the
// zero Reason. If the guest would come back from a backup, it sets Restore.
func WouldWait(given *input.Given, hosts *fleet.Hosts, inst *fleet.Instance) state.Reason {
	switch {
	case inst.Want == nil:
		return state.Reason{Code: plan.WaitsUnsettled, Message: "no applied spec has it"}
	case inst.Have.Phase != state.Active:
		return state.Reason{Code: plan.WaitsUnsettled, Message: "it is " + string(inst.Have.Phase)}
	case inst.Want.Host == inst.Have.Host:
		return state.Reason{Code: plan.WaitsTied, Message: "it is pinned to its host"}
	}
	if doubtful := doubtfulHosts(given, hosts, inst); len(doubtful) > 0 {
		return state.Reason{Code: plan.WaitsUnsettled, Message: "it may be on " + phrase.List(doubtful, 4)}
	}
	waits := judgeLoss(given, inst)
	switch { // In a rehearsal the host still answers, so judgeLoss doesn't mind autostart.
	case !given.State.MayAutostartTwice(inst.Have):
	case waits.Code == "":
		return state.Reason{Code: plan.WaitsAutostart, Message: hasAutostart}
	case waits.Code == plan.WaitsLocal:
		waits.Message += "; its autostart keeps it from coming back too"
	}
	for _, d := range inst.Have.AttachedVolumes() {
		if waits.Code == "" && inst.Restore == nil && inst.Have.Travels(d) && inst.Want.Attaches(d.Volume.Address) {
			return state.Reason{Code: plan.WaitsLocal, Message: string(d.Volume.Address) + " is local"}
		}
	}
	return waits
}
