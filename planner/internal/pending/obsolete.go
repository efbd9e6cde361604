package pending

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// isObsolete reports whether a pending operation no longer serves the spec, or cannot be carried out.
func isObsolete(given *input.Given, holds input.Holds, hosts *fleet.Hosts, op *state.Operation) bool {
	if op.Action == state.ClaimHost || op.Action == state.Unclaim {
		h := hosts.Get(op.Subject())
		return h == nil || (op.Action == state.ClaimHost) != (h.Spec != nil)
	}
	// The first stands and falls with its restart; see isUnawaited. The record withdraws a barrier with its last dependent.
	if op.Kind == state.ForRestart || op.Action == state.Barrier {
		return false
	}
	if op.Action == state.CheckReady {
		return isCheckObsolete(given, op)
	}
	if op.Action == state.MoveSnapshot {
		return !given.State.Exists(op.Subject()) || op.Named && isBadDestination(given, hosts, op.To, &spec.Instance{})
	}
	if op.Action == state.MoveDisks {
		return isDiskMoveObsolete(given, hosts, op)
	}
	if op.Volume != nil {
		return isVolumeOperationObsolete(given, op)
	}
	if op.Action == state.CacheImage || op.Action == state.TendBackups {
		return op.Action == state.CacheImage && isPrecacheObsolete(given, holds, hosts, op)
	}
	if op.Overrules {
		return given.Index.Instances[op.Instance] == nil ||
			op.Action == state.Migrate && isMigrationObsolete(given, hosts, op, &spec.Instance{Group: op.Unit})
	}
	if have, ok := given.State.Instances.Get(string(op.Instance)); ok && !have.KeptAllows(op) {
		return true
	}
	want := given.Index.Instances[op.Instance]
	if want != nil && want.Locked != "" && draft.DisturbsGuest(op) && !overridesLock(op) && !isFleetsStop(given, op) {
		return true // The instance was locked after the approval.
	}
	if op.Reason.Code == plan.ReasonRoll && (op.Action == state.Stop || !given.IsRolling(op.From)) {
		return want == nil || !given.IsRolling(op.From)
	}
	switch op.Action {
	case state.Create:
		return want == nil || isBadDestination(given, hosts, op.To, want) ||
			op.Kind == state.Unshelve && want.State == spec.Shelved
	case state.Adopt:
		return want == nil || want.Adopt == nil || op.Build != nil && want.Adopt.UUID != op.Build.UUID
	case state.Migrate:
		return isMigrationObsolete(given, hosts, op, want)
	case state.CopyShelvedImages:
		return isReplicaObsolete(given, hosts, op, want)
	case state.PlaceReplica:
		return want == nil || isPlacementObsolete(given, hosts, op, want)
	case state.Terminate, state.Forget:
		return want != nil
	case state.Resize:
		return isResizeObsolete(given, op, want)
	case state.SnapshotOrBackup:
		if op.IsScheduledCopy() || op.IsBackup() {
			return want == nil || want.Backup == nil
		}
		return !op.Snapshot.Asked && given.Index.Images[op.Snapshot.Address] == nil
	case state.RebuildOrRestore:
		return want == nil || op.Build == nil || op.IsRebuild() && isRebuildObsolete(given, op, want)
	case state.Rewire:
		return want == nil || want.Ignores("nic") || !port.IsWired(given, want, op.Build) ||
			!port.IsSecurityCurrent(given, want, op.Build) && !want.Ignores("security_groups")
	case state.DeliverKey:
		key := given.Desired.WantedKey(want)
		return key == nil || key.User != op.Key.User || key.Key != op.Key.Key || want.State != spec.Running && want.State != ""
	case state.Redefine:
		return want == nil || op.Setup != nil && !op.Setup.Equal(images.WantedSetup(given, want, op.Setup))
	}
	return isStateChangeObsolete(op, want)
}

// isStateChangeObsolete is isObsolete for the operations that change an instance's state, and for all the rest.
func isStateChangeObsolete(op *state.Operation, want *spec.Instance) bool {
	switch op.Action {
	case state.Rescue:
		return want == nil || want.State != spec.Rescued ||
			want.RescueImage != "" && want.RescueImage != op.Build.Rescue
	case state.Unrescue:
		return want == nil || want.State != spec.Running && want.State != ""
	case state.StartUp, state.Resume:
		if op.Reason == draft.StateReason(spec.Shelved) {
			return want == nil || want.State != spec.Shelved
		}
		return want == nil || want.State != spec.Running && want.State != "" && want.State != spec.Rescued
	case state.Reboot:
		return want == nil || want.State != spec.Running && want.State != ""
	case state.Stop:
		return want == nil || want.State != spec.Stopped
	case state.Shelve:
		return want == nil || want.State != spec.Shelved
	case state.Pause:
		return want == nil || want.State != spec.Paused
	case state.Suspend:
		return want == nil || want.State != spec.Suspended
	}
	return want == nil
}

