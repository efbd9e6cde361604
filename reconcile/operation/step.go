package operation

import (
	"context"
	"fmt"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
)

// Step is one idempotent part of an operation.
type Step struct {
	Name string
	Does string // one sentence for the documentation
	// Record commits what it sees on the hosts, and changes nothing there. It runs before Is, and may be nil.
	Record func(context.Context, *Runner) error
	// Is reports whether the step's effect is already present. If Is is nil, Do runs unless the step was committed.
	Is func(context.Context, *Runner) (bool, error)
	// Do produces the effect.
	Do func(context.Context, *Runner) error
	// Undo reverses the effect and verifies that it is gone. It must succeed if there is nothing to reverse. It may be
	// nil.
	Undo func(context.Context, *Runner) error
	// Committed steps are recorded before the next one begins.
	Committed bool
	// Final steps are the point of no return: once done, the operation is finished, never undone.
	Final bool
	// Tidies marks a step after the final one that removes replaced files or their labels; see tryWithoutOldSide.
	Tidies bool
}

// Sequence is the steps of one action, in order.
type Sequence struct {
	Action state.Action
	Kind   state.Kind // the variant of the action, if it has several
	Steps  []Step
	// OntoReplica marks the variant of a live or cold migration that sends only what the replica lacks.
	OntoReplica bool
}

// Steps returns every sequence there is. Documentation and tests read it.
func Steps() []Sequence {
	return []Sequence{
		{Action: state.Create, Steps: createSteps()},
		{Action: state.Create, Kind: state.FromBackup, Steps: createFromBackupSteps()},
		{Action: state.Terminate, Steps: terminateSteps()},
		{Action: state.Migrate, Kind: state.Live, Steps: liveSteps()},
		{Action: state.Migrate, Kind: state.Cold, Steps: coldSteps()},
		{Action: state.Migrate, Kind: state.Live, Steps: liveOntoReplicaSteps(), OntoReplica: true},
		{Action: state.Migrate, Kind: state.Cold, Steps: coldOntoReplicaSteps(), OntoReplica: true},
		{Action: state.Migrate, Kind: state.Evacuate, Steps: evacuateSteps()},
		{Action: state.Migrate, Kind: state.RebuildElsewhere, Steps: rebuildElsewhereSteps()},
		{Action: state.Migrate, Kind: state.RestoreElsewhere, Steps: restoreElsewhereSteps()},
		{Action: state.Create, Kind: state.Undelete, Steps: undeleteSteps()},
		{Action: state.Shelve, Steps: shelveSteps()},
		{Action: state.Replicate, Steps: replicateSteps()},
		{Action: state.Create, Kind: state.Unshelve, Steps: unshelveSteps()},
		{Action: state.StartUp, Steps: startSteps()},
		{Action: state.Stop, Steps: stopSteps()},
		{Action: state.CheckReady, Steps: checkReadySteps()},
		{Action: state.Reboot, Kind: state.Soft, Steps: softRebootSteps()},
		{Action: state.Reboot, Kind: state.Hard, Steps: hardRebootSteps()},
		{Action: state.Resize, Steps: resizeSteps()},
		{Action: state.Resize, Kind: state.Hot, Steps: hotResizeSteps()},
		{Action: state.Resize, Kind: state.Revertible, Steps: revertibleResizeSteps()},
		{Action: state.Confirm, Steps: confirmSteps()},
		{Action: state.Revert, Steps: revertSteps()},
		{Action: state.Revert, Kind: state.Rebuilt, Steps: revertRebuildSteps()},
		{Action: state.TakeSnapshot, Steps: snapshotSteps()},
		{Action: state.TakeSnapshot, Kind: state.OfDisks, Steps: snapshotDisksSteps()},
		{Action: state.Rebuild, Steps: rebuildSteps()},
		{Action: state.TakeSnapshot, Kind: state.Elsewhere, Steps: backupSteps()},
		{Action: state.Rebuild, Kind: state.FromBackup, Steps: restoreBackupSteps()},
		{Action: state.TendBackups, Kind: state.VerifyBackups, Steps: verifyBackupSteps()},
		{Action: state.TendBackups, Kind: state.DiscardBackups, Steps: discardBackupSteps()},
		{Action: state.TendBackups, Kind: state.ScanBackups, Steps: scanBackupSteps()},
		{Action: state.Rescue, Steps: rescueSteps()},
		{Action: state.Unrescue, Steps: unrescueSteps()},
		{Action: state.Pause, Steps: pauseSteps()},
		{Action: state.Resume, Steps: resumeSteps()},
		{Action: state.Suspend, Steps: suspendSteps()},
		{Action: state.CreateVolume, Steps: createVolumeSteps()},
		{Action: state.CreateVolume, Kind: state.Undelete, Steps: undeleteVolumeSteps()},
		{Action: state.CreateVolume, Kind: state.FromImage, Steps: importVolumeSteps()},
		{Action: state.CreateVolume, Kind: state.FromSnapshot, Steps: volumeFromSnapshotSteps()},
		{Action: state.CreateVolume, Kind: state.FromBackup, Steps: volumeFromSnapshotSteps()},
		{Action: state.RestoreVolume, Steps: restoreVolumeSteps()},
		{Action: state.DeleteVolume, Steps: deleteVolumeSteps()},
		{Action: state.GrowVolume, Steps: growVolumeSteps()},
		{Action: state.Attach, Steps: attachSteps()},
		{Action: state.Detach, Steps: detachSteps()},
		{Action: state.MoveDisks, Steps: moveDisksSteps()},
		{Action: state.Redefine, Steps: redefineSteps()},
		{Action: state.Rewire, Steps: rewireSteps()},
		{Action: state.RestoreDomain, Steps: restoreSteps()},
		{Action: state.DeliverKey, Steps: deliverKeySteps()},
		{Action: state.PutBack, Steps: putBackSteps()},
		{Action: state.PlaceReplica, Steps: placeReplicaSteps()},
		{Action: state.CacheImage, Steps: cacheSteps()},
		{Action: state.ClaimHost, Steps: claimSteps()},
		{Action: state.Unclaim, Steps: unclaimSteps()},
		{Action: state.Forget, Steps: forgetSteps()},
		{Action: state.Adopt, Steps: adoptSteps()},
		{Action: state.Adopt, Kind: state.Again, Steps: adoptAgainSteps()},
	}
}

var sequences = sync.OnceValue(Steps)

// sequenceOf returns the steps of op.
func sequenceOf(op state.Operation) (Sequence, error) {
	if op.Action == state.CreateVolume && op.Kind == "" && op.Volume != nil && !op.Volume.Pool.Traits().Thin {
		op.Kind = state.FromImage // It is filled with zeros.
	}
	if op.Kind == state.Lenient || op.Action == state.Stop { // A hard stop passes through the same steps.
		op.Kind = ""
	}
	for _, s := range sequences() {
		if s.Action == op.Action && s.Kind == op.Kind && s.OntoReplica == op.MovesOntoReplica() {
			return s, nil
		}
	}
	return Sequence{}, fmt.Errorf("%w: no way to %s %s is known", ErrInvalid, op.Kind, op.Action)
}
