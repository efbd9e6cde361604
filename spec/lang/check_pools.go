package lang

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// checkPools requires each instance to name its pool if there are several. A wrong guess could only be corrected by
// copying the disks.
func (ev *evaluator) checkPools(s *spec.Spec) {
	if len(s.Pools) < 2 {
		return
	}
	names, first, before := describePools(s)
	for i := range s.Instances {
		in := &s.Instances[i]
		if in.Pool == "" && in.Adopt == nil && in.BootVolume() == "" { // An adopted guest's disks are where they are.
			before := before
			if in.Image == "" && len(in.CDROMs) == 0 && len(in.BootOrder) == 0 && in.Address.Tenant() == "" {
				before = " If it is a guest that exists, it needs an adopt block instead."
			}
			ev.errorOnce(ev.attrRange(in.Address, "pool"), "Missing pool",
				fmt.Sprintf(
					"%s: there are several pools (%s), so this block must say which one its disks go to: pool = %s.%s",
					in.Address.Block(), names, first, before))
		}
	}
}

// libvirtImageDir is libvirt's default directory, which holds the disks while the spec has no pool block.
const libvirtImageDir = "/var/lib/libvirt/images"

// describePools returns the parts of a "Missing pool" message: all pools, the first pool, and advice for disks that
// predate the pool blocks. The advice is empty if a pool covers libvirt's default directory, and for a
// tenant.
func describePools(s *spec.Spec) (all, first, before string) {
	names := make([]string, len(s.Pools))
	before = fmt.Sprintf(" Disks that were made while there was no pool block are in libvirt's own directory and "+
		"stay there with pool \"libvirt\" { path = %q } and pool = pool.libvirt.", libvirtImageDir)
	for i := range s.Pools {
		names[i] = string(s.Pools[i].Address)
		if spec.CanonicalPath(s.Pools[i].Path) == libvirtImageDir || s.Tenant {
			before = ""
		}
	}
	return strings.Join(names, ", "), names[0], before
}

// checkRawPools checks what pools without files require of other blocks.
func (ev *evaluator) checkRawPools(s *spec.Spec) {
	first := map[string]spec.Address{}
	for i := range s.Pools {
		p := &s.Pools[i]
		if p.Traits().Files || ev.blockAt(p.Address).failed {
			continue
		}
		if other := first[p.Path]; other != "" {
			ev.errorOnce(ev.blockAt(p.Address).def, "Duplicate pool", fmt.Sprintf("%s and %s are both %s. Keep one "+
				"block. If they are different storage, rename one of them there: disks are known by that name.",
				other, p.Address, p.Path))
		}
		first[p.Path] = p.Address
		if p.Shared && !p.Traits().Arbitrates && s.Fencing.Leases == "" {
			ev.errorOnce(ev.attrRange(p.Address, "shared"), "A shared volume group needs leases", "Nothing else keeps "+
				"two hosts from writing to one logical volume. Write fencing { leases = \"/var/lib/libvirt/sanlock\" }; "+
				"`novaplan doctor` then says how to set up the hosts.")
		}
	}
	for i := range s.Pools {
		if p := &s.Pools[i]; len(first) > 0 && p.Shared && spec.CanonicalPath(p.Path) == libvirtImageDir {
			ev.errorOnce(ev.attrRange(p.Address, "shared"), "No local directory", fmt.Sprintf("Guests in %s keep "+
				"their config drives in %s, which must be each host's own. Mount the shared storage at another path.",
				sortedKeys(first)[0], libvirtImageDir))
		}
	}
}
