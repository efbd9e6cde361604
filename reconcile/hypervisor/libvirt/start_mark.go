package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// StartMark implements hypervisor.RawPools. libvirt appends to a domain's log before each start, and never removes it.
func (h *host) StartMark(ctx context.Context, name string) (mark string, err error) {
	action, log := "read the log of domain "+name, domainxml.QEMULog(name)
	err = h.inFolder(ctx, path.Dir(log), func(pool golibvirt.StoragePool) error {
		infos, err := h.statInPool(ctx, pool, []string{log})
		mark = fmt.Sprintf("%d@%d", infos[log].Bytes, infos[log].Modified)
		return err
	})
	if isNotFound(err) {
		return "", h.failAs(action, hypervisor.ErrUnsupported, "libvirt keeps no logs in %s", path.Dir(log))
	}
	return mark, h.failRead(action, err)
}

// whileUnstarted calls fn, which reads disks of a stopped domain. Where no lock keeps the domain from starting
// meanwhile, it fails if that has happened.
func (h *host) whileUnstarted(
	ctx context.Context, dom golibvirt.Domain, name string, disks []domainxml.CopierSource, fn func() error,
) error {
	isUnlocked := func(d domainxml.CopierSource) bool { return !hypervisor.TypeOf(d.Path).Traits().Locks }
	if !slices.ContainsFunc(disks, isUnlocked) {
		return fn()
	}
	started := fmt.Errorf("%w: the guest was started during the copy", hypervisor.ErrAborted)
	before, err := h.StartMark(ctx, name)
	if err != nil {
		return err
	}
	if state, err := h.readState(ctx, dom); err != nil || state.isActive() {
		return cmp.Or(err, started)
	}
	if err := fn(); err != nil {
		return err
	}
	if after, err := h.StartMark(ctx, name); after != before {
		return cmp.Or(err, started)
	}
	return nil
}
