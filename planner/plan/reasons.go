package plan

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
)

// Reason codes state why a change is made. A code is for programs and never changes its meaning; the message that comes
// with it is for people.
const (
	ReasonNew            = "new"              // in the spec, not in the record
	ReasonSuccessor      = "successor"        // new, but the trash has a predecessor that may be wanted
	ReasonReturned       = "returned"         // its block is back, so it comes back from the trash
	ReasonLostFleet      = "lost-fleet"       // it comes back from the backup of a lost fleet
	ReasonRemoved        = "removed"          // in the record, no longer in the spec
	ReasonAdopted        = "adopted"          // its block names a guest that is there already
	ReasonForgotten      = "forgotten"        // removed { destroy = false }
	ReasonDestroy        = "destroy"          // destroy was asked for
	ReasonMoved          = state.ReasonMoved  // a moved block gives it a new address
	ReasonResize         = "resize"           // its flavor gives it another size
	ReasonStateChanged   = "state-changed"    // the spec wants another state
	ReasonHostDrain      = "host-drain"       // its host is draining
	ReasonHostFenced     = "host-fenced"      // its host is declared to be off
	ReasonZoneChanged    = "zone-changed"     // its host isn't in the zone that is wanted now
	ReasonPoolChanged    = "pool-changed"     // its disks are wanted in another pool
	ReasonPinChanged     = "pin-changed"      // it is pinned to another host now
	ReasonGroupPolicy    = "group-policy"     // its host breaks the policy of its group now
	ReasonHint           = "host-hint"        // its host breaks its same_host or different_host
	ReasonGroupMove      = "group-move"       // its affinity group moves as a whole
	ReasonHop            = "hop"              // it makes room for a swap that has no other way
	ReasonDependsOn      = "depends-on"       // a barrier stands between two large blocks
	ReasonFoundStopped   = "found-stopped"    // drift: the domain is off
	ReasonFoundCrashed   = "found-crashed"    // drift: the guest crashed
	ReasonFoundPaused    = "found-paused"     // drift: its vCPUs are stopped
	ReasonFoundIOError   = "found-io-error"   // drift: it paused because it could not write to its disk
	ReasonFoundSaved     = "found-saved"      // drift: its memory is saved and it is off
	ReasonFoundRunning   = "found-running"    // drift: it runs and should not
	ReasonFoundMissing   = "found-missing"    // drift: the domain is gone
	ReasonFoundNoFile    = "found-no-file"    // drift: its image, its config drive or its swap is gone
	ReasonFoundChanged   = "found-changed"    // drift: the domain was redefined
	ReasonFoundUnclaimed = "found-unclaimed"  // drift: our claim is gone from a host
	ReasonSettings       = "settings"         // only recorded settings change
	ReasonBlockAdded     = "block-added"      // a new block is recorded, which causes no work of its own
	ReasonBlockEdited    = "block-edited"     // likewise, an edit of a block
	ReasonBlockRemoved   = "block-removed"    // likewise, the removal of a block
	ReasonUnclaimedHost  = "unclaimed-host"   // a host of the spec has no owner
	ReasonHostRemoved    = "host-removed"     // an empty host left the spec
	ReasonApproved       = "approved"         // decided before, not finished yet
	ReasonFirstUse       = "first-use"        // a pool lacks an image that is needed
	ReasonSnapshot       = "snapshot"         // the block of a snapshot is new
	ReasonFollows        = "follows"          // the disks that a snapshot was taken of are moved
	ReasonBackup         = "backup-due"       // the last backup is older than the instance's block says
	ReasonWindow         = "window-over"      // a resize was not confirmed in time
	ReasonVolume         = "volume-changed"   // a volume is attached, detached or grown
	ReasonRequested      = "requested"        // a command asked for it
	ReasonImageChanged   = "image-changed"    // it is built from another image
	ReasonUserData       = "user-data"        // its user data changed, and its block asks for a rebuild then
	ReasonNotReady       = "not-ready"        // it has yet to be seen ready
	ReasonSecurity       = "security-changed" // its traffic filters change
	ReasonHardware       = "hardware-changed" // CD-ROMs, boot order, properties or the XML patch were edited
	ReasonNetwork        = "network-changed"  // a network block or a nic block was edited
	ReasonPrecache       = "precache"         // a pool lacks an image that is to be kept ready
	ReasonReplica        = "replica-wanted"   // its replica has no host, or one that no longer suits it
	ReasonNoReplica      = "replica-removed"  // its replica block is gone
)

// These message codes are about the replicas of local disks.
const (
	CodeNoReplicaHost     = "no-replica-host"     // no host can take a replica
	CodeNoFailover        = "no-failover"         // a replica's host takes no guests for a while
	CodeFullCopy          = "full-copy"           // a move can't use its guest's replica
	CodeLongComparison    = "long-comparison"     // a move first compares a replica, which is overdue and takes long
	CodeStaysDown         = "stays-down"          // a protection keeps on_host_loss from bringing a guest back
	CodeHostHoldsReplicas = "host-holds-replicas" // a host left the spec with the files of replicas
)

