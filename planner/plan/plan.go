package plan

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// Plan describes what would be done, and why. Equal inputs give equal plans, byte for byte.
type Plan struct {
	Base    uint64 // the stack's revision that it starts from
	Changes []Change
	// Unplaced are instances that fit nowhere, or that a refused drain leaves where they are.
	Unplaced []Unplaced
	Errors   []Message // changes that are impossible; apply asks before it does the rest
	Warnings []Message
	Summary  Summary
	LeftOut  []LeftOut  // the hosts that Summary.Unseen counts
	Outdated []Outdated // they make no plan non-empty
	Rollouts []Rollout
	// InForce is set if nothing of a proposed spec can be done, but that spec is applied already.
	InForce bool `json:",omitempty"`

	Operations []state.Operation // the new operations that an approval commits, in order
	Cancel     []string          // IDs of obsolete pending operations, which are withdrawn first
	Discard    []spec.Address    // snapshots and shelved instances that are no longer wanted
	Freeze     []state.Freeze    // instances whose host is uncertain, to be recorded at once
	Digest     string            // a hash of Operations, Cancel and Discard without their explanations

	// Stops are the recorded stops that an approval sets or lifts. Each has a line in Changes, and is part of Digest.
	Stops []state.SetStop `json:",omitempty"`

	// Answers holds the answers of the external scheduler that the plan rests on. In Options they reproduce it.
	Answers external.Answers
	// Questions is set if answers are missing. The plan is then blocked, and is to be computed again with them.
	Questions *external.Call

	Survival *Survival // set if the spec's survive block was checked
	Balance  *Balance  // set for a rebalance
	Waves    []Wave    // set for a new roll
	// Foreseen holds the migrations that prove the waves, in order. They are judged like Operations, but not approved.
	Foreseen []state.Operation
}

// LeftOut is a host that couldn't be read, so that the plan decides nothing about it or its guests.
type LeftOut struct {
	Address  spec.Address
	Name     string
	Spoke    string // what gave a sign of life: "libvirt", "address" or ""
	TimedOut string // the timeout that passed: "connect", "read", "measure" or ""
	Serviced bool   // a drain or a roll has emptied it, so it may well be off
}

// Blocked returns the first error that forbids approving the plan, even in part, or nil.
func (p *Plan) Blocked() *Message {
	for i := range p.Errors {
		if p.Errors[i].Blocks {
			return &p.Errors[i]
		}
	}
	return nil
}

// Empty reports whether the plan has no changes, no operations and nothing to withdraw.
func (p *Plan) Empty() bool {
	return len(p.Changes) == 0 && len(p.Operations) == 0 && len(p.Cancel) == 0
}

// Change is one line of a plan: an action on one instance, host, volume or other object.
type Change struct {
	Address    spec.Address
	Name       string // the display name
	Action     ChangeAction
	From, To   spec.Address // hosts, for moves and placements
	Kind       state.Kind   // the variant of the operation, such as a live migration
	Reason     state.Reason
	Details    []string // "flavor m1.small", "disk 20 GiB", "address 10.20.1.5", ...
	Facts      Facts    `json:",omitzero"`
	Interrupts bool     // the guest notices
	Attributes []AttributeChange
	Bytes      int64    // the estimated bytes of a move or upload; 0 if none or unknown
	Operations []string // ids, in order
	Placement  *placement.Placement

	Weakens      []string // for each protection that it weakens, the consequence
	Irreversible string   // why no later plan can take it back, if that is so
	Anew         bool     // it is created without the data that its address once had
	LosesEdits   bool     `json:",omitempty"` // see DropsEdits
	// Overcommits is set if the guest is created or grows on a host that the plan leaves beyond its real memory, and
	// for which no ram_allocation_ratio is written.
	Overcommits bool `json:",omitempty"`
}

// Routine reports whether the change is recurring work that the spec asks for, such as a backup, rather than a sign
// that something is wrong.
func (ch *Change) Routine() bool {
	return ch.Action == ActScheduledCopy || ch.Action == ActPrecache || ch.Reason.Code == ReasonWindow
}

// IsBlockEdit reports whether the change is an edit of the spec that causes no work of its own.
func (ch *Change) IsBlockEdit() bool {
	return ch.Reason.Code == ReasonBlockAdded || ch.Reason.Code == ReasonBlockEdited ||
		ch.Reason.Code == ReasonBlockRemoved
}

// ChangeAction is the verb that a plan prints for a change.
type ChangeAction string

