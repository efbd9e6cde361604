package plan

import "github.com/novaplan/novaplan/spec"

// Evacuation restricts a plan to bringing back the guests of fenced hosts, of all stacks.
type Evacuation struct {
	Of []spec.Address `json:"of"`           // hosts or instances
	To spec.Address   `json:"to,omitempty"` // the destination; "" lets the scheduler choose
}

// The causes for which a guest waits for its dead host.
const (
	WaitsTied      = "tied-to-host" // it is pinned, or needs a device of its host
	WaitsAutostart = "autostart"    // its host would start it a second time
	WaitsPower     = "may-be-on"    // its host may only be cut off, and its disks have no lock
	WaitsLocal     = "local-disks"
	WaitsBackup    = "no-backup" // it is to be restored, but can't be
	WaitsReplica   = "replica"   // it has a replica, but may not start on it unasked
	WaitsProtected = "protected" // it is locked or has prevent_destroy, and would be rebuilt
	WaitsTooOld    = "too-old"   // its newest data lacks more than the max_age of its replica block
	WaitsRoom      = "no-room"   // no other host passes the filters
	WaitsUnsettled = "unsettled" // it is frozen, has no block, or may be on another host

	WaitsReplicaHost = "replica-host" // the host of its replica is silent, or takes no guests
)
