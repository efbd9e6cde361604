package state

import (
	"cmp"
	"slices"
	"strings"
)

// FullReason says why a backup has all of a disk, and not only its changes.
type FullReason string

// The reasons for a full copy.
const (
	FullFirst     FullReason = "first"
	FullChain     FullReason = "chain_length"
	FullScheduled FullReason = "scheduled"
	FullBroken    FullReason = "broken_chain"
	FullPlace     FullReason = "other_place"
	FullFormat    FullReason = "other_format"
	FullNewDisk   FullReason = "new_disk"
	FullReplaced  FullReason = "replaced"
	FullResized   FullReason = "resized"
	FullMoved     FullReason = "moved"
	FullOff       FullReason = "off"
	FullStarted   FullReason = "started"
	FullReadOnly  FullReason = "read_only"
	FullUnmarked  FullReason = "unmarked"
	FullForgotten FullReason = "bitmap_lost" // of a raw disk
	FullNoBitmap  FullReason = "no_bitmap"   // of a qcow2 file
)

// The reasons for which State.ChainEnd ends a chain.
const (
	FullChanged FullReason = "changed"
	FullAge     FullReason = "chain_age"
	FullQuota   FullReason = "quota"
)

var fullReasons = map[FullReason]string{
	FullFirst:     "it is the first backup",
	FullChain:     "the chain has reached its length",
	FullChanged:   "the changes in the chain add up to a full copy",
	FullAge:       "the chain has reached its age",
	FullQuota:     "the stack's quota of snapshots allows no longer chain",
	FullScheduled: "it is this guest's turn to begin a new chain",
	FullBroken:    "an earlier backup of the chain is damaged or missing",
	FullPlace:     "the backup before is in another place",
	FullFormat:    "the backup before has another format or key",
	FullNewDisk:   "the backup before lacks the disk",
	FullReplaced:  "the disk was moved, restored or rebuilt",
	FullResized:   "the disk was resized",
	FullMoved:     "the guest has moved to another host",
	FullOff:       "changes to a raw disk are tracked only while a guest runs on it",
	FullStarted:   "the guest was started after the backup before",
	FullReadOnly:  "changes to a read-only disk are not tracked",
	FullUnmarked:  "the backup before was made without tracking raw disks",
	FullForgotten: "QEMU has no bitmap of the changes, as after the guest was restarted or the disk attached anew",
	FullNoBitmap:  "the disk has no usable bitmap of the changes, as after a crash",
}

// Describe returns the reason for people.
func (r FullReason) Describe() string { return cmp.Or(fullReasons[r], string(r)) }

// WhyFull returns the reasons for the backup's full copies, or "" if it has none on record. It names the disks unless
// one reason holds for all.
func (b *Backup) WhyFull() string {
	var parts []string
	for _, d := range b.Disks {
		var names []string
		for _, other := range b.Disks {
			if other.WhyFull == d.WhyFull {
				names = append(names, other.Name)
			}
		}
		if len(names) == len(b.Disks) {
			return d.WhyFull.Describe()
		}
		part := strings.Join(names, ", ") + ": " + d.WhyFull.Describe()
		if d.WhyFull != "" && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, "; ")
}

// dropReasons removes what a record below levelRealSize can't keep of the reasons. A scan may find them in a manifest.
func (b *Backup) dropReasons() {
	b.MadeOn, b.Disks, b.Guest.PCI = "", slices.Clone(b.Disks), nil
	for n := range b.Disks {
		b.Disks[n].WhyFull = ""
	}
}