// isRebuildObsolete reports whether a pending rebuild was planned for another image or other user data than are wanted,
// or has lost its reason.
func isRebuildObsolete(given *input.Given, op *state.Operation, want *spec.Instance) bool {
	return op.Reason.Code == plan.ReasonUserData && !given.RebuildsForUserData(want) ||
		want.UserDataRebuildOnChange && !given.HasUserData(want, state.FingerprintOf(op.Build.UserData)) ||
		len(images.Diff(given, &fleet.Instance{Have: op.Build, Want: want})) > 0
}

// isCheckObsolete reports whether the guest of a readiness check is no longer meant to run, or is to be restarted
// anyway. A check whose boot is still to come stays with that.
func isCheckObsolete(given *input.Given, op *state.Operation) bool {
	want := given.Index.Instances[op.Instance]
	if want == nil || want.State != spec.Running && want.State != "" {
		return true
	}
	if ask := given.AskFor(op.Instance); ask != nil && op.Phase != state.Pending {
		return slices.Contains([]plan.AskAction{plan.AskReboot, plan.AskRebuild, plan.AskRestore, plan.AskRevert}, ask.Action)
	}
	have, ok := given.State.Instances.Get(string(op.Instance))
	if !ok || op.Phase == state.Pending || given.Desired.Base == nil ||
		given.Desired.Base.Wanted(op.Instance) == given.Desired.Wanted(op.Instance) {
		return false
	}
	inst := &fleet.Instance{Have: have, Want: want}
	return given.RebuildsForUserData(want) || len(images.Diff(given, inst)) > 0 ||
		given.Index.Flavors[want.Flavor] != nil && fleet.FlavorSize(given, inst) != have.Nominal()
}

// overridesLock reports whether an operation runs even if its instance is locked.
func overridesLock(op *state.Operation) bool {
	return op.Reason.Code == plan.ReasonHostDrain || op.Reason.Code == plan.ReasonHop ||
		op.Reason.Code == plan.ReasonWindow || op.Reason.Code == plan.ReasonRoll && op.Action == state.Migrate ||
		plan.IsDrift(op.Reason.Code)
}

// isFleetsStop reports whether an operation carries out a recorded stop that no lock hinders.
func isFleetsStop(given *input.Given, op *state.Operation) bool {
	have, ok := given.State.Instances.Get(string(op.Instance))
	return ok && op.Action == state.Stop && have.RecordedStop.IsFleets()
}

// isMigrationObsolete reports whether a pending migration lost its reason or its destination.
func isMigrationObsolete(given *input.Given, hosts *fleet.Hosts, op *state.Operation, want *spec.Instance) bool {
	switch {
	case want == nil:
		return true
	case op.Kind.FromDead() && !hosts.IsFenced(op.From): // The host is no longer fenced.
		return true
	case op.OntoReplica && !hasCopyAtDestination(given, op):
		return true
	case op.Reverts:
		_, recorded := given.State.Instances.Get(string(op.Instance))
		return !recorded || given.State.CheckRevert(op) != nil
	case op.Unit != "" && op.Unit != want.Group: // The instance left the group that is moving.
		return true
	case op.Reason.Code == plan.ReasonHostDrain && !hosts.IsDraining(op.From):
		return true
	case want.Locked != "" && (op.Reason.Code == plan.ReasonMakeRoom || op.Reason.Code == plan.ReasonRebalance):
		return true
	case op.Reason.Code == plan.ReasonHop: // The host of a hop need not match the pin or zone.
		return false
	}
	return isBadDestination(given, hosts, op.To, want)
}

// isPlacementObsolete reports whether a pending PlaceReplica lost its reason or its host.
func isPlacementObsolete(given *input.Given, hosts *fleet.Hosts, op *state.Operation, want *spec.Instance) bool {
	if op.To == "" {
		return want.Replica != nil && op.Reason.Code == plan.ReasonNoReplica
	}
	return want.Replica == nil || isBadDestination(given, hosts, op.To, &spec.Instance{Zone: want.Zone})
}

// hasCopyAtDestination reports whether the replica that a migration is to use is still on its destination.
func hasCopyAtDestination(given *input.Given, op *state.Operation) bool {
	in, recorded := given.State.Instances.Get(string(op.Instance))
	if !recorded {
		return false
	}
	c, _ := given.State.ReplicaFor(op, in)
	return c != nil && c.Host == op.To
}

// isReplicaObsolete reports whether a pending copy of shelved images lost its reason or one of its hosts.
func isReplicaObsolete(given *input.Given, hosts *fleet.Hosts, op *state.Operation, want *spec.Instance) bool {
	return want == nil || want.State != spec.Shelved || hosts.IsFenced(op.From) || given.Index.Hosts[op.To] == nil ||
		op.To != op.From && isBadDestination(given, hosts, op.To, &spec.Instance{})
}