// Message codes state why something is not done. They appear in Unplaced.Reason, Plan.Errors and Plan.Warnings.
const (
	CodeNoValidHost     = "no-valid-host"     // every host was rejected by a filter
	CodeDrainRefused    = "drain-refused"     // a host can't be emptied, so none of its instances moves
	CodeDrainPartial    = "drain-partial"     // a host can't be emptied, but some instances move
	CodePinned          = "pinned"            // it is pinned to the host that it should leave
	CodeNotAdopted      = "not-adopted"       // the guest that a block names can't be adopted
	CodeAdopted         = "adopted"           // an adopted guest can't do that, or another tool may still manage it
	CodeCircular        = "circular"          // depends_on has a cycle
	CodeSplitBrain      = "split-brain"       // paused by a migration that may have completed on another host
	CodeHardware        = "hardware"          // its dedicated CPUs, huge pages or PCI devices stand in the way
	CodeSaved           = "saved"             // its memory is saved on its host, so it can't leave
	CodeRescued         = "rescued"           // it is rescued, so it can't move or change its rescue disk
	CodeUnconfirmed     = "unconfirmed"       // its last resize awaits confirmation
	CodeSoleCopy        = "sole-copy"         // one host alone has the images of a shelved instance
	CodeDetour          = "detour"            // the data of a disk will go through the controller
	CodeReverted        = "reverted"          // a reverted resize or rebuild is not repeated
	CodeHalted          = "rollout-halted"    // a guest didn't get ready with an edit that the spec still has
	CodeUnchecked       = "rollout-unchecked" // nothing checks whether the guests of a rollout get ready
	CodeSuperseded      = "superseded"        // an operation under way brings what the spec no longer has
	CodeNoOrder         = "no-order"          // there is no order of steps without overcommitting a host
	CodeUnsupported     = "unsupported"       // the instance or its host can't have what the block asks for
	CodeTransition      = "transition"        // its state doesn't allow that
	CodeLocked          = "locked"            // instance is locked
	CodePreventDestroy  = "prevent-destroy"   // lifecycle.prevent_destroy
	CodeMovedTwice      = "moved-twice"       // two instances would get one address
	CodeLikelyRename    = "likely-rename"     // a removed and a created block with equal bodies
	CodeBesideRefused   = "beside-refused"    // it isn't destroyed while another change of its block is refused
	CodeListShifted     = "list-shifted"      // elements of a list would take each other's place
	CodeHostHoldsGuests = "host-holds-guests" // a host left the spec with instances on it
	CodeHostUnreachable = "host-unreachable"  // a host doesn't answer
	CodeHostUnseen      = "host-unseen"       // the host was not observed yet
	CodeHostVerdict     = "host-verdict"      // a host can't be used
	CodeHostForeign     = "host-foreign"      // another cluster claimed the host
	CodeHostTwin        = "host-twin"         // two hosts have one UUID: they are one machine
	CodeHostReplaced    = "host-replaced"     // a host's address leads to another machine than its guests are on
	CodeHostRenamed     = "host-renamed"      // a removed and a new host are one machine
	CodeHostHoldsTrash  = "host-holds-trash"  // a host left the spec with disks in its trash
	CodeFenced          = "fenced"            // instances have their disks on a fenced host
	CodeFenceDevice     = "fence-device"      // a fence agent is missing, or refuses its options
	CodeFencedRuns      = "fenced-runs"       // instances are running on a fenced host
	CodeFrozen          = "frozen"            // its location or its disks are uncertain
	CodeElsewhere       = "elsewhere"         // the domain is on another host than recorded
	CodeTwice           = "twice"             // the domain runs on two hosts
	CodeBehind          = "behind"            // a host has seen a later record than ours
	CodeUnknownDomain   = "unknown-domain"    // our stamp, but not in the record
	CodeHostUnread      = "host-unread"       // a host was not read since the record was restored or rebuilt
	CodeUnread          = "unread"            // it, or its IP address, may exist on an unread host
	CodeOtherCluster    = "other-cluster"     // a wanted address is stamped by another cluster
	CodeNameTaken       = "name-taken"        // a domain that isn't ours has the name
	CodeStaleCopy       = "stale-copy"        // an old definition is left on another host
	CodeNoAddress       = "no-address"        // an allocation pool is exhausted
	CodeAddressTaken    = "address-taken"     // a fixed_ip that something else has
	CodeFlavorTooSmall  = "flavor-too-small"  // smaller than the image's min_disk or min_ram
	CodeGroupImpossible = "group-impossible"  // an affinity group is split and can't be reunited
	CodeGroupTogether   = "group-together"    // its affinity group can't move as a whole, nor it alone
	CodeIOError         = "io-error"          // paused by an I/O error
	CodeMigrating       = "migrating"         // a migration that we did not start
	CodeHeld            = "held"              // something on the host has the domain's lock
	CodeOtherDisks      = "other-disks"       // the domain has other disks than recorded, as after an external snapshot
	CodeReturned        = "returned"          // an instance or volume comes back from the trash, and not empty
	CodeClone           = "clone"             // a file that is to be undeleted backs another domain's disk
	CodeStaysOff        = "stays-off"         // a guest that should run is off, and is left so
	CodeBackingUp       = "backing-up"        // its operations start after the backup in progress
	CodeBackupFails     = "backup-fails"      // its next backup or scheduled snapshot would fail
	CodeRestoreAtRisk   = "restore-at-risk"   // its backups may not be restorable when they are needed
	CodeNotRestored     = "not-restored"      // it doesn't come back from the backups of a lost fleet
	CodeMissing         = "missing"           // the domain is gone, but may be on another host
	CodeDiskSize        = "disk-size"         // a disk's real size isn't the recorded one
	CodeFileGone        = "file-gone"         // a file that a guest needs to start is gone
	CodeSmallerDisk     = "smaller-disk"      // the flavor would shrink a disk
	CodeFirstBoot       = "first-boot"        // a change that a guest reads at its first boot only
	CodePoolShared      = "pool-shared"       // the shared attribute of a pool with disks was edited
	CodeStackConflict   = "stack-conflict"    // the spec would harm another stack, or uses what isn't shared
	CodeQuota           = "quota"             // the stack would exceed its quota
	CodeBorrowed        = "borrowed"          // a reference has found a block of another tenant
	CodeOverruled       = "overruled"         // a drain moves a tenant's guest against its block
	CodeSharedChanged   = "shared-changed"    // an edit reaches the guests of other stacks
	CodeOtherStack      = "other-stack"       // a folder of another stack would destroy this one's instances
	CodeEmptyFleet      = "empty-fleet"       // instances, but no host
	CodeNotInTrash      = "not-in-trash"      // nothing is left of an instance that should come back
	CodeNotInSpec       = "not-in-spec"       // an instance that should come back has no block
	CodeNoImage         = "no-image"          // the snapshot that it is to be built from isn't there
	CodeInSpec          = "in-spec"           // it can't be removed while the spec has its block
	CodeStaysBehind     = "stays-behind"      // a snapshot doesn't move
	CodeHoldsSnapshots  = "holds-snapshots"   // a host left the spec with snapshots on it that are wanted
	CodeFewerBackups    = "fewer-backups"     // an edit has backups deleted sooner
	CodeVolume          = "volume"            // a volume can't be as it is wanted, or not yet
	CodeImageNewer      = "image-newer"       // an image has newer content than its instances
	CodeImageSource     = "image-source"      // the servers don't fetch from a tenant's URL
	CodeImageSparse     = "image-sparse"      // an image's URL can't be compared with the sparse file of its instances
	CodeImageUnknown    = "image-unknown"     // an image can't be compared with that of its instances
	CodeDisplay         = "display"           // a guest doesn't get the display of its block at once
	CodeProperties      = "image-properties"  // edited image properties reach existing guests later
	CodeForeignGuests   = "foreign-guests"    // a draining host has guests that aren't ours
	CodeNetworkMissing  = "network-missing"   // a host lacks a bridge or libvirt network of its guests
	CodeOutsideCIDR     = "outside-cidr"      // an IP address is no longer within its network
	CodePausedRuns      = "paused-runs"       // a paused guest runs for an instant
	CodeWhichNIC        = "which-nic"         // one of several equal NICs is to be removed
	CodeFilter          = "filter"            // a traffic filter is refused, too large, or may not hold
	CodeExposed         = "exposed"           // a bucket, image, share or folder has an unaccepted risk
	CodeUnenforced      = "unenforced"        // a host wouldn't enforce security groups or VLANs
	CodeMTU             = "mtu"               // a guest's MTU isn't that of its bridge
	CodeMacvtap         = "macvtap"           // AppArmor may take a guest's macvtap from it
	CodeWindows         = "windows"           // a Windows guest gets no known password, or another's computer name
	CodeNextStart       = "next-start"        // a change takes effect at the guest's next start
	CodeNoAutostart     = "no-autostart"      // a network or pool of guests won't return after its host's reboot
	CodePoolIdle        = "pool-idle"         // a pool isn't started, or its storage may be missing or is unusable
	CodePoolFull        = "pool-full"         // nothing more can be written to a pool
	CodePoolCrowded     = "pool-crowded"      // a pool has more files than libvirt can list
	CodePoolUsers       = "pool-users"        // a guest with shared disks moves to a host whose QEMU is another user
	CodeUnapplied       = "unapplied"         // an instance to reboot or migrate has unapplied edits
	CodeNoInstance      = "no-instance"       // a command names an instance that doesn't exist
	CodeScheduler       = "scheduler"         // a filter or weigher of the spec, or its external scheduler, failed
	CodeCheck           = "check"             // an assertion of a check block is false, or can't be evaluated
)

// IsDrift reports whether a reason code stands for drift: a change made on a host outside novaplan.
func IsDrift(code string) bool { return strings.HasPrefix(code, "found-") }
