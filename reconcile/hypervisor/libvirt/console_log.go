package libvirt

import (
	"bytes"
	"context"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// ConsoleLog implements hypervisor.Console. The log is a file that libvirt writes on the host; its folder is a
// transient pool for a moment, for libvirt reads files in no other way.
func (h *host) ConsoleLog(ctx context.Context, id string, most int64) ([]byte, error) {
	what := "read the console log of domain " + id
	d, err := h.GetDomain(ctx, id)
	if err != nil {
		return nil, err
	}
	log := domainxml.SerialLog(d.Name)
	pool, err := h.transientPool(ctx, path.Dir(log))
	if err != nil {
		return nil, h.fail(what, err, false)
	}
	defer h.endTransientPool(ctx, pool)
	file, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByName(pool, path.Base(log))
	})
	if notFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, h.fail(what, err, false)
	}
	size, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, capacity, _, err := rpc.StorageVolGetInfo(file)
		return int64(capacity), err
	})
	if err != nil || size == 0 {
		return nil, h.fail(what, err, false)
	}
	from := max(0, size-most)
	var text bytes.Buffer
	target := &streamWriter{w: &text}
	err = h.transfer(ctx, target.done.Load, func(s *session) error {
		target.failed = func(err error) { s.close(err) }
		return s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolDownload(file, target, uint64(from), uint64(size-from), 0)
		})
	})
	return text.Bytes(), h.fail(what, err, false)
}
