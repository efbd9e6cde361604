package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// undoEdits plans to undo what was edited by hand in a guest's definition, and says how to keep it instead. The
// reason of the operation tells it to drop the edits, which every other one keeps as far as it can.
func (u *Updater) undoEdits(inst *fleet.Instance) {
	if inst.Domain == nil || len(inst.Domain.Edits) == 0 {
		return
	}
	a, edits := inst.Address(), fleet.HandEdits(inst.Domain, inst.Have, inst.Want)
	if len(edits) == 0 && u.given.Chooses(a) {
		u.warnUndonePending(inst)
	}
	if len(edits) > 0 && u.isLeftByWatcher(a) {
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeHandEdit, Address: a, Source: inst.Source(),
			Summary: fmt.Sprintf("%s was edited by hand on %s: %s", a, inst.Host.Name(), fleet.NameEdits(edits)),
			Detail:  append(adviseKeeping(inst, edits), "A watcher doesn't undo that, but `novaplan apply` does.")})
	}
	if len(edits) == 0 || u.given.LeavesAt(a, plan.ReasonFoundChanged) || u.isLeftToOperator(inst) {
		return
	}
	reason := state.Reason{Code: plan.ReasonFoundChanged, Message: "its definition was edited by hand"}
	j := u.redefinition(inst, reason)
	j.Op.Reason.Code = reason.Code
	if len(j.Change.Details) == 0 {
		j.Change.Details = []string{"no interruption; undone from its next start"}
	}
	for _, e := range edits {
		j.Change.Attributes = append(j.Change.Attributes, plan.AttributeChange{
			Name: fleet.NameEdit(e), Old: cmp.Or(e.Found, "(absent)"), New: cmp.Or(e.Wanted, "(absent)"),
		})
	}
	u.draft.Warn(plan.Message{Code: plan.CodeHandEdit, Address: a, Source: inst.Source(),
		Summary: fmt.Sprintf("%s was edited by hand on %s, and an apply undoes that", a, inst.Host.Name()),
		Detail:  adviseKeeping(inst, edits)})
}

// isLeftByWatcher reports whether the plan is a watcher's, which leaves the edits of a guest that are to be reported.
func (u *Updater) isLeftByWatcher(a spec.Address) bool {
	return u.given.Options.LeaveHalted && u.given.Leaves(plan.ReasonFoundChanged) && u.given.Chooses(a) &&
		u.given.State.Settings.Drift["redefined"] != state.DriftIgnore
}

// isLeftToOperator reports whether a guest has edits, and the plan is one for API clients, which no person sees.
func (u *Updater) isLeftToOperator(inst *fleet.Instance) bool {
	return len(inst.Domain.Edits) > 0 && !u.given.Options.Unasked && u.given.ObjectOf(inst.Address()) != nil
}

// warnUndonePending warns of the edits that were undone, and that a running guest still has.
func (u *Updater) warnUndonePending(inst *fleet.Instance) {
	undone := slices.DeleteFunc(slices.Clone(inst.Domain.Edits), func(e observed.HandEdit) bool { return !e.Undone })
	if len(undone) > 0 {
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeNextStart, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s runs with what was edited by hand until its next start: %s", inst.Address(),
				fleet.NameEdits(undone)),
			Detail: []string{guard.Advise(inst, plan.Ask{Action: plan.AskReboot},
				advise.Command("reboot %s", inst.Address())+" restarts it.")}})
	}
}

// adviseKeeping returns the lines that say how the spec can take over some edits.
func adviseKeeping(inst *fleet.Instance, edits []observed.HandEdit) []string {
	var blocks, others []string
	for i, e := range edits {
		switch {
		case e.Patch == spec.XMLEdit{}, inst.Address().Tenant() != "", isOutOfReach(e.Patch, inst.Want):
			others = append(others, adviseAttribute(e))
		case i == 0 || e.Patch != edits[i-1].Patch || e.Path == edits[i-1].Path+"[2]": // A device's edits may share it.
			blocks = append(blocks, formatPatch(e.Patch)...)
		}
	}
	if len(blocks) > 0 {
		blocks = slices.Insert(blocks, 0, "To keep it, add this at the end of its block:")
	}
	return append(blocks, slices.Compact(others)...)
}