// The actions of changes. Those on hosts, images and settings affect only the record and the image cache.
const (
	ActCreate           ChangeAction = "create"
	ActTerminate        ChangeAction = "terminate"
	ActMigrateLive      ChangeAction = "live-migrate"
	ActMigrateCold      ChangeAction = "cold-migrate"
	ActEvacuate         ChangeAction = "evacuate"
	ActRebuildElsewhere ChangeAction = "rebuild-elsewhere" // its disks are lost with its host
	ActStart            ChangeAction = "start"
	ActStop             ChangeAction = "stop"
	ActPause            ChangeAction = "pause"
	ActResume           ChangeAction = "resume"
	ActSuspend          ChangeAction = "suspend"
	ActRestart          ChangeAction = "restart"
	ActReboot           ChangeAction = "reboot"      // asked for by a command
	ActRebuild          ChangeAction = "rebuild"     // a new root disk
	ActCheckReady       ChangeAction = "check-ready" // look whether a guest that was away is ready by now
	ActRescue           ChangeAction = "rescue"      // boot from a rescue disk
	ActUnrescue         ChangeAction = "unrescue"
	ActConfirm          ChangeAction = "confirm"        // drop the disk copies from before a resize
	ActRevert           ChangeAction = "revert"         // return to the disks and size from before a resize
	ActRevertRebuild    ChangeAction = "revert-rebuild" // return to the root disk from before a rebuild
	ActUpdate           ChangeAction = "update"         // no interruption
	ActRecreateDomain   ChangeAction = "restore"        // the domain is missing: defined again from its disks
	ActForget           ChangeAction = "forget"
	ActAdopt            ChangeAction = "adopt"         // a guest that is there already; it notices nothing
	ActMove             ChangeAction = "rename"        // a moved block: only the address changes
	ActContinue         ChangeAction = "continue"      // an approved operation that is not finished yet
	ActClaim            ChangeAction = "claim"         // of a host
	ActUnclaim          ChangeAction = "unclaim"       // of a host that left the spec
	ActSnapshotOrBackup ChangeAction = "snapshot"      // any snapshot or backup but a scheduled one
	ActScheduledCopy    ChangeAction = "backup"        // a scheduled backup or snapshot
	ActPrecache         ChangeAction = "precache"      // copy an image to hosts ahead of use
	ActDiscard          ChangeAction = "discard"       // of a snapshot
	ActMoveSnapshot     ChangeAction = "move-snapshot" // to another host or pool
	ActShelve           ChangeAction = "shelve"        // turn its disks into images and free its host
	ActUpload           ChangeAction = "upload"        // copy an image on first use, as a step of another operation

	ActRestoreBackup ChangeAction = "restore-backup" // replace disks by those of a backup
	ActHoldBackup    ChangeAction = "hold-backup"
	ActReleaseBackup ChangeAction = "release-backup"
	ActVerifyBackup  ChangeAction = "verify-backup"
	ActScanBackups   ChangeAction = "scan-backups"

	ActPlaceReplica ChangeAction = "place-replica" // choose the host that has the replica of an instance's disks
	ActDropReplica  ChangeAction = "drop-replica"

	ActCopyShelvedImages ChangeAction = "replicate" // copy the images of a shelved instance to a second host

	ActCreateVolume ChangeAction = "create-volume"
	ActDeleteVolume ChangeAction = "delete-volume"
	ActGrowVolume   ChangeAction = "grow-volume"
	ActMoveDisks    ChangeAction = "move-disks" // of an instance, or a volume, to another pool
	ActAttach       ChangeAction = "attach"     // a volume
	ActDetach       ChangeAction = "detach"
)

// AttributeChange is the old and new value of one attribute.
type AttributeChange struct {
	Name     string
	Old, New string
}

// Unplaced is an instance that cannot be placed, moved or resized as the spec wants.
type Unplaced struct {
	Address   spec.Address
	Reason    state.Reason
	Placement *placement.Placement
	Source    spec.Source
}

// Message is an error or warning of a plan.
type Message struct {
	Code    string
	Address spec.Address
	Summary string   // one line
	Detail  []string // further lines: reasons, what to do
	Source  spec.Source
	// Blocks means that the proposed spec must not be approved, because the protection behind this error would be lost
	// with the revision that it replaces. See Plan.Blocked.
	Blocks bool
	// Unreached marks a warning that something stays other than the spec says, with neither a change nor an error.
	Unreached bool `json:",omitempty"`
	// Remedy repeats the advice in Detail for programs. It is zero for most messages.
	Remedy Remedy `json:",omitzero"`
	// Cluster is the ID of the other cluster, for CodeHostForeign and CodeOtherCluster.
	Cluster string `json:",omitempty"`
}

// Summary holds the totals of a plan.
type Summary struct {
	Create, Terminate, Live, Cold, Evacuate, Change, Restart, Interrupt, Unplaced, Hosts, Instances int

	Existing int // the number of instances before the plan is carried out
	Unseen   int // unobserved hosts; if there are any, "no changes" is not certain
	Seconds  int // the estimated duration, or 0 if unknown
	Bytes    int64

	Rebuild       int // instances that get a new root disk
	DeleteVolumes int
	LostDisks     int // disks of instances and volumes that are replaced or go to the trash
}
