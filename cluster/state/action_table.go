package state

// actionTable says what each operation is. An action's first line has what all its variants share; the methods of
// Action explain those columns. Each variant then has a row, whose columns Variant explains. The rows have no field
// names, so that the compiler asks for every column.
var actionTable = []actionRow{
	{Create, noRedefinition, !rolling, ignoresDisks, "creating", []variantRow{
		{plain, "create", LevelMain, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(FromBackup), "restore", LevelDrift, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(Undelete), "undelete", LevelLifecycle, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
		{kind(Unshelve), "unshelve", LevelLifecycle, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
	}},
	{Terminate, noRedefinition, !rolling, usesRecordedDisks, "terminating", []variantRow{
		{plain, "terminate", LevelMain, LaneMain, GuestEnded, DefinitionRemoved, ReadyUnchecked},
	}},
	{Migrate, noRedefinition, !rolling, usesRecordedDisks, "migrating", []variantRow{
		{kind(Live), "live migrate", LevelMain, LaneMain, GuestMoved, DefinitionKept, ReadyChecked},
		{onto(Live), "live migrate", LevelDrift, LaneMain, GuestMoved, DefinitionKept, ReadyChecked},
		{kind(Cold), "cold migrate", LevelMain, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{onto(Cold), "cold migrate", LevelDrift, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{kind(Evacuate), "evacuate", LevelLifecycle, LaneEvacuation, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{kind(RebuildElsewhere), "rebuild", LevelLifecycle, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{kind(RestoreElsewhere), "restore", LevelIdentity, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
		{onto(RestoreElsewhere), "failover", LevelDrift, LaneMain, GuestRecovered, DefinitionReplaced, ReadyChecked},
	}},
	{StartUp, noRedefinition, !rolling, ignoresDisks, "starting", []variantRow{
		{plain, "start", LevelMain, LaneMain, GuestStarted, DefinitionKept, ReadyChecked},
	}},
	{Stop, noRedefinition, !rolling, ignoresDisks, "stopping", []variantRow{
		{plain, "stop", LevelMain, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
		{kind(Hard), "hard stop", LevelDrift, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
		{kind(ForRestart), "shut down", LevelDefaults, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
	}},
	{Pause, noRedefinition, !rolling, ignoresDisks, "pausing", []variantRow{
		{plain, "pause", LevelMain, LaneMain, GuestPaused, DefinitionKept, ReadyUnchecked},
	}},
	{Resume, noRedefinition, !rolling, ignoresDisks, "resuming", []variantRow{
		{plain, "resume", LevelMain, LaneMain, GuestResumed, DefinitionKept, ReadyUnchecked},
	}},
	{Suspend, noRedefinition, !rolling, ignoresDisks, "suspending", []variantRow{
		{plain, "suspend", LevelMain, LaneMain, GuestStopped, DefinitionKept, ReadyUnchecked},
	}},
	{Redefine, redefines, !rolling, ignoresDisks, "", []variantRow{
		{plain, "redefine", LevelMain, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{RestoreDomain, redefines, !rolling, ignoresDisks, "restoring", []variantRow{
		{plain, "restore", LevelMain, LaneMain, GuestStarted, DefinitionNew, ReadyChecked},
	}},
	{CacheImage, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "cache", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{ClaimHost, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "claim", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Unclaim, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "unclaim", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Forget, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "forget", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	// The adopt attribute raises the level of this one.
	{Adopt, noRedefinition, !rolling, ignoresDisks, "being adopted", []variantRow{
		{plain, "adopt", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Again), "adopt again", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Reboot, noRedefinition, rolling, ignoresDisks, "rebooting", []variantRow{
		{kind(Soft), "soft reboot", LevelLifecycle, LaneMain, GuestRestarted, DefinitionKept, ReadyWatched},
		{kind(Hard), "hard reboot", LevelLifecycle, LaneMain, GuestRestarted, DefinitionKept, ReadyWatched},
	}},
	{Resize, redefines, rolling, usesRecordedDisks, "resizing", []variantRow{
		{plain, "resize", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
		{kind(Hot), "hot resize", LevelLifecycle, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
		{kind(Revertible), "resize", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
	}},
	{TakeSnapshot, noRedefinition, !rolling, usesRecordedDisks, "being copied", []variantRow{
		{plain, "snapshot", LevelLifecycle, LaneBackup, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(OfDisks), "snapshot", LevelTeams, LaneBackup, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Elsewhere), "backup", LevelLifecycle, LaneBackup, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Rebuild, exchangesDisks, rolling, checksDisks, "rebuilding", []variantRow{
		{plain, "rebuild", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyWatched},
		{kind(FromBackup), "restore", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Rescue, exchangesDisks, !rolling, checksDisks, "being rescued", []variantRow{
		{plain, "rescue", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyUnchecked},
	}},
	{Unrescue, exchangesDisks, !rolling, checksDisks, "ending its rescue", []variantRow{
		{plain, "unrescue", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Shelve, noRedefinition, !rolling, checksDisks, "shelving", []variantRow{
		{plain, "shelve", LevelLifecycle, LaneMain, GuestStopped, DefinitionReplaced, ReadyUnchecked},
	}},
	{CopyShelvedImages, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "replicate", LevelTeams, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Confirm, redefines, !rolling, checksDisks, "", []variantRow{
		{plain, "confirm", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Revert, exchangesDisks, !rolling, checksDisks, "being reverted", []variantRow{
		{plain, "revert", LevelLifecycle, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
		{kind(Rebuilt), "revert", LevelContent, LaneMain, GuestRestarted, DefinitionReplaced, ReadyChecked},
	}},
	{Rewire, redefines, !rolling, checksDisks, "rewiring", []variantRow{
		{plain, "rewire", LevelAdoption, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{CreateVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "create-volume", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(Undelete), "undelete", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(FromImage), "create-volume", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(FromSnapshot), "create-volume", LevelTeams, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(FromBackup), "restore", LevelDrift, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{DeleteVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "delete-volume", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{GrowVolume, noRedefinition, !rolling, ignoresDisks, "growing", []variantRow{
		{plain, "grow-volume", LevelLifecycle, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{Attach, noRedefinition, !rolling, ignoresDisks, "attaching", []variantRow{
		{plain, "attach", LevelLifecycle, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{Detach, noRedefinition, !rolling, ignoresDisks, "detaching", []variantRow{
		{plain, "detach", LevelLifecycle, LaneMain, GuestUntouched, DefinitionReplaced, ReadyUnchecked},
	}},
	{RestoreVolume, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{plain, "restore-volume", LevelTeams, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{MoveDisks, redefines, !rolling, checksDisks, "moving disks", []variantRow{
		{plain, "move-disks", LevelAdoption, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{PlaceReplica, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "place-replica", LevelDrift, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{PutBack, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "put-back", LevelDrift, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{DeliverKey, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "deliver-key", LevelFailover, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
	}},
	{CheckReady, noRedefinition, !rolling, ignoresDisks, "", []variantRow{
		{plain, "readiness check", LevelRealSize, LaneCheck, GuestUntouched, DefinitionKept, ReadyWatched},
		{kind(Lenient), "readiness check", LevelRealSize, LaneCheck, GuestUntouched, DefinitionKept, ReadyWatched},
	}},
	// levelOfFeatures raises the level of every operation that has a Backup.
	{TendBackups, noRedefinition, !rolling, checksDisks, "", []variantRow{
		{kind(VerifyBackups), "verify", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(DiscardBackups), "discard", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
		{kind(ScanBackups), "scan", LevelMain, LaneMain, GuestUntouched, DefinitionKept, ReadyUnchecked},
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
		Name: v.name, Level: v.level, Lane: v.lane, Guest: v.guest, Definition: v.definition, Readiness: v.readiness,
	}
}
