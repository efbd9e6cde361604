package diff

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/oneoff"
	"github.com/novaplan/novaplan/planner/internal/restore"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sortFenced sorts an instance whose host is declared or proven to be off. Usually the host cannot be observed, and the
// record is enough. If the host answers anyway, the observation wins.
func (c *comparison) sortFenced(inst *fleet.Instance) {
	if ask := c.given.AskFor(inst.Address()); ask != nil &&
		(ask.Action == plan.AskRestore ||
			ask.Action == plan.AskRevert && ask.Name == "" && inst.Have.KeptSource() != nil) {
		c.sortRestored(inst, ask)
		return
	} else if ask != nil {
		c.draft.Fail(plan.Message{
			Code: plan.CodeFenced, Address: inst.Address(), Source: inst.Host.FencedAt(), Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: its host %s is marked as fenced",
				inst.Address(), ask.Action, inst.Host.Name()),
		})
		return
	}
	if inst.Have.Phase != state.Active || len(c.given.Options.Asks) > 0 || c.holds.Has(inst.Address()) ||
		c.holds.Has(inst.Have.Host) ||
		len(c.draft.JobsOf(inst.Address())) > 0 {
		c.warnUnsettled(inst)
		return
	}
	certain := c.locator.Find(inst)
	switch {
	case !certain:
	case inst.Domain != nil && (inst.Domain.Power.Active() || inst.Domain.Held):
		c.result.alive[inst.Host.Ordinal] = append(c.result.alive[inst.Host.Ordinal], inst)
	case survey.WarnUnusableDisks(c.given, c.hosts, c.draft, inst), c.waitsForHost(inst):
	case !c.mayRunUnobserved(inst):
		c.result.Lost = append(c.result.Lost, inst)
	}
}

// sortRestored puts an instance of a fenced host into Lost if it can be restored on another, and adds an error if not.
// The revert of a migration has the same conditions.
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
			"Switch that host off, and run this command again, or keep it there. "+
				inst.Host.AdviseUnfence())
	case tieOf(inst) != nil:
		c.waitsForHost(inst)
		refuse(plan.CodeAdopted, "it needs more of "+inst.Host.Name()+" than its disks",
			"A new instance can have its data: restore a backup under another address. "+
				advise.Command("backup list %s", inst.Address())+" has their IDs.")
	case mayAutostartTwice(c.given, inst):
		refuse(plan.CodeFenced, hasAutostart, adviseNoAutostart(c.given, inst))
	case writerRisk(c.given, inst) != "":
		refuse(plan.CodeFenced, writerRisk(c.given, inst),
			"To rule that out, "+state.AdvisePowerOff(inst.Host.Name())+".")
	case c.mayRunUnobserved(inst):
		refuse(plan.CodeMissing, "it may run on one that doesn't answer", "See the warning about that host.")
	case ask.Action == plan.AskRevert:
		c.updater.ConfirmOrRevert(inst, ask)
	default:
		inst.NewPools = survey.FindPoolsElsewhere(c.given, c.hosts, inst.Have)
		if inst.NewPools == nil {
			survey.WarnUnusableDisks(c.given, c.hosts, c.draft, inst)
		}
		if restore.LostOnRequest(c.given, c.draft, inst, ask) {
			inst.Restore.Details = append(inst.Restore.Details, survey.DescribeNewPools(inst.Have, inst.NewPools)...)
			c.result.Lost = append(c.result.Lost, inst)
		}
	}
}

// tieOf returns what ties a guest to its host besides its local disks, or nil. A borrowed block device counts, because
// its path may name a different device on another host.
func tieOf(inst *fleet.Instance) *state.Obstacle {
	have := fleet.Untied(inst.Have, inst.Want)
	tie := cmp.Or(have.Lacks(state.CanMove), have.Lacks(state.CanMoveCold))
	if tie == nil && inst.Want != nil && len(inst.Want.Devices) > 0 {
		tie = state.ObstacleOf(inst.Want.Devices[0])
	}
	for _, d := range inst.Have.Disks {
		if tie == nil && d.IsBorrowedDevice() && !d.IsInCeph() {
			tie = &state.Obstacle{Why: "only its host can show that another sees the same " + d.Path}
		}
	}
	return tie
}

// writerRisk says why a lost instance must wait until its host's power is off, or returns "". A host that is only
// assumed to be lost is assumed to be off.
func writerRisk(given *input.Given, inst *fleet.Instance) string {
	st, host := given.State, inst.Have.Host
	if inst.Host.Reachable || given.Options.IsWhatIf() || st.HostMode(host) != spec.ModeFenced || st.IsPoweredOff(host) {
		return ""
	}
	if why := st.WriterRisk(host, inst.Have); why != "" {
		return "that host may only be cut off, and write to its disks again: " + why
	}
	return ""
}

