package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Action is what an operation does.
type Action string

// The actions. Each has one file in reconcile/operation.
const (
	Create        Action = "create"    // build and start (or leave off) at To
	Terminate     Action = "terminate" // stop, undefine, disks to the trash, at From
	Migrate       Action = "migrate"   // From -> To, Kind says how
	StartUp       Action = "start"     // boot what is off, XML rebuilt
	Stop          Action = "stop"      // ACPI, then hard
	Pause         Action = "pause"
	Resume        Action = "resume"
	Suspend       Action = "suspend"  // managed save
	Redefine      Action = "redefine" // put the definition right; the guest is not interrupted
	RestoreDomain Action = "restore"  // define and start again from the recorded disks: the domain is missing
	CacheImage    Action = "cache"    // bring Image into Pool of To before anything is built from it
	ClaimHost     Action = "claim"    // of a host: To
	Unclaim       Action = "unclaim"  // of a host that left the spec: From
	Forget        Action = "forget"   // leave the guest alone, drop the record and the stamp
	Reboot        Action = "reboot"   // Kind says how
	Resize        Action = "resize"   // give it another size where it is
	TakeSnapshot  Action = "snapshot" // make an image of the root disk, where the instance is
	Rebuild       Action = "rebuild"  // a new root disk from the image, the old one to the trash
	Rescue        Action = "rescue"   // boot from a fresh disk, its own root disk second
	Unrescue      Action = "unrescue" // boot from its own root disk again, the fresh one to the trash
	Shelve        Action = "shelve"   // its disks become images in Pool, and its host is rid of it
	Confirm       Action = "confirm"  // of a resize: what was kept from before goes to the trash
	// back to the disks and the size from before a resize, or to the root disk from before a rebuild
	Revert Action = "revert"

	// Of volumes: Volume is the record as it will be, Instance the one that has or gets it.
	CreateVolume Action = "create-volume" // at To
	DeleteVolume Action = "delete-volume" // its file goes to the trash
	GrowVolume   Action = "grow-volume"
	Attach       Action = "attach"
	Detach       Action = "detach"
)

// ExchangesDisks reports whether an action gives an instance other disks. Until it is done, the instance is what it
// was.
func (a Action) ExchangesDisks() bool {
	return a == Rebuild || a == Rescue || a == Unrescue || a == Revert
}

// Redefines reports whether an action gives an instance another definition where it is, and so its next generation.
func (a Action) Redefines() bool {
	switch a {
	case Redefine, RestoreDomain, Resize, Rebuild, Rescue, Unrescue, Confirm, Revert:
		return true
	}
	return false
}

// Kind says how an action is done: how a migration moves an instance, how a reboot ends the guest. A retry may change
// the target, never the kind.
type Kind string

// The kinds of migration.
const (
	Live             Kind = "live"     // running, by the hypervisor; disks too when the pool is local
	Cold             Kind = "cold"     // off at both ends
	Evacuate         Kind = "evacuate" // the source is dead
	RebuildElsewhere Kind = "rebuild"  // the source is dead, and the disks with it: new ones are made from the image
)

// FromDead reports whether a migration is one from a host that is said to be off.
func (k Kind) FromDead() bool { return k == Evacuate || k == RebuildElsewhere }

// Undelete is the kind of a create that brings a terminated instance back, on the disks that the trash has of it, or a
// deleted volume.
const Undelete Kind = "undelete"

// Unshelve is the kind of a create that brings a shelved instance back, with what its images hold.
const Unshelve Kind = "unshelve"

// Keeping is the kind of a resize that keeps copies of the disks as they were, until somebody confirms or reverts it.
const Keeping Kind = "keeping"

// Hot is the kind of a resize of a guest that runs on: nothing of it gets less, and its machine has room for more.
const Hot Kind = "hot"

// Returns reports whether a create brings back what there was before.
func (k Kind) Returns() bool { return k == Undelete || k == Unshelve }

// The kinds of reboot, as Nova has them.
const (
	Soft Kind = "soft" // the guest shuts down, or is cut off when it doesn't in time
	Hard Kind = "hard" // its power is cut
)

// StepForced is committed by an operation that cut the power of a guest which didn't shut down in time.
const StepForced = "forced"

// StepPlug is committed by a resize before it gives a running guest more memory and vCPUs: from then on it may have
// them.
const StepPlug = "plugging"

