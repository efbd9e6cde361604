package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SendVolume copies a volume to a peer. Like the real copy, it advances only while its caller is connected to both
// hosts.
func (c *conn) SendVolume(
	ctx context.Context, uuid string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	const method = "SendVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	if !req.FromPool.Type().Traits().Files || !req.ToPool.Type().Traits().Files {
		return c.sendDevice(ctx, admitted, uuid, req, progress)
	}
	dest := c.withoutFaults()
	from, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		peer, err := t.w.reachPeer(c.host, cmp.Or(req.Dest.PeerURI, req.Dest.URI))
		if err != nil {
			return nil, err
		}
		dest.host, dest.name = peer, peer.name
		f, err := t.w.findVolume(c.host, req.FromPool, req.From)
		if err != nil {
			return nil, err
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
	err = dest.UploadCompared(ctx, req.ToPool, req.To, content, from.size, func(done int64) {
		if c.sleep(ctx, method, admitted.cut, 0) != nil {
			cancel()
		} else if progress != nil {
			progress(hypervisor.SendProgress{Done: done, Total: from.size})
		}
	})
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

// sendDevice is SendVolume from or to a device. It copies the blocks, because a stream would have gigabytes of zeros.
func (c *conn) sendDevice(
	ctx context.Context, admitted admission, uuid string, req hypervisor.SendRequest,
	progress func(hypervisor.SendProgress),
) error {
	const method = "SendVolume"
	from := hypervisor.Content{Path: path.Join(req.FromPool.Path, req.From), Format: "raw"}
	to := hypervisor.Content{Path: path.Join(req.ToPool.Path, req.To), Format: "raw"}
	job, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeCopy, error) {
		peer, err := t.w.reachPeer(c.host, cmp.Or(req.Dest.PeerURI, req.Dest.URI))
		if err = cmp.Or(err, c.requireCaller(ctx, method, admitted)); err != nil {
			return nil, err
		}
		job, err := t.w.readVolume(c.host, from, t.w.findFile(peer, to.Path))
		if err != nil {
			return nil, err
		}
		return job, job.begin(t, peer, uuid, to)
	})
	if err != nil {
		return err
	}
	return c.runCopy(ctx, method, admitted, uuid, job, func(done int64) {
		if progress != nil {
			progress(hypervisor.SendProgress{Done: done, Total: job.bytes})
		}
	})
}
