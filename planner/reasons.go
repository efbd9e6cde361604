package planner

// The codes of reasons: why something happens to an instance or host, or why it doesn't. A code is
// for programs and never changes its meaning; the message beside it is for people.
const (
	ReasonNew = "new" // in the spec, not in the record
	// the same, and the trash has a volume of that name, or an instance that somebody wanted back
	ReasonSuccessor      = "successor"
	ReasonRemoved        = "removed"          // in the record, no longer in the spec
	ReasonForgotten      = "forgotten"        // removed { destroy = false }
	ReasonDestroy        = "destroy"          // destroy was asked for
	ReasonMoved          = "moved"            // a moved block gives it a new address
	ReasonResize         = "resize"           // its flavor gives it another size
	ReasonStateChanged   = "state-changed"    // the spec wants another state
	ReasonHostDrain      = "host-drain"       // its host is draining
	ReasonHostFenced     = "host-fenced"      // its host is said to be off
	ReasonZoneChanged    = "zone-changed"     // its host isn't in the zone that is wanted now
	ReasonPinChanged     = "pin-changed"      // it is pinned to another host now
	ReasonGroupPolicy    = "group-policy"     // its host breaks the policy of its group now
	ReasonHint           = "host-hint"        // its host isn't right by its same_host or different_host
	ReasonGroupMove      = "group-move"       // its affinity group moves as a whole
	ReasonHop            = "hop"              // it makes room for a swap that has no other way
	ReasonFoundStopped   = "found-stopped"    // drift: the domain is off
	ReasonFoundCrashed   = "found-crashed"    // drift: the guest crashed
	ReasonFoundPaused    = "found-paused"     // drift: its vCPUs are stopped
	ReasonFoundIOError   = "found-io-error"   // the same, because it couldn't write to its disk
	ReasonFoundSaved     = "found-saved"      // drift: its memory is saved and it is off
	ReasonFoundRunning   = "found-running"    // drift: it runs and should not
	ReasonFoundMissing   = "found-missing"    // drift: the domain is gone
	ReasonFoundChanged   = "found-changed"    // drift: the domain was redefined
	ReasonFoundUnclaimed = "found-unclaimed"  // drift: our claim is gone from a host
	ReasonSettings       = "settings"         // only what is recorded of it changes
	ReasonUnclaimedHost  = "unclaimed-host"   // a host of the spec that nobody owns
	ReasonHostRemoved    = "host-removed"     // an empty host left the spec
	ReasonApproved       = "approved"         // decided before, not finished yet
	ReasonFirstUse       = "first-use"        // an image is wanted where it isn't yet
	ReasonSnapshot       = "snapshot"         // the block of a snapshot is new
	ReasonBackup         = "backup-due"       // the last backup is older than the instance's block says
	ReasonWindow         = "window-over"      // nobody has confirmed a resize in time
	ReasonVolume         = "volume-changed"   // a volume is attached, detached or grown
	ReasonRequested      = "requested"        // a command asked for it
	ReasonImageChanged   = "image-changed"    // it is built from another image
	ReasonSecurity       = "security-changed" // other traffic may pass its NICs
	ReasonPrecache       = "precache"         // an image is kept ready where it isn't yet
)

