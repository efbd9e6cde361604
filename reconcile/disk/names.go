package disk

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ownName matches the names that novaplan gives to disks and images, and captures a disk's role. It doesn't match what
// other tools derive from them, such as "-clone.qcow2" or the name of an external snapshot.
var ownName = lazy.Regexp(`^np-(?:image-[0-9a-f_]+(?:-\d+)?|` +
	`[0-9a-f-]{36}-([a-z]+)\d*(?:-\d+|(?:-g\d+)?-[a-z2-7]{10})?)\.(?:qcow2|img|raw)$`)

// RoleTop is the role in the name of a layer that a move onto a replica lays over a disk.
const RoleTop hypervisor.DiskRole = "top"

// IsTopOf reports whether a file is named as a layer over the i-th disk of an instance, and lies beside that. Under
// AppArmor a merge takes the disk out of the layer's backing chain.
func IsTopOf(file string, in *state.Instance, i int) bool {
	prefix := fmt.Sprintf("np-%s-%s%d-", in.UUID, RoleTop, i)
	return i >= 0 && strings.HasPrefix(NameOf(file), prefix) && PoolPathOf(file) == PoolPathOf(in.Disks[i].Path)
}

// RoleOf returns the role in the name of a disk that novaplan has made, or "" for any other name.
func RoleOf(name string) hypervisor.DiskRole {
	if match := ownName().FindStringSubmatch(name); match != nil {
		return hypervisor.DiskRole(match[1])
	}
	return ""
}

// auxiliaryName matches labels, seals, the files of backups, and the temporary files of backups, restores and probes.
var auxiliaryName = lazy.Regexp(`^np-(?:.*\.(?:label|layer|seal)|backup-.*|[0-9a-f-]{36}-(?:scratch|probe)-.*)$`)

// IsAuxiliary reports whether name denotes a file of novaplan's other than a disk or image.
func IsAuxiliary(name string) bool { return auxiliaryName().MatchString(name) }

// blankBytes is the length of a new qcow2 file, rounded up to its four clusters. The first write adds two more.
const blankBytes = 4 * 64 << 10

// IsBlank reports whether a qcow2 file that novaplan has created is known never to have been written to.
func IsBlank(v hypervisor.Volume) bool {
	return strings.HasSuffix(v.Name, ".qcow2") && ownName().MatchString(v.Name) &&
		max(v.FileBytes, v.Allocated) <= blankBytes
}
