package libvirt

import (
	"context"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// CompareFilters returns a clause that says how the filters of a running domain differ from those of nics, which must
// all have one. It returns "" if they don't.
func (h *host) CompareFilters(ctx context.Context, id string, nics []hypervisor.NIC) (string, error) {
	if len(nics) == 0 {
		return "", nil
	}
	difference, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		bindings, _, err := rpc.ConnectListAllNwfilterBindings(1, 0)
		if err != nil {
			return "", err
		}
		for _, nic := range nics {
			name := domainxml.FilterName(id, nic.MAC)
			if !slices.ContainsFunc(bindings, func(b golibvirt.NwfilterBinding) bool { return b.Filtername == name }) {
				return "no filter is bound to its NIC " + nic.MAC, nil
			}
			filter, err := rpc.NwfilterLookupByName(name)
			if err != nil {
				return "", err
			}
			text, err := rpc.NwfilterGetXMLDesc(filter, 0)
			if err != nil {
				return "", err
			}
			if same, err := domainxml.IsFilterOf(text, id, nic); err != nil || !same {
				return "its filter " + name + " has other rules than novaplan gives it", err
			}
		}
		return "", nil
	})
	return difference, h.failRead("read the filters of domain "+id, err)
}
