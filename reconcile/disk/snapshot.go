package disk

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
)

// PartName returns the name of the n-th disk in a snapshot of a guest or a volume, without an extension.
func PartName(uuid, token string, n int) string {
	return fmt.Sprintf("np-%s-snapshot%d-%s", uuid, n, token)
}

// Snapshot refers to a snapshot of the volume: an instant one if its pool has them, and otherwise a copy beside it.
func (at Ref) Snapshot(name string) Ref {
	traits := TraitsOf(at.Pool)
	if traits.InstantSnapshots {
		return at.Sibling(at.Name + "@" + name)
	}
	return at.Sibling(name + "." + extension(traits.Format))
}

// IsInstant reports whether a path is that of an instant snapshot.
func IsInstant(file string) bool {
	_, _, ok := state.CutSnapshot(file)
	return ok
}

// HolderOf returns the name under which a pool lists a file. For an instant snapshot that is the name of its volume.
func HolderOf(name string) string {
	if at := strings.LastIndex(name, "@np-"); at >= 0 {
		return name[:at]
	}
	return name
}
