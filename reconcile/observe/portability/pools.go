package portability

import (
	"net"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// PoolOfDevice returns the declared pool that has a guest's logical volume or RBD image, or nil. Two clusters often
// have pools of one name, so the disk must name one of the pool's monitors.
func PoolOfDevice(declared []spec.Pool, d hypervisor.FoundDisk) *spec.Pool {
	if !d.Block || d.CDROM || d.ReadOnly || d.Shareable {
		return nil
	}
	for i := range declared {
		p := &declared[i]
		if traits := p.Type.Traits(); p.Address == "" || p.Path != path.Dir(d.Path) || traits.Files ||
			d.Format != traits.Format {
			continue
		}
		if d.Ceph == nil || p.Ceph != nil && slices.ContainsFunc(d.Ceph.Monitors, func(own string) bool {
			return slices.ContainsFunc(p.Ceph.Monitors, func(m string) bool { return monitorOf(m) == monitorOf(own) })
		}) {
			return p
		}
	}
	return nil
}

// monitorOf drops Ceph's usual ports from a monitor's address.
func monitorOf(address string) string {
	if host, port, _ := net.SplitHostPort(address); port == "3300" || port == "6789" {
		return host
	}
	return strings.Trim(address, "[]")
}
