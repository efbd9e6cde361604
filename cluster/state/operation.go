package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Kind says how an action is done: how a migration moves an instance, how a reboot ends the guest. A retry may change
// the target, never the kind.
type Kind string

// The kinds of migration.
const (
	Live             Kind = "live"     // running, by the hypervisor; disks too when the pool is local
	Cold             Kind = "cold"     // off at both ends
	Evacuate         Kind = "evacuate" // the source is dead
	RebuildElsewhere Kind = "rebuild"  // the source and its disks are lost; new disks are built from the image
)

// FromDead reports whether a migration's source is a fenced host.
func (k Kind) FromDead() bool { return k == Evacuate || k.LeavesDisks() }

// LeavesDisks reports whether a migration gives the instance new disks, because its own are on a fenced host.
func (k Kind) LeavesDisks() bool { return k == RebuildElsewhere || k == RestoreElsewhere }

// Undelete is the kind of a create that restores a terminated instance or a deleted volume from the trash.
const Undelete Kind = "undelete"

// Unshelve is the kind of a create that restores a shelved instance from its images.
const Unshelve Kind = "unshelve"

// Revertible is the kind of a resize that keeps copies of the old disks until it is confirmed or reverted.
const Revertible Kind = "keeping"

// Hot is the kind of a resize during which the guest keeps running. No resource may shrink, and the domain must have
// room to grow.
const Hot Kind = "hot"

// Returns reports whether a create restores an earlier instance or volume.
func (k Kind) Returns() bool { return k == Undelete || k == Unshelve }

// The kinds of reboot, as Nova has them.
const (
	Soft Kind = "soft" // the guest shuts down; see State.ShutdownOf
	Hard Kind = "hard" // its power is cut
)

// ForRestart is the kind of a Stop that shuts a guest down ahead of its restart, so that volumes, NICs and media can be
// taken from it in between. The guest doesn't count as stopped. The restart has Operation.WasOn.
const ForRestart Kind = "for-restart"

// StepRoute is the step of a live migration that tests the way of its data. Its progress messages are warnings.
const StepRoute = "route"

// StepWarning marks a progress message as a warning. It is never committed.
const StepWarning = "warning"

// StepNote marks a progress message that commands print. It is never committed.
const StepNote = "note"

// StepForced is committed by an operation that cut the power of a guest which didn't shut down in time.
const StepForced = "forced"

// StepUnverified is committed by a backup if an older one that was due for verification is unread or damaged.
const StepUnverified = "unverified"

// StepPlug is committed before a resize hot-plugs memory and vCPUs. From then on the guest may have them.
const StepPlug = "plugging"

// StepPlugRefused is committed after StepPlug if the host definitely refused and the guest was observed unchanged.
const StepPlugRefused = "plugging refused"

// StepGrow is committed before a resize grows disks. From then on they may be larger, even if the resize fails.
const StepGrow = "growing"

// StepMoved is committed once a migrating instance exists only at its target. It stays there even if a later step
// fails.
const StepMoved = "moved"

// Phase is the stage that an operation has reached.
type Phase string

// The phases: pending -> running -> done | failed | cancelled, running -> revoking -> revoked.
const (
	Pending   Phase = "pending"
	Running   Phase = "running"
	Done      Phase = "done"
	Failed    Phase = "failed"
	Cancelled Phase = "cancelled"
	Revoking  Phase = "revoking"
	Revoked   Phase = "revoked"
)

// Final reports whether nothing more will happen to the operation.
func (p Phase) Final() bool { return p == Done || p == Failed || p == Cancelled || p == Revoked }

