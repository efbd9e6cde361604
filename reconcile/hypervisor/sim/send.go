package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SendVolume copies a volume to a peer, or within the host. Like the real copy, it advances only while its caller
// is connected to both hosts.
func (c *conn) SendVolume(
	ctx context.Context, uuid string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	const method = "SendVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	if !req.FromPool.Type().Traits().Files || !req.ToPool.Type().Traits().Files {
		return c.wrapError(method, fmt.Errorf("%w: only files are sent from host to host", hypervisor.ErrRefused))
	}
	dest, isSparse := c.withoutFaults(), false
	var marked volume // has the marks that are in the bytes of the file
	from, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		if !req.IsLocal() {
			peer, err := t.w.reachReceiver(c.host, req.Dest, req.Encrypted)
			if err != nil {
				return nil, err
			}
			dest.host, dest.name = peer, peer.name
		}
		f, err := t.w.findVolume(c.host, req.FromPool, req.From)
		if err != nil {
			return nil, err
		}
		isSparse = req.IsLocal() && f.Format == "raw" && f.Size == 0
		if f.Marks != "" && (req.EditHeader == nil || keepsMarks(req.EditHeader, f.BackingPath)) {
			marked.Marks, marked.Dirty = f.Marks, maps.Clone(f.Dirty)
		}
		return f.reader(req.From)
	})
	if err != nil {
		return err
	}
	content := io.LimitReader(from, from.size)
	if req.EditHeader != nil {
		if content, err = req.EditHeader(content); err != nil {
			return c.wrapError(method, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err))
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	report := func(now hypervisor.SendProgress) {
		if c.sleep(ctx, method, admitted.cut, 0) != nil {
			cancel()
		} else if progress != nil {
			progress(now)
		}
	}
	if isSparse { // Its holes take neither time nor room.
		err = dest.CopyVolume(ctx, uuid, hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: path.Join(req.FromPool.Path, req.From), Format: "raw"},
			To:   hypervisor.Content{Path: path.Join(req.ToPool.Path, req.To), Format: "raw"},
		}, report)
	} else {
		err = dest.UploadCompared(ctx, req.ToPool, req.To, content, from.size, func(done int64) {
			report(hypervisor.SendProgress{Done: done, Total: from.size})
		})
	}
	if err == nil && marked.Marks != "" {
		c.world.transact(func(t *txn) {
			if f, err := t.w.findVolume(dest.host, req.ToPool, req.To); err == nil {
				f.Marks, f.Dirty = marked.Marks, marked.Dirty
				t.logVolume(f.pool, f.name)
			}
		})
	}
	switch {
	case errors.Is(err, hypervisor.ErrUnknown), errors.Is(err, hypervisor.ErrUnreachable):
		return c.unknownOutcome(method, err.Error())
	case admitted.lost:
		return c.unknownOutcome(method, "the answer was lost")
	case err != nil:
		return c.wrapError(method, fmt.Errorf("%w: %v", hypervisor.ErrRefused, err))
	}
	return nil
}