// StepPlugRefused is committed after StepPlug when the host has refused that clearly and the guest was seen to have no
// more than before.
const StepPlugRefused = "plugging refused"

// StepGrow is committed by a resize before it grows disks: from then on they may be larger, whatever becomes of it.
const StepGrow = "growing"

// StepMoved is committed by a migration once the instance is at its target and nowhere else: whatever fails later, that
// is where it is.
const StepMoved = "moved"

// Phase of an operation.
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

// Reason is why something happens: an enumerated code and a sentence with figures.
type Reason struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Operation is something being done, or about to be.
type Operation struct {
	ID       string       `json:"id"` // see OperationID; assigned by the planner, unique in the record
	Action   Action       `json:"action"`
	Instance spec.Address `json:"instance,omitempty"` // "" for host actions
	From     spec.Address `json:"from,omitempty"`
	To       spec.Address `json:"to,omitempty"`
	Kind     Kind         `json:"kind,omitempty"`
	Reason   Reason       `json:"reason"`
	After    []string     `json:"after,omitempty"` // ids that must be done before
	Block    spec.Address `json:"block,omitempty"` // whose update limit it counts against, "" when it interrupts nobody

	// Of a migrate that is part of moving an affinity group as a whole: the group. Only such a migrate may leave
	// the others behind, or join those that went before.
	Unit spec.Address `json:"unit,omitempty"`

	// Of a create, a rebuild, and of rescuing and its end: the record it makes. Of others: nil.
	Build *Instance `json:"build,omitempty"`
	// Of a create or migrate: what it takes at To, and of a migrate the pool that its disks are in. Of a resize: what
	// the instance has afterwards. Of a shelving: the pool that its images go to.
	Size Size `json:"size,omitzero"`
	Pool Pool `json:"pool,omitzero"`

	// Of a resize: the flavor that it is for, how much larger disks stay than that says, and, once it began, the size
	// before.
	Flavor spec.Address `json:"flavor,omitempty"`
	Spare  Size         `json:"spare,omitzero"`
	Was    Size         `json:"was,omitzero"`
	// Of a cold migrate with disks in a local pool: how long the source's files are kept once it is done; 0: they are
	// deleted at once.
	Keep time.Duration `json:"keep,omitempty"`
	// Of an image that is kept ready: which one.
	Image spec.Address `json:"image,omitempty"`
	// Of a snapshot: what it makes.
	Snapshot *DiskSnapshot `json:"snapshot,omitempty"`
	// Of what is done to a volume: see the actions.
	Volume *Volume `json:"volume,omitempty"`
	// Of a revert that takes a rebuild back: the id of the root disk in the trash.
	Trash string `json:"trash,omitempty"`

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
}

// did reports whether a step was committed.
func (o *Operation) did(step string) bool { return slices.Contains(o.Steps, step) }

// Moved reports whether a migration has brought its instance to its target. One that failed all the same has done so
// when the guest doesn't start there.
func (o *Operation) Moved() bool {
	return o.Action == Migrate && (o.Phase == Done || o.Phase == Failed && o.did(StepMoved))
}

// Subject is what only one operation at a time may work on: the instance, the volume that none has, or the host
// of a claim.
func (o *Operation) Subject() spec.Address {
	if o.Instance != "" {
		return o.Instance
	}
	if o.Volume != nil {
		return o.Volume.Address
	}
	if o.To != "" {
		return o.To
	}
	return o.From
}

// OperationID is the id of the n-th operation (from 1) of the next plan of st: "<approval>-<n>".
// Two plans made from one version of the record give the same ids, so the second is refused as
// stale.
func OperationID(st State, n int) string {
	return strconv.FormatUint(st.Approvals+1, 10) + "-" + strconv.Itoa(n)
}

// CompareIDs orders operations as they were approved: "2-10" is after "2-9".
func CompareIDs(a, b string) int {
	aMajor, aMinor := splitID(a)
	bMajor, bMinor := splitID(b)
	return cmp.Or(cmp.Compare(aMajor, bMajor), cmp.Compare(aMinor, bMinor), cmp.Compare(a, b))
}

func splitID(id string) (approval, n uint64) {
	head, tail, _ := strings.Cut(id, "-")
	approval, _ = strconv.ParseUint(head, 10, 64)
	n, _ = strconv.ParseUint(tail, 10, 64)
	return approval, n
}
