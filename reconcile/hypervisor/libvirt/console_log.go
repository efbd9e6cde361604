package libvirt

import (
	"context"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

// ConsoleLog implements hypervisor.Console.
func (h *host) ConsoleLog(ctx context.Context, id string, limit int64) (text []byte, err error) {
	err = h.withConsoleLog(ctx, id, func(log logFile, _ func() (logFile, error)) error {
		text, err = h.readLog(ctx, log, log.size-limit)
		return err
	})
	return text, err
}

// ConsoleLogSize implements hypervisor.Guests.
func (h *host) ConsoleLogSize(ctx context.Context, id string) (size int64, err error) {
	err = h.withConsoleLog(ctx, id, func(log logFile, _ func() (logFile, error)) error {
		size = log.size
		return nil
	})
	return size, err
}

// readConsoleLogFrom returns what a guest has written since its log had a size. If the log is shorter now, virtlogd has
// rotated it.
func (h *host) readConsoleLogFrom(ctx context.Context, id string, from int64) (text []byte, err error) {
	err = h.withConsoleLog(ctx, id, func(log logFile, previous func() (logFile, error)) error {
		if log.size < from {
			old, err := previous()
			if err == nil {
				text, err = h.readLog(ctx, old, max(from, old.size-maxProbedLog))
			}
			if from = 0; err != nil {
				return err
			}
		}
		rest, err := h.readLog(ctx, log, max(from, log.size-maxProbedLog))
		text = append(text, rest...)
		return err
	})
	return text, err
}

// logFile is a file of a serial log. One that is missing has no size.
type logFile struct {
	volume golibvirt.StorageVol
	size   int64
}

// withConsoleLog calls use with the file that libvirt writes on the host, and a function that finds the one before it.
// libvirt can read files only as volumes, so the log's directory briefly becomes a transient pool.
func (h *host) withConsoleLog(
	ctx context.Context, id string, use func(log logFile, previous func() (logFile, error)) error,
) error {
	action := "read the console log of domain " + id
	d, err := h.GetDomain(ctx, id)
	if err != nil {
		return err
	}
	// A read renews a stale session unnoticed, whereas creating the pool would fail once.
	if err := h.pingSubdriver(ctx, hypervisor.SubdriverStorage); err != nil {
		return h.failRead(action, err)
	}
	file := domainxml.SerialLog(d.Name)
	if d.Stamp != nil && d.Stamp.Adopted {
		dom, _ := domainRef(id) // GetDomain has accepted it.
		text, err := h.readXML(ctx, dom, 0)
		if err != nil {
			return h.failRead(action, err)
		}
		if own := domainxml.FindSerialLog(text); path.IsAbs(own) && !foundxml.IsDevice(own) {
			file = own
		}
	}
	dir, name := path.Split(file)
	pool, err := h.createTransientPool(ctx, path.Clean(dir))
	if err != nil {
		return h.failRead(action, err)
	}
	defer h.destroyTransientPool(ctx, pool)
	find := func(name string) (file logFile, err error) {
		file.volume, err = h.lookupInPool(ctx, pool, name)
		if isNotFound(err) {
			return file, nil
		} else if err != nil {
			return file, err
		}
		file.size, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
			_, capacity, _, err := rpc.StorageVolGetInfo(file.volume)
			return int64(capacity), err
		})
		return file, err
	}
	log, err := find(name)
	if err == nil {
		err = use(log, func() (logFile, error) { return find(name + ".0") })
	}
	return h.failRead(action, err)
}

// readLog returns the rest of a file.
func (h *host) readLog(ctx context.Context, file logFile, from int64) ([]byte, error) {
	from = max(0, from)
	return h.readRange(ctx, file.volume, from, file.size-from)
}
