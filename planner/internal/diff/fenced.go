package diff

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/oneoff"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sortFenced sorts an instance whose host is declared to be off. Usually the host cannot be observed, and the
// operator's recorded declaration is enough. If the host answers anyway, the observation wins.
func (c *comparison) sortFenced(inst *fleet.Instance) {
	if ask := c.given.AskFor(inst.Address()); ask != nil && ask.Action == plan.AskRestore {
		c.sortRestored(inst, ask)
		return
	} else if ask != nil {
		c.draft.Fail(plan.Message{
			Code: plan.CodeFenced, Address: inst.Address(), Source: inst.Host.Spec.ModeAt, Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: its host %s is marked as fenced",
				inst.Address(), ask.Action, inst.Host.Name()),
		})
		return
	}
	if inst.Have.Phase != state.Active || len(c.given.Options.Asks) > 0 || c.holds.Has(inst.Address()) ||
		c.holds.Has(inst.Have.Host) ||
		len(c.draft.JobsOf(inst.Address())) > 0 {
		return
	}
	certain := c.locator.Find(inst)
	switch {
	case !certain:
	case inst.Domain != nil && (inst.Domain.Power.Active() || inst.Domain.Held):
		c.result.alive[inst.Host.Ordinal] = append(c.result.alive[inst.Host.Ordinal], inst)
	case c.isTiedToHost(inst):
	case inst.Have.HasLocalData() && inst.Want.OnHostLoss != spec.LossRebuild:
		c.result.stranded[inst.Host.Ordinal] = append(c.result.stranded[inst.Host.Ordinal], inst)
	case !c.mayRunUnobserved(inst):
		c.result.Lost = append(c.result.Lost, inst)
	}
}

// sortRestored puts an instance of a fenced host into Lost if it can be restored on another, and adds an error if not.
func (c *comparison) sortRestored(inst *fleet.Instance, ask *plan.Ask) {
	if inst.Have.Phase != state.Active || c.holds.Has(inst.Address()) || c.holds.Has(inst.Have.Host) ||
		len(c.draft.JobsOf(inst.Address())) > 0 {
		oneoff.ReportUndecidable(c.given, c.holds, c.draft, inst)
		return
	}
	refuse := func(code, why, advice string) {
		c.draft.Fail(plan.Message{Code: code, Address: inst.Address(), Source: inst.Source(), Blocks: true,
			Summary: fmt.Sprintf("%s can't be restored on another host: %s", inst.Address(), why),
			Detail:  []string{advice}})
	}
	switch {
	case !c.locator.Find(inst):
		refuse(plan.CodeTransition, "it isn't certain where it is", "`novaplan plan` says more.")
	case inst.Domain != nil && (inst.Domain.Power.Active() || inst.Domain.Held):
		refuse(plan.CodeFencedRuns, inst.Host.Name()+" is marked as fenced, but answers, and it runs there",
			"Switch that host off, or apply mode = \"active\" to keep it there. Then run `novaplan restore` again.")
	case c.isTiedToHost(inst):
		refuse(plan.CodeAdopted, "it needs more of "+inst.Host.Name()+" than its disks",
			"A new instance can have its data: novaplan restore instance.NAME -backup ID")
	case c.mayRunUnobserved(inst):
		refuse(plan.CodeMissing, "it may run on one that doesn't answer", "See the warning about that host.")
	case oneoff.RestoreLost(c.given, c.draft, inst, ask):
		c.result.Lost = append(c.result.Lost, inst)
	}
}

// isTiedToHost warns and returns true if an adopted guest has more on its host than disks. Elsewhere its block device
// would be another one, and its TPM blank.
func (c *comparison) isTiedToHost(inst *fleet.Instance) bool {
	o := cmp.Or(inst.Have.Lacks(state.CanMove), inst.Have.Lacks(state.CanMoveCold))
	if o != nil {
		c.draft.Warn(plan.Message{Code: plan.CodeFenced, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is not evacuated from %s: %s", inst.Address(), inst.Host.Name(), o.Why),
			Detail:  []string{`It waits for its host. Set mode = "active" when that is back.`}})
	}
	return o != nil
}

// mayRunUnobserved warns and returns true if a lost instance may be running on another silent host, because an
// abandoned migration may have brought it there or the record is outdated.
func (c *comparison) mayRunUnobserved(inst *fleet.Instance) bool {
	var doubtful []string
	for _, a := range fleet.AbandonedDestinations(c.given.State, inst.Have) {
		if h := c.hosts.Get(a); (h == nil || !h.Reachable) && !fleet.IsWrittenOff(c.given.State, a) {
			doubtful = append(doubtful, c.given.HostName(a))
		}
	}
	if c.hosts.Outdated {
		doubtful = append(doubtful, c.hosts.Unread...)
	}
	if len(doubtful) == 0 {
		return false
	}
	advice := "It is evacuated once these hosts answer, or are marked as fenced too."
	if c.hosts.HasAnySpoken(doubtful) {
		advice = "It is evacuated once these hosts can be read."
	}
	c.draft.Warn(plan.Message{Code: plan.CodeMissing, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is not evacuated from %s: it may be on %s",
			inst.Address(), inst.Host.Name(), phrase.List(doubtful, 4)),
		Detail: []string{advice}})
	return true
}

// ReportFenced reports the instances that are not evacuated from fenced hosts.
func ReportFenced(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, found *Result) {
	if len(given.Options.Asks) > 0 {
		return
	}
	for _, h := range hosts.All {
		reportFencedHost(out, h, found.alive[h.Ordinal], found.stranded[h.Ordinal])
	}
}

func reportFencedHost(out *draft.Draft, h *fleet.Host, alive, stranded []*fleet.Instance) {
	if len(alive) > 0 {
		out.Fail(plan.Message{Code: plan.CodeFencedRuns, Address: h.Address(), Source: h.Spec.ModeAt,
			Summary: fmt.Sprintf("%s is marked as fenced, but answers, and %s there",
				h.Name(), phrase.Count(len(alive), "instance runs", "instances run")),
			Detail: []string{listInstances(alive),
				"They are left alone: started elsewhere, they would run twice. Switch the host off, " +
					"or write mode = \"drain\" to move them."}})
	}
	if len(stranded) > 0 {
		out.Warn(plan.Message{Code: plan.CodeFenced, Address: h.Address(), Source: h.Spec.ModeAt,
			Summary: fmt.Sprintf("%s is fenced, and %s for it: %s",
				h.Name(), phrase.Count(len(stranded), "instance waits", "instances wait"), listInstances(stranded)),
			Detail: []string{
				"Instances with local disks or a pending termination are not evacuated. Set mode = \"active\" when " +
					"the host is back.",
				"`novaplan restore ADDRESS` brings one that has a backup back on another host.",
				"With on_host_loss = \"rebuild\" instances are made anew elsewhere, without their data.",
			}})
	}
}

func listInstances(instances []*fleet.Instance) string {
	names := make([]string, len(instances))
	for i, inst := range instances {
		names[i] = string(inst.Address())
	}
	return phrase.List(names, 8)
}
