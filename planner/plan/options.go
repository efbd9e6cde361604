package plan

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Options shape one plan. They are part of what is approved.
type Options struct {
	AllowPartial bool           // carry out the possible changes even if others are impossible
	Target       []spec.Address // take only these blocks and their dependencies from the proposed spec
	Exclude      []spec.Address // leave these blocks as they are
	// EditsOnly limits Exclude to the edits of its blocks. Their guests still leave a draining host.
	EditsOnly bool
	Destroy   bool // remove everything in the spec
	Explain   bool // fill Placement.Ranked and Rejection.Reasons; expensive
	// Leave lists the reason codes, such as ReasonFoundStopped, of drift that is not to be repaired.
	Leave []string
	// Unasked marks a plan of the drift controller, as opposed to one that a user requested.
	Unasked bool
	// LeaveHalted leaves out the rollouts that a guest has halted, as Unasked does. Watchers set it, so
	// the controller also leaves out edits made by hand, unless the settings mend those.
	LeaveHalted bool `json:"leave_halted,omitempty"`
	// Rehashed is state.Approve.Rehashed for the proposed spec. Without it, a new secrets key looks like new user data.
	Rehashed [][2]state.Fingerprint `json:"-"`
	// Hold lists the instances and hosts about which nothing is decided.
	Hold []spec.Address
	// About, if set, lists the guests and hosts that the plan is about. Every other instance is held. A plan for
	// Asks or for clients is computed from an excerpt of the fleet if it can be.
	About []spec.Address `json:"-"`
	// LeavesOthers is set if a controller runs all the time. A plan for some guests then doesn't show the approved
	// operations of others, and its command doesn't wait for them.
	LeavesOthers bool `json:"-"`
	// NoBackup lists the instances whose backup failed recently and is not to be retried yet.
	NoBackup []spec.Address
	// Asks lists one-off commands. If there are any, nothing else is decided.
	Asks []Ask
	// CutsPower marks a plan for a request through Nova's or EC2's API; see state.Operation.CutsPower.
	CutsPower bool `json:"cuts_power,omitempty"`
	// Tenant is the stack that the plan is for, or "" for the host stack. A proposed spec implies it. Addresses in the
	// other options may leave out its prefix.
	Tenant string
	// Answers holds the responses of the spec's external scheduler. See Plan.Questions.
	Answers external.Answers
	// Destinations holds the host that a reviewed plan chose for each instance. It is chosen again if it still passes
	// the filters, whatever its weight is now.
	Destinations map[spec.Address]spec.Address `json:"destinations,omitempty"`

	MakeRoom bool // other guests may move aside for a drain, an evacuation or a create
	// NoCompare lets guests move onto their replicas without comparing those with the disks first.
	NoCompare bool `json:"no_compare,omitempty"`
	// Decisions adds to the operations how their hosts were chosen, for the record. It doesn't change the digest.
	Decisions bool
	// Lose and Drain name hosts or zones that are assumed to be dead and fenced, or draining; see IsWhatIf.
	Lose, Drain []spec.Address
	// Rebalance and Roll ask for that and nothing else. They are for the host stack's applied spec.
	Rebalance *spec.Rebalance
	Roll      *RollOptions
	// Loads holds the measured load of each domain, by UUID, for a rebalance by load.
	Loads map[string]observed.Load
	// Evacuate, if set, makes the plan an evacuation and nothing else.
	Evacuate *Evacuation `json:"evacuate,omitempty"`
	// Fresh names instances and volumes, their blocks or modules, or FreshAll. They are made empty even if they could
	// come back from the trash.
	Fresh []spec.Address `json:"fresh,omitempty"`
	// RestoreAll, if set, creates the missing instances and volumes from the backups of a lost fleet, with their
	// identities, and leaves out those that have none. Whoever approves the plan vouches that the originals are off.
	RestoreAll *RestoreAll `json:"restore_all,omitempty"`
	// EmptyFor is the ID of the backup that a restore will put into the instance or volume which this plan creates. An
	// instance at the backup's own address gets the IP addresses that it had, where they are free.
	EmptyFor string `json:"empty_for,omitempty"`
	// Awaited lists the instances and volumes whose backups a scan is to find; see state.State.Awaited.
	Awaited []spec.Address `json:"awaited,omitempty"`
}

// RestoreAll says from which backups the guests and volumes of a lost fleet come back.
type RestoreAll struct {
	From string       // the folder, or the address of the pool or bucket; "" for any place
	Host spec.Address // has the local pool that is read
	Of   string       // the beginning of the lost fleet's cluster ID; needed only if several fleets have backups
	// IgnoreLocked goes on although a scan has left out newer backups that no key opens.
	IgnoreLocked bool `json:",omitempty"`
	// IgnoreUnread takes older data although a place that may have newer backups is empty or was not read.
	IgnoreUnread bool `json:",omitempty"`
}