// judgeLoss says why a lost instance waits for its host whatever room there is, with one of the plan.Waits codes. If
// the instance comes back from a backup or its replica, it sets Restore.
func judgeLoss(given *input.Given, inst *fleet.Instance) (waits state.Reason) {
	have, loss := inst.Have, inst.Want.OnHostLoss
	isLocal := func(d state.NamedDisk) bool { return have.Travels(d.Disk) }
	switch tie := tieOf(inst); {
	case tie != nil:
		return state.Reason{Code: plan.WaitsTied, Message: tie.Why}
	case have.IsVolumeBacked() && !slices.ContainsFunc(have.BackedUpDisks(), isLocal): // All its data is shared.
	case loss == spec.LossRestore && have.NeedsCopy():
		if why := restore.LostUnasked(given, inst); why.Code != "" {
			return why
		}
	case loss == spec.LossRebuild && inst.Want.Replica != nil && restore.OfferReplica(given, inst) != "":
		return state.Reason{Code: plan.WaitsReplica,
			Message: `on_host_loss is "rebuild", which would give up the data in its replica`}
	case loss == spec.LossRebuild && have.HasLocalData() && inst.Want.Protection() != "":
		return state.Reason{Code: plan.WaitsProtected,
			Message: fmt.Sprintf(`its block has %s, so on_host_loss = "rebuild" doesn't blank it`, inst.Want.Protection())}
	case slices.ContainsFunc(have.Disks, func(d state.Disk) bool { return d.Volume.Boot && have.Travels(d) }):
		return state.Reason{Code: plan.WaitsLocal, Message: "its boot volume is local"}
	case loss != spec.LossRebuild && have.HasLocalData():
		return state.Reason{Code: plan.WaitsLocal, Message: `its disks are local, and on_host_loss is "wait"`}
	}
	isRebuilt := have.HasLocalData() && !have.IsVolumeBacked()
	if (inst.Restore == nil && !isRebuilt || inst.FailsOver()) && !inst.Want.GivesUpTPM() && !inst.Want.PatchesTPM() &&
		guard.FindSavedFirmware(given, have).LacksTPM {
		return state.Reason{Code: plan.WaitsTied, Message: "the state of its TPM is on that host, and has no copy"}
	}
	if mayAutostartTwice(given, inst) {
		return state.Reason{Code: plan.WaitsAutostart, Message: hasAutostart}
	}
	if why := writerRisk(given, inst); why != "" {
		return state.Reason{Code: plan.WaitsPower, Message: why}
	}
	return waits
}

// waitsForHost reports whether judgeLoss keeps an instance on its host, and sees to it that the plan says so.
func (c *comparison) waitsForHost(inst *fleet.Instance) bool {
	waits, advice := judgeLoss(c.given, inst), "It waits for its host. "+inst.Host.AdviseUnfence()
	switch waits.Code {
	case "":
		return false
	case plan.WaitsLocal:
		c.result.stranded[inst.Host.Ordinal] = append(c.result.stranded[inst.Host.Ordinal], inst)
	case plan.WaitsAutostart:
		c.warnStays(inst, waits.Message, advice, adviseNoAutostart(c.given, inst))
	case plan.WaitsPower:
		c.warnStays(inst, waits.Message, "To rule that out, "+state.AdvisePowerOff(inst.Host.Name())+".")
	case plan.WaitsBackup:
		c.warnStays(inst, waits.Message, advice, guard.AdviseRestoreElsewhere(inst,
			advise.Command("restore %s", inst.Address())+" takes other backups too, or some disks of one."))
	case plan.WaitsProtected:
		c.warnStays(inst, waits.Message, advice, "If its data can go, apply its block without that protection.")
	case plan.WaitsReplica, plan.WaitsTooOld:
		c.warnStays(inst, waits.Message, advice, adviseOnReplica(c.given, inst))
	default:
		if len(inst.Want.Devices) > 0 {
			advice += " To bring it back without its devices, remove them and its host from its block, and apply."
		} else if patched := fleet.Untied(inst.Have, inst.Want).PatchObstacle(); patched != nil {
			advice += " To evacuate it all the same: " + patched.Cure + ", or remove that edit."
		} else if !inst.Have.TPM().IsZero() {
			restore := advise.Command("restore %s", inst.Address()) + " brings back a backup with its TPM."
			advice += " " + guard.AdviseRestoreElsewhere(inst, restore) + " " + guard.AdviseGivingUpTPM
		}
		c.warnStays(inst, waits.Message, advice)
	}
	return true
}