// The codes of what stays as it is: in Unplaced.Reason, Errors and Warnings.
const (
	CodeNoValidHost  = "no-valid-host" // every host was rejected by a filter
	CodeDrainRefused = "drain-refused" // a host can't be emptied, so nothing of it moves
	CodeDrainPartial = "drain-partial" // a host can't be emptied; what fits elsewhere moves
	CodePinned       = "pinned"        // it is pinned to the host that it should leave
	CodeCircular     = "circular"      // depends_on goes in a circle
	CodeSplitBrain   = "split-brain"   // paused by a migration that may have ended elsewhere
	CodeSaved        = "saved"         // its memory is saved on its host, so it can't leave
	// it boots from a rescue disk, so it can't leave, nor boot from another one
	CodeRescued         = "rescued"
	CodeUnconfirmed     = "unconfirmed"       // its last resize waits for a word
	CodeReverted        = "reverted"          // it was resized to that and back: it isn't again
	CodeNoOrder         = "no-order"          // there is no order of steps without overcommitting a host
	CodeUnsupported     = "unsupported"       // an instance that exists can't get another pool or other networks yet
	CodeTransition      = "transition"        // its state doesn't allow that
	CodeLocked          = "locked"            // instance is locked
	CodePreventDestroy  = "prevent-destroy"   // lifecycle.prevent_destroy
	CodeMovedTwice      = "moved-twice"       // two instances would get one address
	CodeLikelyRename    = "likely-rename"     // a removed and a created block with equal bodies
	CodeBesideRefused   = "beside-refused"    // it isn't destroyed while another change of its block is refused
	CodeListShifted     = "list-shifted"      // elements of a list would take each other's place
	CodeHostHoldsGuests = "host-holds-guests" // a host left the spec with instances on it
	CodeHostUnreachable = "host-unreachable"  // a host doesn't answer
	CodeHostUnseen      = "host-unseen"       // nobody looked at the host yet
	CodeHostVerdict     = "host-verdict"      // a host can't be used
	CodeHostForeign     = "host-foreign"      // another cluster claimed the host
	CodeHostTwin        = "host-twin"         // two hosts have one UUID: they are one machine
	CodeHostReplaced    = "host-replaced"     // a host's address leads to another machine than its guests are on
	CodeHostRenamed     = "host-renamed"      // a removed and a new host are one machine
	CodeHostHoldsTrash  = "host-holds-trash"  // a host left the spec with disks in its trash
	CodeFenced          = "fenced"            // instances whose disks are on a host that is said to be off
	CodeFencedRuns      = "fenced-runs"       // instances run on a host that is said to be off
	CodeFrozen          = "frozen"            // it can't be known where it runs
	CodeElsewhere       = "elsewhere"         // the domain is on another host than recorded
	CodeTwice           = "twice"             // the domain runs on two hosts
	CodeBehind          = "behind"            // a host has seen a later record than ours
	CodeUnknownDomain   = "unknown-domain"    // our stamp, but not in the record
	// nobody has read what a host holds since the record was restored or rebuilt
	CodeHostUnread      = "host-unread"
	CodeUnread          = "unread"           // it may be on such a host, or its address in use there
	CodeOtherCluster    = "other-cluster"    // a wanted address is stamped by another cluster
	CodeNameTaken       = "name-taken"       // a domain that isn't ours has the name
	CodeStaleCopy       = "stale-copy"       // an old definition is left on another host
	CodeNoAddress       = "no-address"       // an allocation pool is exhausted
	CodeAddressTaken    = "address-taken"    // a fixed_ip that something else has
	CodeFlavorTooSmall  = "flavor-too-small" // smaller than the image's min_disk or min_ram
	CodeGroupImpossible = "group-impossible" // a group that its hosts can't meet
	CodeGroupTogether   = "group-together"   // its affinity group can't move as a whole, nor it alone
	CodeIOError         = "io-error"         // paused by an I/O error
	CodeMigrating       = "migrating"        // a migration that we did not start
	CodeHeld            = "held"             // something on the host has the domain's lock
	CodeBackingUp       = "backing-up"       // what is done to it begins when its backup is whole
	CodeMissing         = "missing"          // gone, and it can't be known that it isn't elsewhere
	CodeSmallerDisk     = "smaller-disk"     // a flavor with smaller disks than there are
	CodeFirstBoot       = "first-boot"       // a change that a guest reads at its first boot only
	CodePoolShared      = "pool-shared"      // a pool with disks in it is called shared now, or not any more
	CodeOtherStack      = "other-stack"      // a folder of another stack would end what there is
	CodeEmptyFleet      = "empty-fleet"      // instances, but no host
	CodeNotInTrash      = "not-in-trash"     // nothing is left of an instance that should come back
	CodeNotInSpec       = "not-in-spec"      // an instance that should come back has no block
	CodeNoImage         = "no-image"         // the snapshot that it is to be built from isn't there
	CodeInSpec          = "in-spec"          // a command can't take away what a block wants
	CodeHoldsSnapshots  = "holds-snapshots"  // a host left the spec with snapshots on it that are wanted
	CodeVolume          = "volume"           // a volume can't be as it is wanted, or not yet
	CodeNoInstance      = "no-instance"      // a command is about an instance that there isn't
)
