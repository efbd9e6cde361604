package spec

import (
	"slices"
	"strings"
	"time"
)

// DefaultReplicaInterval is the interval of a replica block that names none.
const DefaultReplicaInterval = 5 * time.Minute

// Replica asks for a copy of an instance's local disks on another host, which follows them in rounds.
type Replica struct {
	Interval time.Duration `json:"interval"` // from the instant of one round to that of the next
	// MaxAge is the most that a failover may lose unasked. 0 is no bound.
	MaxAge time.Duration `json:"max_age,omitempty"`
}

// PatchesDisks reports whether an xml_patch adds a disk other than a CD-ROM.
func (in *Instance) PatchesDisks() bool {
	return slices.ContainsFunc(in.XMLPatch, func(e XMLEdit) bool {
		return strings.Count(e.XML, "<disk") > strings.Count(e.XML, `"cdrom"`)+strings.Count(e.XML, `'cdrom'`)
	})
}
