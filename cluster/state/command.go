package state

import (
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Entry is one committed log entry.
type Entry struct {
	Index uint64
	Term  uint64
	At    time.Time // the proposer's clock; see State.Time
	// ClockStepped is set if the proposer's wall clock and monotonic clock diverged by more than MaxClockJump since its
	// last entry, or while it followed.
	ClockStepped bool
	Command      Command
}

// MaxClockJump is how far a clock may step, forward or back, before purges wait.
const MaxClockJump = 10 * time.Minute

// Command is one change of the record. Exactly one field is set; the encoding says which.
type Command struct {
	Bootstrap    *Bootstrap    `json:"bootstrap,omitempty"`
	PutChunk     *PutChunk     `json:"put_chunk,omitempty"`
	Approve      *Approve      `json:"approve,omitempty"`
	SetInventory *SetInventory `json:"set_inventory,omitempty"`
	Start        *Start        `json:"start,omitempty"`
	Step         *Step         `json:"step,omitempty"`
	Finish       *Finish       `json:"finish,omitempty"`
	Retarget     *Retarget     `json:"retarget,omitempty"`
	Cancel       *Cancel       `json:"cancel,omitempty"`
	Revoke       *Revoke       `json:"revoke,omitempty"`
	Freeze       *Freeze       `json:"freeze,omitempty"`
	Purge        *Purge        `json:"purge,omitempty"`
	Restore      *RecordFound  `json:"restore,omitempty"`
	Survey       *Survey       `json:"survey,omitempty"`
	NoteImages   *NoteImages   `json:"note_images,omitempty"`
	RaiseLevel   *RaiseLevel   `json:"raise_level,omitempty"`
	CreateToken  *CreateToken  `json:"create_token,omitempty"`
	RevokeToken  *RevokeToken  `json:"revoke_token,omitempty"`
	SubmitPlan   *SubmitPlan   `json:"submit_plan,omitempty"`
	DropPlan     *DropPlan     `json:"drop_plan,omitempty"`
	SetSettings  *SetSettings  `json:"set_settings,omitempty"`
	Note         *Note         `json:"note,omitempty"`

	RevokeCertificate *RevokeCertificate `json:"revoke_certificate,omitempty"`
	Outdate           *Outdate           `json:"outdate,omitempty"`
	TakeUp            *BeginEpoch        `json:"take_up,omitempty"`
	EmptyTrash        *EmptyTrash        `json:"empty_trash,omitempty"`
	UseTokens         *UseTokens         `json:"use_tokens,omitempty"`

	CreateSession *CreateSession `json:"create_session,omitempty"`
	EndSession    *EndSession    `json:"end_session,omitempty"`
	Want          *PutObjects    `json:"want,omitempty"`
	Settle        *Settle        `json:"settle,omitempty"`

	PutAccessKey    *PutAccessKey    `json:"put_access_key,omitempty"`
	RevokeAccessKey *RevokeAccessKey `json:"revoke_access_key,omitempty"`

	HandOver        *HandOver        `json:"hand_over,omitempty"`
	Reseal          *Reseal          `json:"reseal,omitempty"`
	Refresh         *Refresh         `json:"refresh,omitempty"`
	TrashFile       *TrashFile       `json:"trash_file,omitempty"`
	IdentifyTrash   *IdentifyTrash   `json:"identify_trash,omitempty"`
	Deletion        *Deletion        `json:"deletion,omitempty"`
	SetRoll         *SetRoll         `json:"set_roll,omitempty"`
	SetFencing      *SetFencing      `json:"set_fencing,omitempty"`
	NoteFenceChecks *NoteFenceChecks `json:"note_fence_checks,omitempty"`
	NoteCephClient  *NoteCephClient  `json:"note_ceph_client,omitempty"`
	ChangePool      *ChangePool      `json:"change_pool,omitempty"`
	NoteDelivery    *NoteDelivery    `json:"note_delivery,omitempty"`
	SetSite         *SetSite         `json:"set_site,omitempty"`
	NoteFirmware    *NoteFirmware    `json:"note_firmware,omitempty"`
	NoteCommit      *NoteCommit      `json:"note_commit,omitempty"`
	NotePCI         *NotePCI         `json:"note_pci,omitempty"`
	Enroll          *Enroll          `json:"enroll,omitempty"`

	Resolve *Resolve `json:"resolve,omitempty"`

	SetConfigBlock *SetConfigBlock `json:"set_config_block,omitempty"`
	ResumeStacks   *ResumeStacks   `json:"resume_stacks,omitempty"`
	NoteReplicas   *NoteReplicas   `json:"note_replicas,omitempty"`
	NoteLayer      *NoteLayer      `json:"note_layer,omitempty"`
	MergeBase      *MergeBase      `json:"merge_base,omitempty"`

	NotePoolIdentity *NotePoolIdentity `json:"note_pool_identity,omitempty"`
	RuleOutAutostart *RuleOutAutostart `json:"rule_out_autostart,omitempty"`

	// Since levelDefaults:
	NoteCheckedBoot *NoteCheckedBoot `json:"note_checked_boot,omitempty"`
}

// Bootstrap initializes a record. It must be the first command and is refused afterwards.
type Bootstrap struct {
	ClusterID string `json:"cluster_id"`
	Fleet     string `json:"fleet"`
	Mode      Mode   `json:"mode"`
	Level     uint32 `json:"level"`
}

// PutChunk stores content-addressed data that a later Approve names.
type PutChunk struct {
	Digest string `json:"digest"`
	Data   []byte `json:"data"`
	// Sweep drops the chunks that nothing refers to, instead of storing one.
	Sweep bool `json:"sweep,omitempty"`
}

// Approve makes a new revision the desired one and commits its operations as pending. It is refused
// as stale when Base is not the stack's revision in force.
type Approve struct {
	Stack      string    `json:"stack"`
	Base       uint64    `json:"base"`
	Manifest   *Revision `json:"manifest,omitempty"` // nil: the spec did not change, only operations are added
	PlanDigest string    `json:"plan_digest"`
	// A small plan has its operations inline, in Operations. A large one has them encoded in chunks, whose digests
	// OperationChunks lists in order.
	Operations      []Operation `json:"operations,omitempty"`
	OperationChunks []string    `json:"operation_chunks,omitempty"`
	// Cancel lists pending operations that the plan makes obsolete. They are withdrawn first.
	Cancel  []string `json:"cancel,omitempty"`
	By      string   `json:"by,omitempty"`
	Request string   `json:"request"`
	// From is the origin of the request, and Plan the id of the pending plan being approved.
	From string `json:"from,omitempty"`
	Plan string `json:"plan,omitempty"`
	// Discard lists snapshots and shelved instances to move to the trash.
	Discard []spec.Address `json:"discard,omitempty"`
	// Destroy is set if a destroy asks for the discards.
	Destroy bool `json:"destroy,omitempty"`
	// Tenant is set if Stack is a tenant.
	Tenant bool `json:"tenant,omitempty"`
	// Planned is the log index of the record from which the plan was computed.
	Planned uint64 `json:"planned,omitempty"`
	// Rehashed has the old and new fingerprints of user data whose HMAC changes though its text does not.
	Rehashed [][2]Fingerprint `json:"rehashed,omitempty"`
	// SameSpec describes the files of an approval that has no Manifest.
	SameSpec *NoteCommit `json:"same_spec,omitempty"`
	// Stops are recorded or lifted together with the operations that stop or start their guests.
	Stops []SetStop `json:"stops,omitempty"`
	// EndsHold is set if the whole spec of a held stack is approved; see Restoration.
	EndsHold bool `json:"ends_hold,omitempty"`
	// Message is the reason for an approval without a Manifest; see State.StorableMessage.
	Message string `json:"message,omitempty"`
}

// SetInventory records the changed inventory of a host.
type SetInventory struct {
	Host      spec.Address `json:"host"`
	Name      string       `json:"name"`
	Inventory Inventory    `json:"inventory"`
	Claimed   bool         `json:"claimed"`
	URI       string       `json:"uri,omitempty"`  // see Host.AnsweredAt
	Boot      string       `json:"boot,omitempty"` // see Host.Boot; "" leaves that as it is
}

// Start claims a pending operation for an epoch, or hands a running one to a later epoch. A pending operation starts
// only if its dependencies are done and capacity, groups, limits and the one-operation-per-instance rule allow it.
type Start struct {
	Operation string `json:"operation"`
	Epoch     uint64 `json:"epoch"`
}

// Step records that a step of a running operation is done, with its results.
type Step struct {
	Operation string      `json:"operation"`
	Epoch     uint64      `json:"epoch"`
	Step      string      `json:"step"`
	Build     *Instance   `json:"build,omitempty"` // the instance as far as it is known now
	Backups   *BackupNews `json:"backups,omitempty"`
}

// Finish ends a running operation.
type Finish struct {
	Operation string    `json:"operation"`
	Epoch     uint64    `json:"epoch"`
	Error     string    `json:"error,omitempty"` // "" is success; see StepMoved for a migration that failed
	Build     *Instance `json:"build,omitempty"` // the instance after the operation
	// Snapshot is the snapshot that was taken.
	Snapshot *DiskSnapshot `json:"snapshot,omitempty"`
	// Left lists the disks that a failed operation may have left on a dead host, or the copies that a
	// complete MoveDisks gave up.
	Left []Disk `json:"left,omitempty"`
	// Images are the images that a Shelve made of the instance's disks.
	Images []DiskImage `json:"images,omitempty"`
	// Cached is the image that a CacheImage copied into a pool.
	Cached *CachedImage `json:"cached,omitempty"`
	// Replica is the disks that a migration onto a replica has left, if they are the new replica.
	Replica *ReplicaCopy `json:"replica,omitempty"`
}

// Retarget sends a failed create or migrate to another host. The proposer must first undo the work on the old host and
// verify that it is gone.
type Retarget struct {
	Operation string       `json:"operation"`
	Epoch     uint64       `json:"epoch"`
	To        spec.Address `json:"to"`
	Error     string       `json:"error"`              // why the last host failed
	Decision  *Decision    `json:"decision,omitempty"` // how To was chosen
	// Assignment and KeptAssignment replace those of the operation.
	Assignment     *hardware.Assignment `json:"assignment,omitempty"`
	KeptAssignment *hardware.Assignment `json:"kept_assignment,omitempty"`
}

// Cancel withdraws pending operations, all when none is named.
type Cancel struct {
	Operations []string `json:"operations,omitempty"`
	Reason     string   `json:"reason"`
	By         string   `json:"by,omitempty"`
	Request    string   `json:"request,omitempty"`
	From       string   `json:"from,omitempty"`
	// Running also accepts operations that have begun, and sets their CancelReason.
	Running bool `json:"running,omitempty"`
}

// Revoke moves a running operation to revoking, or, when Done, a revoking one to revoked: it was
// undone on its host and read back.
type Revoke struct {
	Operation string `json:"operation"`
	Epoch     uint64 `json:"epoch"`
	Done      bool   `json:"done,omitempty"`
	Reason    string `json:"reason,omitempty"`
	// Left lists the disks that the operation may have left on a dead host.
	Left []Disk `json:"left,omitempty"`
	// Moved is set if a migration reached its target nevertheless. The source files that it was to keep go to the
	// trash.
	Moved bool `json:"moved,omitempty"`
	// Resume moves a revoking operation back to running, because its guest runs on the new disks and it is finished
	// instead.
	Resume bool `json:"resume,omitempty"`
}

// Freeze marks an instance as frozen because its host cannot be determined. With Thaw it removes the mark.
type Freeze struct {
	Instance spec.Address `json:"instance"`
	Why      string       `json:"why,omitempty"`
	Thaw     bool         `json:"thaw,omitempty"`
	Stray    bool         `json:"stray,omitempty"` // see Instance.Stray
}

// Purge removes trash entries whose files were deleted. Each must have expired or been named by an EmptyTrash.
type Purge struct {
	Trash []string `json:"trash"`
	// Spared are the paths of files that stay, because they aren't the files that were given up.
	Spared []string `json:"spared,omitempty"`
	// Abandoned is set if the files stay on a host that has left the fleet for good.
	Abandoned bool `json:"abandoned,omitempty"`
}

// RecordFound records the instances, snapshots and volumes that a takeover or a recovery has found on hosts. Its field
// in Command keeps the name Restore, under which logs store it.
type RecordFound struct {
	Instances []Instance `json:"instances"`
	By        string     `json:"by,omitempty"`
	Request   string     `json:"request,omitempty"`
	From      string     `json:"from,omitempty"`
	// Known restricts the command to instances that the record has under the same address and UUID, since a revision
	// may have renamed them meanwhile.
	Known bool `json:"known,omitempty"`
	// Snapshots, Shelved and Volumes were found in pools.
	Snapshots []DiskSnapshot `json:"snapshots,omitempty"`
	Shelved   []Shelved      `json:"shelved,omitempty"`
	Volumes   []Volume       `json:"volumes,omitempty"`
	// Stops lifts the recorded stops of guests that were found running.
	Stops []SetStop `json:"stops,omitempty"`
	// Leftovers go to the trash.
	Leftovers []ReplicaLeftovers `json:"leftovers,omitempty"`
	// Spared leave the trash, because they may have a volume's last writes.
	Spared []HostedDisk `json:"spared,omitempty"`
	// Unsealed are recorded snapshots that were deleted since, and Bases the files of such that the record lacks.
	Unsealed []spec.Address `json:"unsealed,omitempty"`
	Bases    []HostedDisk   `json:"bases,omitempty"`
}

// RaiseLevel lets Apply use newer behaviour.
type RaiseLevel struct {
	Level uint32 `json:"level"`
}

// Result is the outcome of applying one command.
type Result struct {
	Index   uint64   // of the entry
	Refused *Refusal // nil if the command took effect
	First   *Request // the original request, if the command was a repeat and changed nothing
}

// Refusal explains why a command changed nothing. Programs decide on Code; Message is for people.
type Refusal struct {
	Code    RefusalCode
	Message string
}

// Error returns the message.
func (r *Refusal) Error() string { return r.Message }

// RefusalCode is the closed set of reasons to refuse.
type RefusalCode string

// The refusals.
const (
	Stale        RefusalCode = "stale"        // the base revision is not the one in force
	WrongEpoch   RefusalCode = "wrong-epoch"  // another leader has the operation
	NotReady     RefusalCode = "not-ready"    // a dependency is not done yet
	NoCapacity   RefusalCode = "no-capacity"  // the operation would overcommit the host
	GroupPolicy  RefusalCode = "group-policy" // the operation would violate its server group's policy
	LimitReached RefusalCode = "limit"        // a limit per host, per block or in total is reached
	OverQuota    RefusalCode = "quota"        // the approval would take a stack beyond its quota
	WrongOwner   RefusalCode = "wrong-owner"  // the stack belongs to a folder and not to the API, or the reverse
	WrongPhase   RefusalCode = "wrong-phase"  // the current phase does not allow the command
	Unknown      RefusalCode = "unknown"      // no such operation, chunk, ...
	Invalid      RefusalCode = "invalid"      // malformed; a bug of the proposer
)
