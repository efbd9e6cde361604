package hypervisor

import "github.com/novaplan/novaplan/internal/lazy"

// The faults of Ceph pools.
const (
	PoolCephSilent   PoolFault = "the host answers, but Ceph doesn't answer it in time"
	PoolCephLogin    PoolFault = "Ceph refuses the user or the key, or a monitor's name is unknown"
	PoolCephNoLogin  PoolFault = "neither a pool block nor the host says how to log in to Ceph"
	PoolCephNoPool   PoolFault = "Ceph has no such pool, or the user may not use it"
	PoolCephNoWrite  PoolFault = "Ceph has the pool, but refuses the user a new image in it"
	PoolCephNoDriver PoolFault = "libvirt's storage driver for RBD is not installed"
	PoolCephNoQEMU   PoolFault = "QEMU's block driver for RBD is not installed"
)

var cloneParent = lazy.Regexp(`^np-(image|[0-9a-f-]{36}-snapshot)-[^@]*$`)

// IsCloneParent reports whether a volume's name is that of a cached image or of a snapshot's copy, which never change
// once they are complete. In a Ceph pool, only these are cloned directly, and deleted with their RBD snapshots.
func IsCloneParent(name string) bool { return cloneParent().MatchString(name) }
