package oneoff

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Finish plans the commands that tend snapshots and backups or undelete volumes, and refuses commands that match no
// suitable instance.
func Finish(given *input.Given, volumes *volume.Ledger, out *draft.Draft) {
	snapshot.DiscardOnRequest(given, out)
	snapshot.RefuseSharedNames(given, out)
	backup.TendOnRequest(given, out)
	warnUnapplied(given, out)
	liftStops(given, out)
	for _, a := range slices.Sorted(maps.Keys(given.Desired.Unclear)) {
		out.Fail(plan.Message{
			Code: plan.CodeNoInstance, Address: a, Blocks: true,
			Summary: fmt.Sprintf("%s can't be rebuilt now: %s", a, given.Desired.Unclear[a]),
			Detail:  []string{"`novaplan apply` first, or -as-applied to go by the spec that was applied last."},
		})
	}
	if len(given.Desired.Unclear) > 0 {
		return
	}
	for i := range given.Options.Asks {
		switch ask := &given.Options.Asks[i]; {
		case ask.Instance.Kind() == "snapshot" && ask.Download:
		case ask.Action == plan.AskDiscard, ask.Action == plan.AskVerifyBackup, ask.Action == plan.AskDiscardBackup,
			ask.Action == plan.AskScanBackups, ask.Action == plan.AskMoveSnapshot, ask.Action == plan.AskHoldBackup,
			ask.Action == plan.AskReleaseBackup:
		case ask.Action == plan.AskUndelete && ask.Instance.Kind() == "volume":
			volumes.Undelete(ask.Instance)
		case isAboutVolume(ask):
		default:
			refuseUnmatched(given, out, ask)
		}
	}
}

// refuseUnmatched refuses a command whose instance is missing from the record or from the spec.
func refuseUnmatched(given *input.Given, out *draft.Draft, ask *plan.Ask) {
	named := func(a spec.Address) bool { return a == ask.Instance || a.Block() == ask.Instance }
	recorded := false
	for _, in := range given.State.Instances.All() {
		recorded = recorded || named(in.Address)
	}
	for _, s := range given.State.Shelved.All() {
		recorded = recorded || named(s.Instance.Address)
	}
	wanted := slices.ContainsFunc(given.Spec.Instances, func(in spec.Instance) bool { return named(in.Address) })
	if ask.Action == plan.AskUndelete && wanted && given.Index.Instances[ask.Instance] == nil { // It names a block.
		refuseEmptyUndelete(given, out, ask.Instance)
		return
	}
	if recorded && wanted || ask.Action == plan.AskUndelete && explainUndelete(given, out, ask.Instance) {
		return
	}
	m := plan.Message{Code: plan.CodeNoInstance, Address: ask.Instance, Blocks: true,
		Summary: fmt.Sprintf("%s can't %s: there is no such instance", ask.Instance, ask.Action),
		Detail:  []string{"`novaplan status` lists what there is."}}
	switch {
	case recorded: // This happens after a takeover.
		m.Summary = fmt.Sprintf("%s can't %s: the spec that was applied last doesn't have it",
			ask.Instance, ask.Action)
		m.Detail = []string{advise.Command("apply -target %s", ask.Instance) + " with its block first."}
		if given.Desired.Base != nil {
			m.Summary = fmt.Sprintf("%s can't %s: the files don't have it any more", ask.Instance, ask.Action)
			m.Detail = []string{"An apply would terminate it. Put its block back first."}
		}
	case wanted:
		m.Detail = []string{"It is in the spec and was never created: `novaplan plan` says why."}
	}
	out.Fail(m)
}

// refuseEmptyUndelete refuses to undelete a block that has no element in the trash.
func refuseEmptyUndelete(given *input.Given, out *draft.Draft, block spec.Address) {
	blocked := slices.ContainsFunc(out.Errors, func(m plan.Message) bool { return m.Address.Block() == block })
	if !blocked && !slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool {
		return j.Op.Kind == state.Undelete && j.Op.Instance.Block() == block
	}) {
		guard.ReportNotInTrash(given, out, block)
	}
}

// explainUndelete reports whether an undelete is accounted for. Either the instance is in the spec, where package
// create handles it, or it is in the trash and gets an error here.
func explainUndelete(given *input.Given, out *draft.Draft, a spec.Address) bool {
	for i := range given.Spec.Instances {
		if in := given.Spec.Instances[i].Address; in == a || in.Block() == a {
			return true
		}
	}
	last := given.LastLife(a)
	switch {
	case last == nil:
		return false
	case last.Was == nil:
		guard.ReportNotInTrash(given, out, a)
	default:
		reportMissingBlock(given, out, last)
	}
	return true
}

// reportMissingBlock shows the block that an instance needs before it can be undeleted. Without it, the next apply
// would terminate the instance again.
func reportMissingBlock(given *input.Given, out *draft.Draft, trash *state.Trash) {
	a, was := trash.Instance, trash.Was
	m := plan.Message{Code: plan.CodeNotInSpec, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s is not in the spec: the next apply would terminate it again", a),
		Detail: []string{
			fmt.Sprintf("Its disks are kept until %s. Put its block back, then undelete it:",
				phrase.Time(trash.Expires)),
		}}
	if a.Block() != a {
		m.Detail[0] = fmt.Sprintf(
			"Its disks are kept until %s. Let %s have it again (count or for_each), then undelete it.",
			phrase.Time(trash.Expires), a.Block())
		m.Detail = append(m.Detail, guard.RelistAdvice(a)...)
		out.Fail(m)
		return
	}
	m.Detail = append(m.Detail, fmt.Sprintf("  instance %q {", a.Label()))
	size := []string{"flavor = " + string(was.Flavor)}
	if was.Flavor.IsDerived() {
		size = draft.SizeArguments(was.Nominal())
	}
	for _, argument := range size {
		m.Detail = append(m.Detail, "    "+argument)
	}
	if was.Found != nil {
		m.Detail = append(m.Detail, fmt.Sprintf("    adopt { uuid = %q }", was.UUID))
	} else if was.Image != "" {
		m.Detail = append(m.Detail, "    image  = "+string(was.Image))
	}
	if p := given.PoolAddress(trash.Pool); p != "" {
		m.Detail = append(m.Detail, "    pool   = "+string(p))
	}
	for _, n := range was.NICs {
		m.Detail = append(m.Detail, fmt.Sprintf("    nic { network = %s }", n.Network))
	}
	attach, volumes := volume.DraftAttachments(given, trash)
	m.Detail = slices.Concat(m.Detail, attach, []string{"  }"}, volumes)
	out.Fail(m)
}
