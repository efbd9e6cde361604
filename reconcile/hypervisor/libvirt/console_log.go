package libvirt

import (
	"bytes"
	"context"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// ConsoleLog implements hypervisor.Console. The log is a file that libvirt writes on the host. libvirt can read files
// only as volumes, so the log's directory briefly becomes a transient pool.
func (h *host) ConsoleLog(ctx context.Context, id string, limit int64) ([]byte, error) {
	action := "read the console log of domain " + id
	d, err := h.GetDomain(ctx, id)
	if err != nil {
		return nil, err
	}
	// A read renews a stale session unnoticed, whereas creating the pool would fail once.
	if err := h.pingSubdriver(ctx, hypervisor.SubdriverStorage); err != nil {
		return nil, h.failRead(action, err)
	}
	log := domainxml.SerialLog(d.Name)
	pool, err := h.createTransientPool(ctx, path.Dir(log))
	if err != nil {
		return nil, h.failRead(action, err)
	}
	defer h.destroyTransientPool(ctx, pool)
	file, err := h.lookupInPool(ctx, pool, path.Base(log))
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, h.failRead(action, err)
	}
	size, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, capacity, _, err := rpc.StorageVolGetInfo(file)
		return int64(capacity), err
	})
	if err != nil || size == 0 {
		return nil, h.failRead(action, err)
	}
	from := max(0, size-limit)
	var text bytes.Buffer
	target := newStreamWriter(&text, nil)
	err = h.transfer(ctx, target.transferred, func(s *session) error {
		target.onError = func(err error) { s.close(err) }
		return s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolDownload(file, target, uint64(from), uint64(size-from), 0)
		})
	})
	return text.Bytes(), h.failRead(action, err)
}
