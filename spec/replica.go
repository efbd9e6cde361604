package spec

import (
	"slices"
	"strings"
	"time"
)

// DefaultReplicaInterval is the interval of a replica block that names none.
const DefaultReplicaInterval = 5 * time.Minute

// DefaultCompareInterval is the Replica.CompareInterval of a block that names none.
const DefaultCompareInterval = 30 * 24 * time.Hour

// Replica asks for a copy of an instance's local disks on another host, which follows them in rounds.
type Replica struct {
	Interval time.Duration `json:"interval"` // from the instant of one round to that of the next
	// MaxAge is the most that a failover may lose unasked. 0 is no bound.
	MaxAge time.Duration `json:"max_age,omitempty"`
	// CompareInterval is the time from one comparison with the guest's disks to the next. 0 is the default.
	CompareInterval time.Duration `json:"compare_interval,omitempty"`
	// Quiesce freezes the guest's file systems for the instant of each round.
	Quiesce bool `json:"quiesce,omitempty"`
}

// ComparePeriod returns CompareInterval, or its default. r may be nil.
func (r *Replica) ComparePeriod() time.Duration {
	if r == nil || r.CompareInterval == 0 {
		return DefaultCompareInterval
	}
	return r.CompareInterval
}

// Protection returns the name of the argument that forbids replacing the instance's disks, or "".
func (in *Instance) Protection() string {
	switch {
	case in.Lifecycle.PreventDestroy:
		return "prevent_destroy"
	case in.Locked != "":
		return "locked"
	}
	return ""
}

// PatchesDisks reports whether an xml_patch adds a disk other than a CD-ROM.
func (in *Instance) PatchesDisks() bool {
	return slices.ContainsFunc(in.XMLPatch, func(e XMLEdit) bool {
		return strings.Count(e.XML, "<disk") > strings.Count(e.XML, `"cdrom"`)+strings.Count(e.XML, `'cdrom'`)
	})
}
