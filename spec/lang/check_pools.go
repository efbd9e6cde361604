package lang

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// libvirtImageDir is libvirt's default directory, which holds the disks while the spec has no pool block.
const libvirtImageDir = "/var/lib/libvirt/images"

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