// isBadDestination reports whether a host takes no instances now, or conflicts with the instance's pin or zone.
func isBadDestination(given *input.Given, hosts *fleet.Hosts, to spec.Address, want *spec.Instance) bool {
	h := hosts.Get(to)
	if h == nil || h.Spec == nil || h.Refusal != "" || want.Host != "" && want.Host != to {
		return true
	}
	zone := given.Index.Zones[want.Zone]
	return zone != nil && zone.Name != h.Zone
}

// isResizeObsolete reports whether a pending resize leads to a size that is no longer wanted.
func isResizeObsolete(given *input.Given, op *state.Operation, want *spec.Instance) bool {
	have, ok := given.State.Instances.Get(string(op.Instance))
	if !ok || want == nil || want.Flavor != op.Flavor || want.KeepsOld() != (op.Kind == state.Revertible) ||
		given.Index.Flavors[want.Flavor] == nil {
		return true
	}
	needs, _ := given.NeedsOf(want, have)
	return !needs.Equal(op.Assignment.Asked()) ||
		fleet.FlavorSize(given, &fleet.Instance{Have: have, Want: want}) != op.Size.Minus(op.Spare)
}

// isVolumeOperationObsolete reports whether a pending operation on a volume no longer serves the spec.
func isVolumeOperationObsolete(given *input.Given, op *state.Operation) bool {
	want, in := given.Index.Volumes[op.Volume.Address], given.Index.Instances[op.Instance]
	if op.Kind == state.Undelete { // An undeleted volume keeps its old size.
		return want == nil
	}
	switch op.Action {
	case state.SnapshotOrBackup:
		if op.IsBackup() {
			return want == nil || want.Backup == nil
		}
		if op.Snapshot.Temporary && !op.Snapshot.Asked {
			reader := given.State.ReaderOf(op.Snapshot.Address)
			return reader == nil || isVolumeOperationObsolete(given, reader)
		}
		return !op.Snapshot.Asked && given.Index.Images[op.Snapshot.Address] == nil
	case state.RestoreVolume:
		return want == nil || want.Lifecycle.PreventDestroy
	case state.DeleteVolume:
		return want != nil
	case state.Attach:
		return want == nil || in == nil || !in.Attaches(op.Volume.Address) ||
			in.AttachesReadOnly(op.Volume.Address) != op.ReadOnly ||
			in.DiskBusOf(op.Volume.Address) != op.Buses[op.Volume.UUID]
	case state.Detach:
		return in == nil || in.Attaches(op.Volume.Address)
	}
	isForRestore := op.Revives() || op.Reason.Code == plan.ReasonRequested
	if want != nil && op.Action == state.CreateVolume && op.Kind != state.Undelete && !isForRestore &&
		(want.IsImported() != (op.Kind == state.FromImage) || !isCopyWanted(want, op)) {
		return true
	}
	return want == nil || int64(want.Size)<<20 != op.Volume.Bytes
}

// isDiskMoveObsolete reports whether a pending move of disks lost its reason or its destination.
func isDiskMoveObsolete(given *input.Given, hosts *fleet.Hosts, op *state.Operation) bool {
	want := given.Index.Instances[op.Instance]
	if op.Instance != "" && (want == nil || want.Locked != "") {
		return true
	}
	if op.Volume != nil {
		v := given.Index.Volumes[op.Volume.Address]
		if v == nil || op.Reason.Code == plan.ReasonHostDrain && !hosts.IsDraining(op.From) ||
			op.To != op.From && op.To != "" && isBadDestination(given, hosts, op.To, &spec.Instance{}) {
			return true
		}
		want = &spec.Instance{Pool: v.Pool}
	}
	return op.Reason.Code == plan.ReasonPoolChanged && given.PoolOf(want) != op.Pool
}

// isPrecacheObsolete reports whether an image that is queued for a host is no longer wanted there.
func isPrecacheObsolete(given *input.Given, holds input.Holds, hosts *fleet.Hosts, op *state.Operation) bool {
	image, h := given.Index.Images[op.Image], hosts.Get(op.To)
	return image == nil || image.Precache == nil || h == nil ||
		!slices.Contains(images.PrecachePools(given, holds, image, h), op.Pool)
}

// isCopyWanted reports whether a volume's block and its pending creation agree on the snapshot or volume to copy.
func isCopyWanted(want *spec.Volume, op *state.Operation) bool {
	switch s := op.SourceSnapshot(); {
	case s == nil:
		return want.CopyOf() == ""
	case s.Temporary:
		return want.SourceVolume == s.Volume
	default:
		return want.Snapshot == s.Address && want.Disk == op.Backup.Disk
	}
}
