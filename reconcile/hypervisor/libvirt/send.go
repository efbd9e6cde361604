package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// edgeBytes is the most that SendVolume carries itself at each end of a file. The tail gives the copy its exact
// length, which QEMU would round to sectors. The header may need an edit, and without it no copier has a bootable disk.
const edgeBytes = 64 << 10

// sending is one run of SendVolume, on connections that serve nothing else.
type sending struct {
	hypervisor.SendRequest
	h, destHost  *host
	guest        string // its UUID
	source, dest *session
	from, to     golibvirt.StorageVol
	progress     func(hypervisor.SendProgress)

	reported  hypervisor.SendProgress
	advances  atomic.Int64              // counts the signs of progress
	busyUntil atomic.Pointer[time.Time] // how long QEMU may go on without any, while it prepares or flushes; or nil
}

// SendVolume implements hypervisor.Migration. Files are copied as plain bytes, whatever their format, so snapshots and
// bitmaps inside them arrive too.
func (h *host) SendVolume(
	ctx context.Context, id string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	action := "send " + req.From + " to " + cmp.Or(req.Dest.Name, req.ToPool.Path)
	if !req.FromPool.Type().Traits().Files || !req.ToPool.Type().Traits().Files { // The comparison opens a file.
		return h.failAs(action, hypervisor.ErrRefused, "only files are sent from host to host")
	}
	var err error
	s := &sending{SendRequest: req, h: h, destHost: h, guest: id, progress: progress}
	if !req.IsLocal() {
		var release func()
		s.destHost, release, err = h.driver.borrow(req.Dest)
		if err != nil {
			return h.failAs(action, hypervisor.ErrRefused, "%v", err)
		}
		defer release()
	}
	defer h.holdSubfolder(req.FromPool)()
	s.from, err = h.findFile(ctx, req.FromPool, req.From)
	if err != nil {
		return h.failRead(action, err)
	}
	s.dest, err = openSession(ctx, s.destHost.endpoint, h.opts)
	if err != nil {
		return h.failRead(action, &rpcconn.NotSentError{Err: err})
	}
	defer s.dest.close(errClosed)
	var refusal error
	err = h.whileAdvancing(ctx, s.countAdvances, func(source *session) error {
		s.source = source
		err := s.run(ctx)
		if isRefusal(err) {
			refusal, err = err, nil
		}
		return err
	})
	switch {
	case err != nil:
		return h.failAs(action, hypervisor.ErrUnknown, "%v", err)
	case refusal != nil:
		return h.failAs(action, hypervisor.ErrRefused, "%v", refusal)
	}
	return nil
}

// isRefusal reports whether a run has failed with an answer, so that none of its calls can still take effect.
func isRefusal(err error) bool {
	answer, answered := reply.From(err)
	return answered && !answer.IsConnectionBroken() || errors.Is(err, hypervisor.ErrRefused) ||
		errors.Is(err, hypervisor.ErrAborted) || errors.Is(err, errReadBackDiffers)
}

// countAdvances is the measure of progress for host.whileAdvancing. The time until busyUntil counts.
func (s *sending) countAdvances() int64 {
	if until := s.busyUntil.Load(); until != nil && time.Now().Before(*until) {
		s.advances.Add(1)
	}
	return s.advances.Load()
}

func (s *sending) report(now hypervisor.SendProgress) {
	if now == s.reported {
		return
	}
	s.reported = now
	s.advances.Add(1)
	if s.progress != nil {
		s.progress(now)
	}
}

// findTarget looks the destination's file up. A search by path waits for any pool that hangs, so it comes last.
func (s *sending) findTarget() (golibvirt.StorageVol, error) {
	rpc, file := s.dest.rpc, path.Join(s.ToPool.Path, s.To)
	for _, name := range s.h.likelyPoolNames(path.Dir(file)) {
		if pool, err := rpc.StoragePoolLookupByName(name); err == nil {
			if ref, err := rpc.StorageVolLookupByName(pool, s.To); err == nil && path.Clean(ref.Key) == file {
				return ref, nil
			}
		}
	}
	return rpc.StorageVolLookupByPath(file)
}

func (s *sending) run(ctx context.Context) error {
	_, _, length, err := s.source.rpc.StorageVolGetInfoFlags(s.from, uint32(golibvirt.StorageVolGetPhysical))
	if err != nil {
		return err
	}
	s.to, err = s.findTarget()
	if err != nil {
		return err
	}
	size := int64(length)
	if size <= 2*edgeBytes {
		return s.carry(ctx, 0, size, true)
	}
	tail := (size - 1) / edgeBytes * edgeBytes
	if err := s.carry(ctx, tail, size-tail, true); err != nil {
		return err
	}
	if err := s.sendRange(ctx, hypervisor.Range{Offset: edgeBytes, Length: tail - edgeBytes}); err != nil {
		return err
	}
	return s.carry(ctx, 0, edgeBytes, false)
}

// carry copies a small part of the file through this process, and reads it back.
func (s *sending) carry(ctx context.Context, offset, length int64, isLast bool) error {
	defer s.advances.Add(1)
	data, err := s.h.readRange(ctx, s.from, offset, length)
	if err != nil {
		return err
	}
	if offset == 0 && s.EditHeader != nil {
		edited, err := s.EditHeader(bytes.NewReader(data))
		if err == nil {
			data, err = io.ReadAll(edited)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
		}
	}
	if int64(len(data)) != length {
		return errShortFile
	}
	if err := s.destHost.writeRange(ctx, s.to, offset, data); err != nil {
		return err
	}
	return s.destHost.checkRange(ctx, s.to, offset, data, isLast)
}
