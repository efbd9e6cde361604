package planner

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Approval is a request to carry out a plan that the user has seen.
type Approval struct {
	Spec    *spec.Spec // the proposed spec, sealed
	Options plan.Options
	Base    uint64 // Plan.Base of the plan that the user saw
	Digest  string // Plan.Digest of that plan
	By      string
	Message string
	Commit  string
	Request string // an ID that tags all consequences; repeating it returns the first outcome
	Origin  string // where the request came from
	Pending string // id of the pending plan that this approves
	// Provenance says more about Commit and the files of Spec. It may be nil.
	Provenance *state.Provenance
}

// Tenant returns the stack that the approval is for, or "" for the host stack.
func (a Approval) Tenant() string { return cmp.Or(a.Options.Tenant, a.Spec.TenantName()) }

// Submitted is a plan that waits for manual approval.
type Submitted struct {
	Approval          // the approval that would carry it out
	Summary  string   // for people, such as "2 instances to create, 1 to terminate"
	Why      []string // why it waits, one clause per reason; see Judge
	Folder   string   // the folder that the spec was read from
}

// Approved is the outcome of an Approval.
type Approved struct {
	Plan       *plan.Plan // the recomputed plan
	Stale      bool       // Plan differs from the one that the user saw, so nothing was committed
	Repeated   bool       // the request took effect before; Plan is nil
	Revision   uint64     // the revision in force; if Repeated, the one after the first request
	Operations []string   // ids to follow: new ones and those that were under way
}

// Progress is an event or a progress report of an operation. It is not stored.
type Progress struct {
	At        time.Time
	Operation state.Operation // as recorded; its Phase shows whether it has ended
	Step      string          // the current activity: "uploading image.debian", "waiting for shutdown"
	Done      int64           // bytes; 0 of 0 when it isn't a transfer
	Total     int64
	Remaining int64 // bytes to go; exceeds Total - Done if a migrating guest dirties copied memory
	Rate      int64 // bytes/s
	DirtyRate int64 // bytes/s that a guest writes to its memory while it is migrated
	Message   string
	TimeLeft  time.Duration // of this step at the recent rate; 0 if no end is in sight
	Stalled   time.Duration // how long a stalled copy has come no nearer to its end; otherwise 0
}

// RoundStatus is how the rounds of a replica fare in a controller. It is not stored.
type RoundStatus struct {
	Waits    string // why a round that is due doesn't begin
	Error    string // why the last round has failed
	Failures int    // in a row
	// CompareError says why the last attempt to compare the replica with the disks has failed. That fails no round.
	CompareError string

	// Began is zero unless a round runs. The other fields describe that round.
	Began       time.Time
	Activity    string // such as "sending root"
	Done, Total int64  // the bytes of the activity
	Full        bool   // a disk is copied whole
	// AwaitsHost is set if Waits is about the host of the replica.
	AwaitsHost bool
}

// Check is one line of the report of `novaplan doctor`.
type Check struct {
	Host   spec.Address
	Peer   spec.Address // the second host, if the check is between two
	Name   string       // "reachable", "libvirt", "virtualisation", "pool /srv/vms", ...
	Status CheckStatus
	Detail string // the finding, with figures
	Fix    string // the command that fixes the problem
}

// CheckStatus is the outcome of a check.
type CheckStatus string

// The outcomes of a check.
const (
	CheckOK      CheckStatus = "ok"
	CheckWarning CheckStatus = "warning"
	CheckFailed  CheckStatus = "failed"
)

// GuestAddress is an IP address that a guest has on one of its NICs.
type GuestAddress struct {
	MAC  string // lower case
	IP   netip.Addr
	From string // the source: "agent", "lease" or "arp"
}
