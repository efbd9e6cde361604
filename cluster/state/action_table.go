package state

// actionTable says what each operation is. An action's first line has what all its variants share; the methods of
// Action explain those columns. Each variant then has a row, whose columns Variant explains. The rows have no field
// names, so that the compiler asks for every column.
var actionTable = []actionRow{
	{Create, noRedefinition, !rolling, ignoresDisks, "creating", []variantRow{
		{plain, "create", Floor, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(Restore), "restore", Floor, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(Undelete), "undelete", Floor, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(Unshelve), "unshelve", Floor, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
	}},
	{Terminate, noRedefinition, !rolling, usesRecordedDisks, "terminating", []variantRow{
		{plain, "terminate", Floor, LaneMain, GuestEnded, DefinitionRemoved, ReadyUnchecked},
	}},
	{Migrate, noRedefinition, !rolling, usesRecordedDisks, "migrating", []variantRow{
		{kind(Live), "live migrate", Floor, LaneMain, GuestMoved, DefinitionKept, ReadyChecked},
		{onto(Live), "live migrate", Floor, LaneMain, GuestMoved, DefinitionKept, ReadyChecked},
		{kind(Cold), "cold migrate", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{onto(Cold), "cold migrate", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{kind(Evacuate), "evacuate", Floor, LaneEvacuation, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{kind(RebuildElsewhere), "rebuild", Floor, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{kind(RestoreElsewhere), "restore", Floor, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{onto(RestoreElsewhere), "failover", Floor, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
	}},
	{StartUp, noRedefinition, !rolling, ignoresDisks, "starting", []variantRow{
		{plain, "start", Floor, LaneMain, GuestStarted, DefinitionKept, ReadyChecked},
	}},
	{Stop, noRedefinition, !rolling, ignoresDisks, "stopping", []variantRow{
		{plain, "stop", Floor, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
		{kind(Hard), "hard stop", Floor, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
		{kind(ForRestart), "shut down", levelDefaults, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
	}},
	{Pause, noRedefinition, !rolling, ignoresDisks, "pausing", []variantRow{
		{plain, "pause", Floor, LaneMain, GuestPaused, DefinitionKept, ReadyUnchecked},
	}},
	{Resume, noRedefinition, !rolling, ignoresDisks, "resuming", []variantRow{
		{plain, "resume", Floor, LaneMain, GuestResumed, DefinitionKept, ReadyUnchecked},
	}},
	{Suspend, noRedefinition, !rolling, ignoresDisks, "suspending", []variantRow{
		{plain, "suspend", Floor, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
	}},
	{Redefine, redefines, !rolling, ignoresDisks, "", []variantRow{
		{plain, "redefine", Floor, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{RecreateDomain, redefines, !rolling, ignoresDisks, "restoring", []variantRow{
		{plain, "restore", Floor, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
	}},
	{CacheImage, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "cache", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{ClaimHost, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "claim", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Unclaim, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "unclaim", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Forget, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "forget", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Adopt, noRedefinition, !rolling, ignoresDisks, "being adopted", []variantRow{
		{plain, "adopt", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Again), "adopt again", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Reboot, noRedefinition, rolling, ignoresDisks, "rebooting", []variantRow{
		{kind(Soft), "soft reboot", Floor, LaneMain, GuestRestarted, DefinitionKept, ReadyWatched},
		{kind(Hard), "hard reboot", Floor, LaneMain, GuestRestarted, DefinitionKept, ReadyWatched},
	}},
	{Resize, redefines, rolling, usesRecordedDisks, "resizing", []variantRow{
		{plain, "resize", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
		{kind(Hot), "hot resize", Floor, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
		{kind(Revertible), "resize", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
	}},
	{SnapshotOrBackup, noRedefinition, !rolling, usesRecordedDisks, "being copied", []variantRow{
		{plain, "snapshot", Floor, LaneCopy, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(OfDisks), "snapshot", Floor, LaneCopy, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(MakeBackup), "backup", Floor, LaneCopy, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{RebuildOrRestore, exchangesDisks, rolling, checksDisks, "rebuilding", []variantRow{
		{plain, "rebuild", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
		{kind(Restore), "restore", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Rescue, exchangesDisks, !rolling, checksDisks, "being rescued", []variantRow{
		{plain, "rescue", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyUnchecked},
	}},
	{Unrescue, exchangesDisks, !rolling, checksDisks, "ending its rescue", []variantRow{
		{plain, "unrescue", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Shelve, noRedefinition, !rolling, checksDisks, "shelving", []variantRow{
		{plain, "shelve", Floor, LaneMain, GuestStopped, DefinitionReplaced, ReadyUnchecked},
	}},
	{CopyShelvedImages, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "replicate", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Confirm, redefines, !rolling, checksDisks, "", []variantRow{
		{plain, "confirm", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Revert, exchangesDisks, !rolling, checksDisks, "being reverted", []variantRow{
		{plain, "revert", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{kind(Rebuilt), "revert", Floor, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Rewire, redefines, !rolling, checksDisks, "rewiring", []variantRow{
		{plain, "rewire", Floor, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{CreateVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "create-volume", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Undelete), "undelete", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(FromImage), "create-volume", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(FromSnapshot), "create-volume", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Restore), "restore", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{DeleteVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "delete-volume", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{GrowVolume, noRedefinition, !rolling, ignoresDisks, "growing", []variantRow{
		{plain, "grow-volume", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Attach, noRedefinition, !rolling, ignoresDisks, "attaching", []variantRow{
		{plain, "attach", Floor, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{Detach, noRedefinition, !rolling, ignoresDisks, "detaching", []variantRow{
		{plain, "detach", Floor, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{RestoreVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "restore", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{MoveDisks, redefines, !rolling, checksDisks, "moving disks", []variantRow{
		{plain, "move-disks", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{MoveSnapshot, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "move", levelDefaults, LaneCopy, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{PlaceReplica, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "place-replica", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{PutBack, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "put-back", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{DeliverKey, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "deliver-key", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{CheckReady, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "readiness check", Floor, LaneCheck, GuestUntouched, DefinitionKept, ReadyWatched},
		{kind(Lenient), "readiness check", Floor, LaneCheck, GuestUntouched, DefinitionKept, ReadyWatched},
	}},
	{Barrier, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "barrier", levelDefaults, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{TendBackups, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{kind(VerifyBackups), "verify", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(DiscardBackups), "delete", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(ScanBackups), "scan", Floor, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(HoldBackups), "hold", levelDefaults, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(ReleaseBackups), "release", levelDefaults, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
}

type actionRow struct {
	action   Action
	domain   domainEffect
	rolling  rollingUpdate
	disks    diskUse
	activity string
	variants []variantRow
}

type variantRow struct {
	key        variantKey
	name       string
	level      uint32
	lane       Lane
	guest      GuestEffect
	definition DefinitionEffect
	readiness  Readiness
}

// Each column has a type of its own, so that a value can't land in the wrong one.
type (
	domainEffect  int
	rollingUpdate bool
	diskUse       int
)

const (
	noRedefinition domainEffect = iota
	redefines
	exchangesDisks // and redefines

	checksDisks       diskUse = iota // an adopted guest's disks are compared with the record first
	usesRecordedDisks                // likewise, and again when the domain is read
	ignoresDisks

	rolling rollingUpdate = true
)

// variantKey holds the fields of an operation that tell the variants of its action apart.
type variantKey struct {
	kind        Kind
	ontoReplica bool
}

var plain variantKey

func kind(k Kind) variantKey { return variantKey{kind: k} }
func onto(k Kind) variantKey { return variantKey{kind: k, ontoReplica: true} }

// row returns the action's row, which is zero for an unknown action.
func (a Action) row() actionRow {
	for i := range actionTable {
		if actionTable[i].action == a {
			return actionTable[i]
		}
	}
	return actionRow{}
}

func (v *variantRow) of(a Action) Variant {
	return Variant{
		Action: a, Kind: v.key.kind, OntoReplica: v.key.ontoReplica,
		Name: v.name, level: v.level, Lane: v.lane, Guest: v.guest, Definition: v.definition, Readiness: v.readiness,
	}
}