// isOutOfReach reports whether a patch selects the limits of a flavor or a TPM that no earlier patch has added.
func isOutOfReach(e spec.XMLEdit, want *spec.Instance) bool {
	return slices.ContainsFunc([]string{"cputune", "tpm"}, func(name string) bool {
		adds := func(earlier spec.XMLEdit) bool { return strings.Contains(earlier.XML, "<"+name) }
		return strings.Contains(e.Add+e.Replace+e.Remove+e.Set, "/"+name) && !slices.ContainsFunc(want.XMLPatch, adds)
	})
}

// attributesFor lists how a block says what no patch may, by a part of an edit's path.
var attributesFor = [][2]string{
	{"/graphics", "write an xml_patch with the password, which plans then show"},
	{"tune", "give it a flavor with these limits"}, {"/cpuset", "use cpu_shared_set, or an xml_patch with vcpupin"},
	{"emory", "give it a flavor with that ram and max_ram"}, {"/numa", "give it a flavor with that ram"},
	{"/vcpu", "give it a flavor with these vcpus and max_vcpus"},
	{"/filterref", "change its security_groups or port_security"}, {"/interface", "change its nic blocks"},
	{"/disk", "change its cdrom blocks or volumes"}, {"/tpm", "change hw_tpm_version or hw_tpm_model"},
}

func adviseAttribute(e observed.HandEdit) string {
	for _, row := range attributesFor {
		if strings.Contains(e.Path, row[0]) {
			return fmt.Sprintf("To keep %s, %s.", fleet.NameEdit(e), row[1])
		}
	}
	return fmt.Sprintf("No block can keep %s. With %s, applies leave all edits alone.", fleet.NameEdit(e),
		advise.Command("operator settings set -drift redefined=ignore"))
}

// formatPatch returns the lines of an xml_patch block.
func formatPatch(e spec.XMLEdit) []string {
	path := e.Add + e.Replace + e.Remove + e.Set
	action := map[string]string{e.Add: "add", e.Replace: "replace", e.Remove: "remove", e.Set: "set"}[path]
	name, content := "xml", e.XML
	if e.Set != "" {
		name, content = "value", e.Value
	}
	if content == "" {
		return []string{fmt.Sprintf("  xml_patch { %s = %s }", action, hcltext.Quote(path))}
	}
	width := max(len(action), len(name))
	return []string{
		"  xml_patch {", fmt.Sprintf("    %-*s = %s", width, action, hcltext.Quote(path)),
		fmt.Sprintf("    %-*s = %s", width, name, hcltext.Quote(content)), "  }",
	}
}

// AnnounceEdits says on the line of each job what becomes of its guest's edits, unless the plan undoes them anyway.
func AnnounceEdits(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	st, want := given.State, given.Index.Instances
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped || j.Change == nil || j.Op.Action == state.Create {
			continue
		}
		have, ok := st.Instances.Get(string(j.Op.Instance))
		if !ok || have.Found != nil || hosts.Get(have.Host) == nil || !hosts.Get(have.Host).Reachable {
			continue
		}
		domains := hosts.Get(have.Host).Observed.Domains
		for i := range domains {
			if d := &domains[i]; d.UUID == have.UUID && !slices.ContainsFunc(out.JobsOf(have.Address), isUndo) {
				announce(st, j, d, have, fleet.HandEdits(d, have, want[have.Address]))
			}
		}
	}
}

func isUndo(j *draft.Job) bool { return plan.UndoesEdits(&j.Op) && !j.Dropped }

