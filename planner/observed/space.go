package observed

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Space is how much can really be written to a pool, whatever was promised. The zero value stands for an unknown one.
type Space struct {
	SizeMiB, FreeMiB int64
	// Quota names the quota of Ceph that sets the size, if one does: max_bytes or max_objects.
	Quota string
}

// NewSpace returns the space of a pool from libvirt's figures. By default Ceph takes no writes beyond 95%.
func NewSpace(pool string, sizeMiB, freeMiB int64) Space {
	if strings.HasPrefix(pool, spec.RBDPrefix) {
		sizeMiB, freeMiB = sizeMiB-sizeMiB/20, max(0, freeMiB-sizeMiB/20)
	}
	return Space{SizeMiB: sizeMiB, FreeMiB: freeMiB}
}

// IsFull reports whether writes fail, or are about to.
func (s Space) IsFull() bool { return s.SizeMiB > 0 && s.FreeMiB <= min(s.SizeMiB/100, 256) }

// IsFilling reports whether more than nine tenths are used.
func (s Space) IsFilling() bool { return s.FreeMiB*10 < s.SizeMiB }

// String returns the figures, as in "3 GiB of 40 GiB free".
func (s Space) String() string {
	size := func(mib int64) string {
		if mib < 10<<10 {
			return fmt.Sprintf("%d MiB", mib)
		}
		return fmt.Sprintf("%d GiB", mib>>10)
	}
	text := size(s.FreeMiB) + " of " + size(s.SizeMiB) + " free"
	if s.Quota != "" {
		text += " under Ceph's quota"
	}
	return text
}

// Remedy says how the pool with a path gets more room.
func (s Space) Remedy(pool string) string {
	name, isCeph := strings.CutPrefix(pool, spec.RBDPrefix)
	switch {
	case s.Quota != "":
		return fmt.Sprintf("raise the quota, or lift it with `ceph osd pool set-quota %s %s 0`", name, s.Quota)
	case isCeph:
		return "add OSDs, or delete data in Ceph"
	}
	return "enlarge its storage, or delete other data there"
}

// SpaceOf returns the space of a pool as a host has it.
func (f *Fleet) SpaceOf(h *Host, pool string) Space {
	if s, ok := f.CephSpace[pool]; ok {
		return s
	}
	for _, p := range h.Inventory.Pools {
		if p.Path == pool && h.PoolProblem(pool) == nil && !h.Gaps.NoStorage {
			return NewSpace(pool, p.CapacityMiB, p.AvailableMiB)
		}
	}
	return Space{}
}

// WriteObstacle returns a clause that says why a guest can't or mustn't write to its disks now, or "" if no reason is
// known.
func (f *Fleet) WriteObstacle(st state.State, in *state.Instance) string {
	h := f.Hosts[in.Host]
	if h == nil || !h.Reachable || IsShutOut(st, in.Host) {
		return "its host is silent, fenced or blocklisted"
	}
	for _, d := range in.Disks {
		switch pool := in.PoolOf(d); {
		case d.CDROM, d.Role == "config":
		case h.PoolProblem(pool.Dir()) != nil:
			return "pool " + pool.Dir() + " isn't usable"
		case pool.Traits().Thin && f.SpaceOf(h, pool.Dir()).IsFull():
			return "pool " + pool.Dir() + " is full"
		}
	}
	return ""
}

// IsShutOut reports whether the disks of a host's guests may have gone to other hosts, or are about to.
func IsShutOut(st state.State, host spec.Address) bool {
	return st.HostMode(host) == spec.ModeFenced || st.HostFencing(host).Stage != state.HostUp ||
		len(st.Blocklisted(host)) > 0
}
