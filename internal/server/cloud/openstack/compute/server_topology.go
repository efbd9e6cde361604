package compute

import (
	"cmp"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec/hardware"
)

func showTopology(r *rest.Request, s *cloud.Server) error {
	held := &hardware.Assignment{}
	if s.Host != nil {
		held = cmp.Or(s.Have.Assignment, held)
	}
	return r.OK(topologyOf(r, held))
}

// topologyOf returns a guest's NUMA cells. Only admins see where on the host they are.
func topologyOf(r *rest.Request, held *hardware.Assignment) rest.Object {
	nodes := make([]rest.Object, len(held.Cells))
	o := rest.Object{"nodes": nodes, "pagesize_kb": nil}
	for i, cell := range held.Cells {
		guest, pins := held.Needs.Cells[i], map[int]int{}
		// As in Nova, a cell has no siblings: the threads that a guest sees don't follow its pins.
		nodes[i] = rest.Object{"vcpu_set": []int(guest.VCPUs), "siblings": []any{}, "memory_mb": guest.MemoryMiB}
		for j, cpu := range cell.Pins {
			pins[guest.Dedicated[j]] = cpu
		}
		if r.View.IsAdmin() {
			nodes[i]["host_node"], nodes[i]["cpu_pinning"] = cell.HostCell, pins
		}
		if size := max(cell.HugePageKiB, int64(held.Needs.PageSize)); size > 0 {
			o["pagesize_kb"] = size
		}
	}
	return o
}
