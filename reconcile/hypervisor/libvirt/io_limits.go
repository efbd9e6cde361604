package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// LimitDisk implements hypervisor.Domains.
func (h *host) LimitDisk(ctx context.Context, id, file string, limits hypervisor.IOLimits) error {
	action := "limit " + file + " of domain " + id
	dev, err := h.findLiveDisk(ctx, action, id, file)
	switch {
	case err != nil:
		return err
	case dev == "":
		return h.failAs(action, hypervisor.ErrNotFound, "it has no such disk")
	}
	var params []golibvirt.TypedParam
	for name, limit := range map[string]int64{ // libvirt keeps the limits that a call leaves out.
		"total_bytes_sec": limits.TotalBytes, "read_bytes_sec": limits.ReadBytes, "write_bytes_sec": limits.WriteBytes,
		"total_iops_sec": limits.TotalIOPS, "read_iops_sec": limits.ReadIOPS, "write_iops_sec": limits.WriteIOPS,
	} {
		params = append(params,
			golibvirt.TypedParam{Field: name, Value: *golibvirt.NewTypedParamValueUllong(uint64(limit))})
	}
	return h.changeDomain(ctx, "limit "+file+" of", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetBlockIOTune(dom, dev, params, uint32(golibvirt.DomainAffectLive))
	})
}