func announce(st state.State, j *draft.Job, d *observed.Domain, have *state.Instance, edits []observed.HandEdit) {
	var kept, dropped []observed.HandEdit
	for _, e := range edits {
		if drops(st, j, e) {
			dropped = append(dropped, e)
		} else {
			kept = append(kept, e)
		}
	}
	add := func(detail string) {
		if !slices.Contains(j.Change.Details, detail) { // Jobs may share a line.
			j.Change.Details = append(slices.Clip(j.Change.Details), detail)
		}
	}
	isBoot := j.Op.Action == state.StartUp && !j.Recording || j.Op.Action == state.Reboot
	if len(dropped) > 0 {
		j.Change.LosesEdits = true
		add(plan.DetailDropsEdits + fleet.NameEdits(dropped))
	}
	if len(kept) > 0 && (isBoot || j.DefinesAnew() || j.Op.Action == state.Migrate) {
		add("keeps what was edited by hand: " + fleet.NameEdits(kept))
	}
	if d.EditsGuessed && (isBoot || j.DefinesAnew()) {
		add("defined anew, so it loses any other edit by hand: not all can be seen in a guest of an earlier version")
	}
	// A definition from before baselines has no edits for these differences.
	isListed := slices.ContainsFunc(d.Edits, func(e observed.HandEdit) bool {
		return !e.Live && (e.Patch == spec.XMLEdit{} || strings.Contains(e.Path, "/interface["))
	})
	if diffs := fleet.DefinitionDrift(d, have); !isListed && len(diffs) > 0 && (isBoot || j.DefinesAnew()) &&
		j.Op.Reason.Code != plan.ReasonMoved {
		add("defined as recorded again: " + strings.Join(diffs, ", "))
	}
	if d.Autostart && !st.AsksAutostart(have.Address) && j.Op.Action != state.Redefine &&
		(j.DefinesAnew() || j.Op.Action == state.Migrate) {
		add("libvirt's autostart is off from then on")
	}
}

// drops reports whether a job loses an edit.
func drops(st state.State, j *draft.Job, e observed.HandEdit) bool {
	switch op := &j.Op; {
	case op.Action == state.Migrate && op.Kind == state.Live:
		return isReplacedAtDestination(st, op, e)
	case op.Action == state.Terminate, op.Action == state.Suspend, op.Variant().Guest == state.GuestPaused:
		return false
	case e.Live:
		return j.Change.Interrupts || op.Action == state.Shelve || isResetLive(st, op, e)
	case op.Action == state.Shelve, op.Action == state.Migrate && e.Tied:
		return true
	}
	return j.DefinesAnew() && e.Patch == spec.XMLEdit{}
}

// isResetLive reports whether a redefinition sets what an edit has set in the running guest: its media, and the limits
// that change.
func isResetLive(st state.State, op *state.Operation, e observed.HandEdit) bool {
	have, ok := st.Instances.Get(string(op.Instance))
	if !ok || op.Action != state.Redefine || op.Setup == nil {
		return false
	}
	was, has := have.Setup.OrNone(), func(part string) bool { return strings.Contains(e.Path, part) }
	getsNewLimits := was.IO != op.Setup.IO
	for _, d := range have.Disks {
		if d.IsVolume() && !d.Volume.Boot && has("'"+d.Volume.Serial+"'") {
			before, _ := was.LimitsOf(d.Volume.Address)
			after, _ := op.Setup.LimitsOf(d.Volume.Address)
			getsNewLimits = before != after
		}
	}
	return has("/disk[") && has("/source") || has("/iotune") && getsNewLimits ||
		(has("/bandwidth") || has("/cputune")) && was.Tuning != op.Setup.Tuning
}

// isReplacedAtDestination reports whether a live migration sets what an edit has set: where a NIC is plugged in, and
// the host's CPUs and cells in a fleet that assigns those.
func isReplacedAtDestination(st state.State, op *state.Operation, e observed.HandEdit) bool {
	assigns := func(a spec.Address) bool {
		h, ok := st.Hosts.Get(string(a))
		return ok && h.Inventory.Topology != nil
	}
	text := e.Path + e.Found
	return strings.Contains(e.Path, "/interface[") && strings.Contains(e.Path, "/source") ||
		(strings.Contains(text, "cpuset") || strings.Contains(text, "nodeset")) && (assigns(op.From) || assigns(op.To))
}
