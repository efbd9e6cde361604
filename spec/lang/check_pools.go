package lang

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// checkPools wants an instance to say where its disks are when there is a choice: guessing would put them
// somewhere that they can't leave without being copied.
func (ev *evaluator) checkPools(s *spec.Spec) {
	if len(s.Pools) < 2 {
		return
	}
	names, first, before := poolNames(s)
	for i := range s.Instances {
		in := &s.Instances[i]
		if in.Pool == "" {
			ev.errorOnce(ev.attrOf(in.Address, "pool"), "Missing pool",
				fmt.Sprintf(
					"%s: there are several pools (%s), so this block must say which one its disks go to: pool = %s.%s",
					in.Address.Block(), names, first, before))
		}
	}
}

// ownDirectory is libvirt's, where disks are while there is no pool block.
const ownDirectory = "/var/lib/libvirt/images"

// poolNames lists the pools, names the first one, and says what to write for disks that are older than the pool blocks,
// "" when a block has these.
func poolNames(s *spec.Spec) (all, first, before string) {
	names := make([]string, len(s.Pools))
	before = fmt.Sprintf(" Disks that were made while there was no pool block are in libvirt's own directory and "+
		"stay there with pool \"libvirt\" { path = %q } and pool = pool.libvirt.", ownDirectory)
	for i := range s.Pools {
		names[i] = string(s.Pools[i].Address)
		if spec.CanonicalPath(s.Pools[i].Path) == ownDirectory {
			before = ""
		}
	}
	return strings.Join(names, ", "), names[0], before
}
