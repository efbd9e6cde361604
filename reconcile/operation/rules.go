package operation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Rules is what the runner has to know of a sequence besides its steps. The runner itself names no action.
type Rules struct {
	// Binding is the step after which it is too late to abort. A sequence needs none if it has a final step, or if all
	// that it does can be undone.
	Binding Binding
	// Result returns the instance to record when the operation is complete. If it is nil or returns nil, the record
	// derives the instance. The generation of a redefined instance was raised when the operation started.
	Result func(*Runner) *state.Instance
	// CommitsBuild makes each committed step carry the working copy of the instance, which names its new disks.
	CommitsBuild bool
	// CommitsUndo commits that an undo has begun, so that a later run doesn't go forward again. A late deletion would
	// hit new disks with the same names, a resize's definition may be gone, and old NICs may be back.
	CommitsUndo bool
	// Moves is set if the guest goes to another host. Once it has arrived, an undo finishes the move; see rollForward.
	Moves bool
	// ParksIfUnknown waits for a call whose outcome is unknown, instead of undoing the operation.
	ParksIfUnknown bool
	// NeedsNoDisks lets the steps begin while an earlier operation's layers are still unmerged.
	NeedsNoDisks bool
	// SkipsChecks is for a sequence that changes nothing on a host. It leaves out checkBeforeSteps, and lets a round of
	// the guest's replica go on.
	SkipsChecks bool
	// SkipsFirmware leaves out the copy of the UEFI variables and the TPM state that follows the last step.
	SkipsFirmware bool
}

// Binding names a step whose effect no undo reverses. An aborted operation is finished once that effect is there,
// although a failure may still end it.
type Binding struct {
	Step string
	// Passed reports whether the effect is there. If it is nil, the step's own Is does. If that is nil too, it is
	// enough that the step may have begun.
	Passed func(context.Context, *Runner) (bool, error)
}

func binds(step string) Binding { return Binding{Step: step} }

func bindsOnceBegun(step string) Binding {
	return Binding{step, func(context.Context, *Runner) (bool, error) { return true, nil }}
}

// The rules that several sequences share, or that don't fit into their row.
var (
	creation      = Rules{Binding: binds("start"), Result: workingCopy, CommitsBuild: true, CommitsUndo: true}
	exchange      = Rules{Result: workingCopy, CommitsBuild: true, CommitsUndo: true}
	migration     = Rules{Binding: binds("start"), Result: migrated, Moves: true}
	liveMigration = Rules{Result: migrated, Moves: true}
	termination   = Rules{Binding: binds("undefine"), Result: terminated, SkipsFirmware: true}
	shelving      = Rules{Binding: Binding{"undefine", isGone}, SkipsFirmware: true}
	imageCopy     = Rules{CommitsUndo: true, SkipsFirmware: true}
	reboot        = Rules{Binding: bindsOnceBegun("redefine")}
	resize        = Rules{Binding: bindsOnceBegun("grow"), Result: (*Runner).resizedInstance, CommitsUndo: true}
	hotResize     = Rules{Binding: bindsOnceBegun("plug"), Result: (*Runner).resizedInstance, CommitsUndo: true}
	redefinition  = Rules{Binding: bindsOnceBegun("define"), Result: redefined}
	rewiring      = Rules{Binding: bindsOnceBegun("stamp"), Result: workingCopy, CommitsUndo: true}
	discarding    = Rules{Binding: binds("discard"), SkipsFirmware: true}
	forgetting    = Rules{Binding: bindsOnceBegun("autostart"), SkipsFirmware: true}
	// After an undo, a late call could plug in a volume that another guest has by then.
	attachment = Rules{Binding: bindsOnceBegun("plug"), ParksIfUnknown: true}
)

func powerChange(step string) Rules { return Rules{Binding: binds(step), NeedsNoDisks: true} }

// rules returns the rules of the runner's operation. They are zero if no sequence is known for it.
func (r *Runner) rules() Rules {
	seq, _ := sequenceOf(r.op)
	return seq.Rules
}

// result returns the instance to record when the operation is complete, or nil if the record can derive it.
func (r *Runner) result() *state.Instance {
	if result := r.rules().Result; result != nil {
		return result(r)
	}
	return nil
}

func workingCopy(r *Runner) *state.Instance { return r.inst }

func redefined(r *Runner) *state.Instance {
	inst := *r.inst
	inst.Autostart = inst.Autostart && inst.Found != nil // The definition has switched it off.
	return &inst
}

func migrated(r *Runner) *state.Instance {
	if len(r.journal().Attempts()) == 0 && !r.op.Reverts {
		if r.op.Setup != nil { // It has left its devices on a dead host.
			return r.inst
		}
		return nil
	}
	inst := *r.env.Record.State().Restored(r.inst, r.op.Backup) // The record sets the host and the generation.
	inst.Disks = r.journal().DestDisks()
	return &inst
}

func terminated(r *Runner) *state.Instance {
	inst := *r.inst
	inst.Disks = slices.DeleteFunc(r.journal().Disks(), func(d state.Disk) bool {
		return d.Role == string(hypervisor.DiskConfig) || d.IsVolume()
	})
	return &inst
}
