package spec

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// PoolType is the kind of storage behind a pool, by libvirt's name for it.
type PoolType string

// The types of pools.
const (
	PoolDir     PoolType = "dir"     // a directory of qcow2 files, local to each host unless Shared
	PoolRBD     PoolType = "rbd"     // a pool of a Ceph cluster, with a path like "rbd:vms"; always Shared
	PoolLogical PoolType = "logical" // an LVM volume group, with a path like "/dev/vg0"
)

// PoolTypes returns all types of pools.
func PoolTypes() []PoolType { return []PoolType{PoolDir, PoolRBD, PoolLogical} }

// RBDPrefix begins the path of a Ceph pool, as it does in QEMU's file names.
const RBDPrefix = "rbd:"

// systemDevices are the directories in /dev that are no volume groups.
var systemDevices = []string{"block", "disk", "drbd", "hugepages", "mapper", "md", "rbd", "shm", "zvol"}

// PoolTypeAt returns the type of the pool that has a path. The record and the drivers know a pool only by its path,
// and a volume by that path, a slash and its name.
func PoolTypeAt(pool string) PoolType {
	switch {
	case strings.HasPrefix(pool, RBDPrefix):
		return PoolRBD
	case strings.HasPrefix(pool, "/dev/") && path.Dir(path.Clean(pool)) == "/dev" &&
		!slices.Contains(systemDevices, path.Base(pool)):
		return PoolLogical
	}
	return PoolDir
}

// Ceph says how hosts reach the cluster of a PoolRBD.
type Ceph struct {
	Monitors []string `json:"monitors"` // each a host, with or without a port
	User     string   `json:"user"`     // without "client."
	Key      Secret   `json:"key"`      // in base64, as in a keyring
	// Replicas is how often Ceph stores each byte; see Copies. libvirt reports only the cluster's raw space.
	Replicas float64 `json:"replicas,omitempty"`
}

// Copies returns Replicas, or else Ceph's own default.
func (c *Ceph) Copies() float64 { return cmp.Or(c.Replicas, 3) }

// CephOf returns the ceph block of the pool with a path, or nil. s may be nil.
func (s *Spec) CephOf(pool string) *Ceph {
	for i := 0; s != nil && i < len(s.Pools); i++ {
		if s.Pools[i].Path == pool {
			return s.Pools[i].Ceph
		}
	}
	return nil
}

// Traits returns the traits of the pool's type, which its path tells.
func (p *Pool) Traits() PoolTraits { return PoolTypeAt(p.Path).Traits() }

// PoolTraits describe what a type of pool can do. Plans and operations decide by traits, never by the type.
type PoolTraits struct {
	// Format is the format of new disks: "qcow2" or "raw". A pool without Files holds no other.
	Format string
	// Overlays is set if a disk can name a backing file, which must then be available wherever the disk is.
	Overlays bool
	// Files is set if the pool can hold ordinary files beside its disks, such as config drives.
	Files bool
	// Clones is set if a disk is made from an image in the same pool without copying it.
	Clones bool
	// Thin is set if a disk takes room only as it is written, and is blank when it is created.
	Thin bool
	// Grows is set if a disk can be enlarged in place.
	Grows bool
	// Locks is set if QEMU refuses to open a disk that another process is writing to.
	Locks bool
	// WriteTimes is set if hosts report when a disk was last written.
	WriteTimes bool
	// InstantSnapshots is set if a snapshot of a guest or a volume copies no data.
	InstantSnapshots bool
	// Arbitrates is set if several hosts may create and delete volumes of a shared pool at once.
	Arbitrates bool
	// Networked is set if libvirt and QEMU reach the pool over the network by themselves. It can then hang on a host
	// that works, and a disk has to be opened to be measured.
	Networked bool
}

// Traits returns the traits of a type. The empty type is PoolDir, and an unknown type has no traits.
func (t PoolType) Traits() PoolTraits {
	switch t {
	case PoolDir, "":
		return PoolTraits{
			Format: "qcow2", Overlays: true, Files: true, Clones: true, Thin: true, Grows: true, Locks: true,
			WriteTimes: true, Arbitrates: true,
		}
	case PoolRBD:
		return PoolTraits{
			Format: "raw", Clones: true, Thin: true, Grows: true, InstantSnapshots: true, Arbitrates: true,
			Networked: true,
		}
	case PoolLogical:
		return PoolTraits{Format: "raw"}
	}
	return PoolTraits{}
}
