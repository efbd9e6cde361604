package doctor

import (
	"fmt"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// checkDuplicateUUIDs reports hosts with the same UUID. They are the same machine, or can't migrate to each other.
func (c *checker) checkDuplicateUUIDs() []planner.Check {
	var checks []planner.Check
	first := map[string]*spec.Host{}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		uuid := c.infos[s.Address].UUID
		if other := first[uuid]; uuid != "" && other != nil {
			p := newCheck(s, "host uuid", planner.CheckFailed, fmt.Sprintf("the same as %s: %s", other.Name, uuid),
				"if they are two machines, set host_uuid to the output of uuidgen in "+
					c.advice(s).Config(distro.QEMU)+", then "+c.advice(s).Restart(distro.QEMU))
			p.Peer = other.Address
			checks = append(checks, p)
		} else if uuid != "" {
			first[uuid] = s
		}
	}
	return checks
}
