package operation

import (
	"fmt"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
)

// Sequence says how one state.Variant is done.
type Sequence struct {
	Action state.Action
	Kind   state.Kind
	// OntoReplica marks the variant of a live or cold migration that sends only what the replica lacks.
	OntoReplica bool
	Steps       []Step
	Rules
}

// ontoReplica names the third column in the lists of sequences.
const ontoReplica = true

// Steps returns every sequence there is. Documentation and tests read it.
func Steps() []Sequence {
	return slices.Concat([]Sequence{
		{state.Create, "", !ontoReplica, createSteps(), creation},
		{state.Terminate, "", !ontoReplica, terminateSteps(), termination},
		{state.Migrate, state.Live, !ontoReplica, liveSteps(), liveMigration},
		{state.Migrate, state.Cold, !ontoReplica, coldSteps(), migration},
		{state.Migrate, state.Live, ontoReplica, liveOntoReplicaSteps(), liveMigration},
		{state.Migrate, state.Cold, ontoReplica, coldOntoReplicaSteps(), migration},
		{state.Migrate, state.Evacuate, !ontoReplica, evacuateSteps(), migration},
		{state.Migrate, state.RebuildElsewhere, !ontoReplica, rebuildElsewhereSteps(), migration},
		{state.Create, state.Undelete, !ontoReplica, undeleteSteps(), creation},
		{state.Shelve, "", !ontoReplica, shelveSteps(), shelving},
		{state.CopyShelvedImages, "", !ontoReplica, copyShelvedImagesSteps(), imageCopy},
		{state.Create, state.Unshelve, !ontoReplica, unshelveSteps(), creation},
		{state.StartUp, "", !ontoReplica, startSteps(), Rules{Binding: binds("start")}},
		{state.Stop, "", !ontoReplica, stopSteps(), powerChange("cut")},
		{state.CheckReady, "", !ontoReplica, checkReadySteps(), Rules{SkipsChecks: true, SkipsFirmware: true}},
		{state.Reboot, state.Soft, !ontoReplica, softRebootSteps(), reboot},
		{state.Reboot, state.Hard, !ontoReplica, hardRebootSteps(), reboot},
		{state.Resize, "", !ontoReplica, resizeSteps(), resize},
		{state.Resize, state.Hot, !ontoReplica, hotResizeSteps(), hotResize},
		{state.Resize, state.Revertible, !ontoReplica, revertibleResizeSteps(), resize},
		{state.Confirm, "", !ontoReplica, confirmSteps(), Rules{Binding: binds("stamp")}},
		{state.Revert, "", !ontoReplica, revertSteps(), exchange},
		{state.Revert, state.Rebuilt, !ontoReplica, revertRebuildSteps(), exchange},
		{state.SnapshotOrBackup, "", !ontoReplica, snapshotSteps(), Rules{}},
		{state.SnapshotOrBackup, state.OfDisks, !ontoReplica, snapshotDisksSteps(), Rules{CommitsUndo: true}},
		{state.RebuildOrRestore, "", !ontoReplica, rebuildSteps(), exchange},
		{state.Rescue, "", !ontoReplica, rescueSteps(), exchange},
		{state.Unrescue, "", !ontoReplica, unrescueSteps(), exchange},
		{state.Pause, "", !ontoReplica, pauseSteps(), powerChange("pause")},
		{state.Resume, "", !ontoReplica, resumeSteps(), powerChange("resume")},
		{state.Suspend, "", !ontoReplica, suspendSteps(), powerChange("save")},
		{state.CreateVolume, "", !ontoReplica, createVolumeSteps(), Rules{Binding: binds("make")}},
		{state.CreateVolume, state.Undelete, !ontoReplica, undeleteVolumeSteps(), Rules{}},
		{state.CreateVolume, state.FromImage, !ontoReplica, importVolumeSteps(), Rules{}},
		{state.CreateVolume, state.FromSnapshot, !ontoReplica, fillVolumeSteps(), Rules{}},
		{state.DeleteVolume, "", !ontoReplica, deleteVolumeSteps(), Rules{}},
		{state.GrowVolume, "", !ontoReplica, growVolumeSteps(), Rules{Binding: binds("grow")}},
		{state.Attach, "", !ontoReplica, attachSteps(), attachment},
		{state.Detach, "", !ontoReplica, detachSteps(), Rules{Binding: binds("unplug")}},
		{state.MoveDisks, "", !ontoReplica, moveDisksSteps(), Rules{Result: (*Runner).withMovedDisks}},
		{state.Redefine, "", !ontoReplica, redefineSteps(), redefinition},
		{state.Rewire, "", !ontoReplica, rewireSteps(), rewiring},
		{state.RecreateDomain, "", !ontoReplica, recreateDomainSteps(),
			Rules{Binding: binds("start"), Result: workingCopy}},
		{state.DeliverKey, "", !ontoReplica, deliverKeySteps(), Rules{}},
		{state.MoveSnapshot, "", !ontoReplica, moveSnapshotSteps(), Rules{CommitsUndo: true}},
		{state.PutBack, "", !ontoReplica, putBackSteps(), Rules{}},
		{state.PlaceReplica, "", !ontoReplica, placeReplicaSteps(), Rules{NeedsNoDisks: true}},
		{state.CacheImage, "", !ontoReplica, cacheSteps(), Rules{}},
		{state.ClaimHost, "", !ontoReplica, claimSteps(), Rules{Binding: binds("claim")}},
		{state.Unclaim, "", !ontoReplica, unclaimSteps(), Rules{Binding: binds("release")}},
		{state.Forget, "", !ontoReplica, forgetSteps(), forgetting},
		{state.Adopt, "", !ontoReplica, adoptSteps(), Rules{Binding: binds("stamp")}},
		{state.Adopt, state.Again, !ontoReplica, adoptAgainSteps(), Rules{Binding: binds("stamp")}},
	}, backupSequences(), restoreSequences())
}

// sequences is set by init, because steps ask for the rules of their own sequence.
var sequences func() []Sequence

func init() { sequences = sync.OnceValue(Steps) }

// sequenceOf returns the steps of op.
func sequenceOf(op state.Operation) (Sequence, error) {
	if op.Action == state.CreateVolume && op.Kind == "" && op.Volume != nil && !op.Volume.Pool.Traits().Thin {
		op.Kind = state.FromImage // It is filled with zeros.
	}
	if op.Kind == state.Lenient || op.Action == state.Stop { // Every kind of stop passes through the same steps.
		op.Kind = ""
	}
	for _, s := range sequences() {
		if s.Action == op.Action && s.Kind == op.Kind && s.OntoReplica == op.MovesOntoReplica() {
			return s, nil
		}
	}
	return Sequence{}, fmt.Errorf("%w: no way to %s %s is known", ErrInvalid, op.Kind, op.Action)
}
