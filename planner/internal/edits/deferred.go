package edits

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// Nothing is decided about a guest with an open operation, but an approval puts its new block in force all the same.
// This file tells from the edits what will happen to it afterwards. In doubt it expects the graver change.

// deferredPhrases completes "instance.web ..." for the action of each deferred change.
var deferredPhrases = map[plan.ChangeAction]string{
	plan.ActTerminate: "will be terminated", plan.ActForget: "will be forgotten", plan.ActRebuild: "will be rebuilt",
	plan.ActStop: "may be interrupted", plan.ActDetach: "will lose a volume", plan.ActUpdate: "will be changed",
	plan.ActDeleteVolume: "will be deleted",
}

// warnOfDeferred adds a warning for each change that the edits ask of a busy guest or volume.
func (r *review) warnOfDeferred(blocks []specdiff.Block) {
	busy := r.findBusy()
	if len(busy) == 0 {
		return
	}
	edited := map[spec.Address]specdiff.Block{}
	for _, b := range blocks {
		edited[b.Address] = b
		v, isVolume := r.given.State.Volumes.Get(string(b.Address))
		if isVolume && b.New == nil && (busy[v.Address] != nil || busy[v.Instance] != nil) {
			r.warnDeferred(b.Address, plan.ActDeleteVolume)
		}
	}
	for _, a := range slices.Sorted(maps.Keys(busy)) {
		if a.Kind() == "instance" {
			r.warnDeferred(a, r.predict(a, busy[a], edited))
		}
	}
}

// findBusy returns the last open operation of each subject. One with a Build takes precedence.
func (r *review) findBusy() map[spec.Address]*state.Operation {
	busy := map[spec.Address]*state.Operation{}
	for i := range r.plan.Changes {
		ch := &r.plan.Changes[i]
		if ch.Action != plan.ActContinue || len(ch.Operations) == 0 {
			continue
		}
		op, ok := r.given.State.Operations.Get(ch.Operations[0])
		if !ok || op.Action == state.CheckReady { // Other changes of its guest are planned as usual.
			continue
		}
		for _, a := range []spec.Address{ch.Address, op.Instance} {
			if a != "" && (busy[a] == nil || busy[a].Build == nil || op.Build != nil) {
				busy[a] = op
			}
		}
	}
	return busy
}

// warnDeferred warns of a change, unless action is "" or the plan has a line for it.
func (r *review) warnDeferred(a spec.Address, action plan.ChangeAction) {
	if action == "" || slices.ContainsFunc(r.linesOf(a), func(ch *plan.Change) bool { return ch.Action == action }) {
		return
	}
	r.plan.Warnings = append(r.plan.Warnings, plan.Message{
		Code: plan.DeferredCode(action), Address: a,
		Summary: fmt.Sprintf("%s %s after the operation that is under way", a, deferredPhrases[action]),
		Detail:  []string{"This plan records the edit, and a later one carries it out."},
	})
}

// predict returns the gravest action that the edits ask of a busy instance, or "".
func (r *review) predict(
	a spec.Address, op *state.Operation, edited map[spec.Address]specdiff.Block,
) plan.ChangeAction {
	b, isEdited := edited[a]
	want := r.given.Index.Instances[a]
	have, isRecorded := r.given.State.Instances.Get(string(a))
	if op.Build != nil && (op.Action == state.RebuildOrRestore || !isRecorded) {
		have = op.Build
	}
	switch keep := r.given.RemovedBlock(a); {
	case have == nil, isEdited && b.Old == nil, want == nil && !isEdited:
		return ""
	case want == nil && keep != nil && !keep.Destroy:
		return plan.ActForget
	case want == nil:
		return plan.ActTerminate
	}
	inst, size := &fleet.Instance{Have: have, Want: want}, have.Nominal()
	if op.Action == state.Resize {
		size = op.Size.Minus(op.Spare)
	}
	_, hasNewImage := edited[want.Image]
	_, hasNewFlavor := edited[want.Flavor]
	switch {
	case isEdited && op.Action != state.RebuildOrRestore && r.given.RebuildsForUserData(want),
		isEdited && have == op.Build && want.UserDataRebuildOnChange &&
			!r.given.HasUserData(want, state.FingerprintOf(have.UserData)),
		(isEdited || hasNewImage) && have.Found == nil && !have.IsVolumeBacked() && len(images.Diff(r.given, inst)) > 0:
		return plan.ActRebuild
	case (isEdited || hasNewFlavor) && !want.Ignores("flavor") && r.given.Index.Flavors[want.Flavor] != nil &&
		fleet.FlavorSize(r.given, inst) != size:
		return plan.ActStop
	case isEdited:
		return r.predictFromEdits(b, have, want)
	}
	return ""
}

// predictFromEdits is predict for the attributes other than image, size and user data.
func (r *review) predictFromEdits(
	b specdiff.Block, have *state.Instance, want *spec.Instance,
) (action plan.ChangeAction) {
	for _, e := range b.Edits() {
		if r.isIgnored(b, e.Name) {
			continue
		}
		switch root, _, _ := strings.Cut(e.Name, "."); root {
		case "state":
			if want.State != spec.Running && want.State != "" || have.Rescued() {
				return plan.ActStop
			}
		case "nic", "pool":
			return plan.ActStop
		case "attach":
			for _, d := range have.AttachedVolumes() {
				if v := d.Volume.Address; !want.Attaches(v) ||
					want.AttachesReadOnly(v) != b.Old.(*spec.Instance).AttachesReadOnly(v) {
					return plan.ActDetach
				}
			}
			action = plan.ActUpdate
		case "host", "zone", "group", "security_groups":
			action = plan.ActUpdate
		default:
			if slices.Contains(attribute.Names(attribute.Planned|attribute.Hardware), root) {
				action = plan.ActUpdate
			}
		}
	}
	return action
}
