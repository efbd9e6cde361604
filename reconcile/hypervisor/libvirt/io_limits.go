package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// LimitDisk implements hypervisor.Domains.
func (h *host) LimitDisk(ctx context.Context, id, file string, limits spec.IOLimits) error {
	action := "limit " + file + " of domain " + id
	dev, err := h.findLiveDisk(ctx, action, id, file)
	switch {
	case err != nil:
		return err
	case dev == "":
		return h.failAs(action, hypervisor.ErrNotFound, "it has no such disk")
	}
	var params []golibvirt.TypedParam
	for name, limit := range limits.All { // libvirt keeps the limits that a call leaves out.
		params = append(params,
			golibvirt.TypedParam{Field: name, Value: *golibvirt.NewTypedParamValueUllong(uint64(limit))})
	}
	return h.changeDomain(ctx, "limit "+file+" of", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetBlockIOTune(dom, dev, params, uint32(golibvirt.DomainAffectLive))
	})
}