// Reason is the cause of a change: an enumerated code and a sentence with figures.
type Reason struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Operation is one action on an instance, volume or host, together with its progress.
type Operation struct {
	ID       string       `json:"id"` // see OperationID; assigned by the planner, unique in the record
	Action   Action       `json:"action"`
	Instance spec.Address `json:"instance,omitempty"` // "" for host actions
	From     spec.Address `json:"from,omitempty"`
	To       spec.Address `json:"to,omitempty"`
	Kind     Kind         `json:"kind,omitempty"`
	Reason   Reason       `json:"reason"`
	After    []string     `json:"after,omitempty"` // ids of its dependencies
	Block    spec.Address `json:"block,omitempty"` // whose update limit applies; "" if no guest is interrupted

	// Unit is the affinity group that a migration helps to move as a whole. Only such a migration may separate an
	// instance from its group, or join the members that have already moved.
	Unit spec.Address `json:"unit,omitempty"`

	// Barrier is the subject of that action. It is no block's address, and says which stack owns the operation.
	Barrier spec.Address `json:"barrier,omitempty"`

	// Named is set on a migration or a move of a snapshot whose destination somebody has named, so that no other is tried.
	Named bool `json:"named,omitempty"`

	// CutsPower is set if a client of Nova's or EC2's API has asked for the operation. Such clients expect that a guest
	// which doesn't shut down in time loses its power. A stop of the kind ForRestart also has it if its restart would
	// cut the power. It needs levelDefaults.
	CutsPower bool `json:"cuts_power,omitempty"`
	// WasOn is set on a restart whose guest was shut down by a stop of the kind ForRestart, which is among its After.
	// WhileOff is set on an operation that takes something from a guest after its shutdown, and so must not find it
	// running. Both need levelDefaults.
	WasOn    bool `json:"was_on,omitempty"`
	WhileOff bool `json:"while_off,omitempty"`
	// Resumes is set on a start whose guest was planned to go on from saved memory. It only names the operation, and
	// needs levelDefaults.
	Resumes bool `json:"resumes,omitempty"`

	// Build is the resulting instance, for actions that define one, such as create, rebuild, rescue and unrescue.
	Build *Instance `json:"build,omitempty"`
	// Size is the allocation at To for a create or migration, and the new size for a resize. Pool holds the disks of a
	// migration, or receives the images of a shelve.
	Size Size `json:"size,omitzero"`
	Pool Pool `json:"pool,omitzero"`

	// For a resize, Flavor is the new flavor, Spare is the amount by which the instance stays larger than that, and Was
	// is the previous size, set when the operation starts.
	Flavor spec.Address `json:"flavor,omitempty"`
	Spare  Size         `json:"spare,omitzero"`
	Was    Size         `json:"was,omitzero"`
	// Keep is how long a cold migration between local pools keeps the source files. Zero deletes them at once.
	Keep time.Duration `json:"keep,omitempty"`
	// KeepsSource makes a cold migration wait to be confirmed; see KeptSource. Reverts is set on the cold migration or
	// evacuation that returns there. Its Size is zero, because the room is held already.
	KeepsSource bool `json:"keeps_source,omitempty"`
	Reverts     bool `json:"reverts,omitempty"`
	// FromReplica makes an unshelve read Shelved.Replica.
	FromReplica bool `json:"from_replica,omitempty"`
	// OntoReplica is set on a migration to the host of the instance's Replica, whose files become its disks. A live or
	// cold one sends the difference first, and a RestoreElsewhere takes them as they are. Size lacks those disks, whose
	// room is held already.
	OntoReplica bool `json:"onto_replica,omitempty"`
	// Compares makes a live or cold migration compare all of that replica with the disks first. Doubt is what a person
	// has accepted with a failover; see State.StartableReplica.
	Compares bool   `json:"compares,omitempty"`
	Doubt    string `json:"doubt,omitempty"`
	// DataAt is the time of the replica on which a failover starts its guest. It is set when the operation starts.
	DataAt time.Time `json:"data_at,omitzero"`
	// Firmware names the FirmwareAside copy that a reboot gives its guest.
	Firmware string `json:"firmware,omitempty"`
	// Recovery may be set for a rebuild, a restore or a RecreateDomain.
	Recovery *Recovery `json:"recovery,omitempty"`
	// Setup, if set, is the setup that a Redefine gives the instance.
	Setup *Setup `json:"setup,omitempty"`
	// Key is the key of a DeliverKey, without Former.
	Key *DeliveredKey `json:"key,omitempty"`
	// Token is in the names of the logical volumes that a plain create makes. It is set when the operation starts.
	Token string `json:"token,omitempty"`
	// Cargo is set when the operation starts.
	Cargo []PoolReservation `json:"cargo,omitempty"`
	// Image is the image that a CacheImage precaches.
	Image spec.Address `json:"image,omitempty"`
	// Snapshot is what the operation creates, if it IsSnapshot.
	Snapshot *DiskSnapshot `json:"snapshot,omitempty"`
	// Move is set for a MoveSnapshot.
	Move *SnapshotMove `json:"move,omitempty"`
	// Backup is set for the kinds of operation that make, restore or tend backups in a store.
	Backup *BackupJob `json:"backup,omitempty"`
	// Volume is the resulting volume of a volume action.
	Volume *Volume `json:"volume,omitempty"`
	// ReadOnly is set if an Attach keeps the guest from writing to the volume.
	ReadOnly bool `json:"read_only,omitempty"`
	// Buses has the Attached.Bus that an Attach or a Redefine gives to volumes, by their UUIDs.
	Buses map[string]string `json:"buses,omitempty"`
	// Trash is the id of the trash entry whose root disk a revert of a rebuild restores.
	Trash string `json:"trash,omitempty"`
	// Swaps, if set, are all the disks that such a revert brings back instead.
	Swaps []Swap `json:"swaps,omitempty"`
	// Decision says how To was chosen. It goes to State.Placements when the operation ends.
	Decision *Decision `json:"decision,omitempty"`
	// Overrules is set if a drain needs the operation although a tenant's block speaks against it.
	Overrules bool `json:"overrules,omitempty"`
	// Assignment is the hardware that the instance holds after a create, migration or resize. KeptAssignment replaces
	// Kept.Assignment after a migration.
	Assignment     *hardware.Assignment `json:"assignment,omitempty"`
	KeptAssignment *hardware.Assignment `json:"kept_assignment,omitempty"`

	Phase    Phase          `json:"phase"`
	Epoch    uint64         `json:"epoch,omitempty"` // raft term that claimed it
	Steps    []string       `json:"steps,omitempty"` // done, in order
	Attempt  int            `json:"attempt,omitempty"`
	Tried    []spec.Address `json:"tried,omitempty"` // hosts that it failed on
	Request  string         `json:"request"`
	Revision uint64         `json:"revision"`
	Error    string         `json:"error,omitempty"`
	Approved time.Time      `json:"approved,omitzero"`
	Started  time.Time      `json:"started,omitzero"`
	Ended    time.Time      `json:"ended,omitzero"`
	// Wanted is the instance's Desired.Wanted at the start of a rebuild or resize whose guest is watched.
	Wanted Fingerprint `json:"wanted,omitempty"`
	// CancelReason is set if a user cancelled the operation after it had begun. It then ends as revoked, unless it is
	// past its point of no return.
	CancelReason string `json:"cancel_reason,omitempty"`
}