// adviseOnReplica says how a guest with a replica block comes back that doesn't by itself.
func adviseOnReplica(given *input.Given, inst *fleet.Instance) string {
	offer := cmp.Or(restore.OfferReplica(given, inst), guard.AdviseRestoreElsewhere(inst,
		advise.Command("restore %s", inst.Address())+" uses a backup of any age."))
	if inst.Want.OnHostLoss == spec.LossRebuild {
		offer += " Without its replica block, it is rebuilt."
	}
	return offer
}

func (c *comparison) warnStays(inst *fleet.Instance, why string, advice ...string) {
	c.draft.WarnUnreached(plan.Message{Code: plan.CodeFenced, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is not evacuated from %s: %s", inst.Address(), inst.Host.Name(), why), Detail: advice})
}

// mayRunUnobserved warns and returns true if a lost instance may be running on another silent host, because an
// abandoned migration may have brought it there or the record is outdated.
func (c *comparison) mayRunUnobserved(inst *fleet.Instance) bool {
	doubtful := doubtfulHosts(c.given, c.hosts, inst)
	if len(doubtful) == 0 {
		return false
	}
	advice := "It is evacuated once these hosts answer, or are fenced too: " +
		advise.Command("fence %s", doubtful[0]) + "."
	if c.hosts.HasAnySpoken(doubtful) {
		advice = "It is evacuated once these hosts can be read."
	}
	c.draft.WarnUnreached(plan.Message{Code: plan.CodeMissing, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is not evacuated from %s: it may be on %s",
			inst.Address(), inst.Host.Name(), phrase.List(doubtful, 4)),
		Detail: []string{advice}})
	return true
}

func doubtfulHosts(given *input.Given, hosts *fleet.Hosts, inst *fleet.Instance) (doubtful []string) {
	for _, a := range fleet.AbandonedDestinations(given.State, inst.Have) {
		if h := hosts.Get(a); (h == nil || !h.Reachable) && !fleet.IsWrittenOff(given.State, a) {
			doubtful = append(doubtful, given.HostName(a))
		}
	}
	if hosts.Outdated {
		doubtful = append(doubtful, hosts.Unread...)
	}
	return doubtful
}

// ReportFenced reports the instances that are not evacuated from fenced hosts.
func ReportFenced(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, found *Result) {
	if len(given.Options.Asks) > 0 {
		return
	}
	for _, h := range hosts.All {
		reportFencedHost(given, out, h, found.alive[h.Ordinal], found.stranded[h.Ordinal])
	}
}

func reportFencedHost(given *input.Given, out *draft.Draft, h *fleet.Host, alive, stranded []*fleet.Instance) {
	if len(alive) > 0 {
		advice := `Switch the host off, or write mode = "drain" to move them.`
		if h.Stage == state.HostFenced {
			advice = h.AdviseUnfence()
		}
		out.Fail(plan.Message{Code: plan.CodeFencedRuns, Address: h.Address(), Source: h.FencedAt(),
			Summary: fmt.Sprintf("%s is marked as fenced, but answers, and %s there",
				h.Name(), phrase.Count(len(alive), "instance runs", "instances run")),
			Detail: []string{listInstances(alive),
				"They are left alone: started elsewhere, they would run twice. " + advice}})
	}
	if len(stranded) > 0 {
		out.WarnUnreached(plan.Message{Code: plan.CodeFenced, Address: h.Address(), Source: h.FencedAt(),
			Summary: fmt.Sprintf("%s is fenced, and %s for it: %s",
				h.Name(), phrase.Count(len(stranded), "instance waits", "instances wait"), listInstances(stranded)),
			Detail: slices.Concat([]string{
				"Instances with local disks or a pending termination are not evacuated. " + h.AdviseUnfence(),
			}, offerReplicas(given, stranded), []string{
				"One that has a backup comes back on another host. " + guard.AdviseRestoreElsewhere(stranded[0],
					advise.Command("restore %s", stranded[0].Address())+" does that for the first."),
				`With on_host_loss = "restore" that happens unasked.`,
				"With on_host_loss = \"rebuild\" instances are made anew elsewhere, without their data.",
			})})
	}
}

// offerReplicas has a line for each of the first few waiting instances that could start on their replicas.
func offerReplicas(given *input.Given, stranded []*fleet.Instance) (lines []string) {
	const most = 8
	for _, inst := range stranded {
		if inst.Want == nil {
			continue
		}
		if offer := restore.OfferReplica(given, inst); offer != "" {
			lines = append(lines, fmt.Sprintf("%s has a replica. %s", inst.Address(), offer))
		}
	}
	if more := len(lines) - most; more > 0 {
		lines = append(lines[:most], fmt.Sprintf("The same command works for %d more.", more))
	}
	return lines
}

func listInstances(instances []*fleet.Instance) string {
	names := make([]string, len(instances))
	for i, inst := range instances {
		names[i] = string(inst.Address())
	}
	return phrase.List(names, 8)
}