// FreshAll stands in Options.Fresh for every instance and volume.
const FreshAll spec.Address = "all"

// Within returns the options for a tenant, with its prefix on the addresses that have none.
func (o Options) Within(tenant string) Options {
	o.Tenant = tenant
	if tenant == "" {
		return o
	}
	o.Target, o.Exclude, o.Asks = slices.Clone(o.Target), slices.Clone(o.Exclude), slices.Clone(o.Asks)
	for _, list := range [][]spec.Address{o.Target, o.Exclude} {
		for i := range list {
			list[i] = list[i].In(tenant)
		}
	}
	o.Fresh = slices.Clone(o.Fresh)
	for i, a := range o.Fresh {
		if a != FreshAll {
			o.Fresh[i] = a.In(tenant)
		}
	}
	for i := range o.Asks {
		o.Asks[i].Instance = o.Asks[i].Instance.In(tenant)
	}
	return o
}

// Ask is a one-off command for an instance, such as a reboot. It is not part of the spec, and leaves a trace only in
// the history.
type Ask struct {
	Action   AskAction
	Instance spec.Address // an instance or its block; a snapshot for discard; a volume for undelete, snapshot, restore
	Hard     bool         // for reboot and a recorded stop: cut the power
	Cold     bool         // for migrate: shut the guest down first
	// Name is the name of a new snapshot, which is generated if empty. For revert, it selects the disks in the
	// trash, by default the newest.
	// For restore, it is the ID of the backup, by default the newest. For scan-backups, it is the folder.
	Name string
	// Disk lists the only disks to take or to bring back, separated by commas. A=B puts the backup's A into B.
	Disk string
	// Host is, for migrate, the destination's address or name; "" lets the scheduler choose. For restore and
	// scan-backups, it has the local pool that is read.
	Host spec.Address
	// From is, for restore, the folder or the address of the pool that the backup must be in.
	From string
	// Snapshot is, for restore, the name of a snapshot to bring back instead of a backup; see state.TrashPrefix.
	Snapshot string
	// AllDisks makes a snapshot take all disks and volumes of its instance.
	AllDisks bool
	// Record makes a stop overrule the instance's block until it is started again; see state.RecordedStop. All asks of
	// a plan must agree on it.
	Record bool `json:",omitempty"`
	// Reason says why a recorded stop is made, or a backup is held.
	Reason string `json:",omitempty"`
	// DespiteLock records a stop although the instance is locked. It needs ByFleet.
	DespiteLock bool `json:",omitempty"`
	// ByFleet is set if the caller of a stop or start has a credential of the whole fleet; see state.RecordedStop.
	ByFleet bool `json:",omitempty"`
	// Replica makes a restore start an instance of a fenced host on its replica, instead of taking a backup.
	Replica bool `json:",omitempty"`
	// Download makes a snapshot the temporary copy of Disk; see state.DiskSnapshot.
	Download bool `json:",omitempty"`
}

// AskAction is the kind of a one-off command.
type AskAction string

// The one-off commands.
const (
	AskReboot  AskAction = "reboot"
	AskMigrate AskAction = "migrate"
	AskRebuild AskAction = "rebuild"
	// AskUndelete restores a terminated instance or a deleted volume that is in the spec again.
	AskUndelete AskAction = "undelete"
	// AskConfirm and AskRevert end an unconfirmed resize. If there is none, AskRevert undoes a rebuild or restore.
	AskConfirm  AskAction = "confirm"
	AskRevert   AskAction = "revert"
	AskSnapshot AskAction = "snapshot"
	AskDiscard  AskAction = "discard"
	// AskMoveSnapshot brings a snapshot to the disks that it was taken of, or to Host.
	AskMoveSnapshot AskAction = "move-snapshot"

	// AskBackup makes a backup now, where the instance's backup block says. AskRestore brings one back.
	AskBackup  AskAction = "backup"
	AskRestore AskAction = "restore"
	// These four are about the address backup.ID.
	AskVerifyBackup  AskAction = "verify-backup"
	AskDiscardBackup AskAction = "discard-backup"
	AskHoldBackup    AskAction = "hold-backup"
	AskReleaseBackup AskAction = "release-backup"
	// AskScanBackups records the backups in a pool, on Host unless it is shared. With the address of ScannedFolder, it
	// records those in the folder Name.
	AskScanBackups AskAction = "scan-backups"
)

// AskActions lists all one-off commands.
var AskActions = []AskAction{
	AskReboot, AskMigrate, AskRebuild, AskUndelete, AskConfirm, AskRevert, AskSnapshot, AskDiscard,
	AskBackup, AskRestore, AskVerifyBackup, AskDiscardBackup, AskScanBackups, AskStart, AskStop, AskMoveSnapshot,
	AskHoldBackup, AskReleaseBackup,
}

// ScannedFolder is the address of an AskScanBackups for a folder.
const ScannedFolder spec.Address = "backup.folder"