// hasStep reports whether a step was committed.
func (o *Operation) hasStep(step string) bool { return slices.Contains(o.Steps, step) }

// Moved reports whether a migration has brought its instance to the target. That includes a migration that failed
// because the guest did not start there.
func (o *Operation) Moved() bool {
	return o.Action == Migrate && (o.Phase == Done || o.Phase == Failed && o.hasStep(StepMoved))
}

// Subject returns the operation's instance, or else its volume, or else its host. Only one operation at a time may run
// on a subject. A released backup is a subject of its own.
func (o *Operation) Subject() spec.Address {
	if o.IsReleased() {
		return o.Backup.Released.address()
	}
	if o.Instance != "" {
		return o.Instance
	}
	if o.Volume != nil {
		return o.Volume.Address
	}
	if o.Backup != nil {
		return o.Backup.Subject
	}
	if o.Move != nil {
		return o.Move.Snapshot.Address
	}
	return cmp.Or(o.To, o.From, o.Barrier)
}

// OperationID is the id of the n-th operation (from 1) of the next plan of st: "<approval>-<n>".
// Two plans made from one version of the record give the same ids, so the second is refused as
// stale.
func OperationID(st State, n int) string {
	return strconv.FormatUint(st.Approvals+1, 10) + "-" + strconv.Itoa(n)
}

// CompareIDs orders operations as they were approved: "2-10" is after "2-9".
func CompareIDs(a, b string) int {
	aMajor, aMinor := SplitID(a)
	bMajor, bMinor := SplitID(b)
	return cmp.Or(cmp.Compare(aMajor, bMajor), cmp.Compare(aMinor, bMinor), cmp.Compare(a, b))
}

// SplitID returns the number of an operation's approval, and its position in that plan.
func SplitID(id string) (approval, n uint64) {
	head, tail, _ := strings.Cut(id, "-")
	approval, _ = strconv.ParseUint(head, 10, 64)
	n, _ = strconv.ParseUint(tail, 10, 64)
	return approval, n
}
