package libvirt

import (
	"bytes"
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// spareLifetime is how long a connection waits for the next file. Inspections read many in a row, and a login over SSH
// takes far longer than a read.
const spareLifetime = 2 * time.Second

// spareSession is one stay of a session in host.spare.
type spareSession struct{ *session }

// readHead downloads the first n bytes of a file. A stream needs a connection to itself.
func (h *host) readHead(ctx context.Context, ref golibvirt.StorageVol, n int64) ([]byte, error) {
	s, err := h.takeSpare(ctx)
	if err != nil {
		return nil, &rpcconn.NotSentError{Err: err}
	}
	var head bytes.Buffer
	err = s.do(ctx, h.opts.CallTimeout, func(*golibvirt.Libvirt) error {
		return s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolDownload(ref, &head, 0, uint64(n), 0)
		})
	})
	drop := func() {
		s.close(errClosed)
		h.ownSessions.Delete(s)
	}
	if err != nil {
		drop()
		return nil, err
	}
	if spare := (&spareSession{s}); h.spare.CompareAndSwap(nil, spare) {
		time.AfterFunc(spareLifetime, func() {
			if h.spare.CompareAndSwap(spare, nil) {
				drop()
			}
		})
	} else {
		drop()
	}
	return head.Bytes(), nil
}

func (h *host) takeSpare(ctx context.Context) (*session, error) {
	if spare := h.spare.Swap(nil); spare != nil {
		if spare.conn.Err() == nil {
			return spare.session, nil
		}
		h.ownSessions.Delete(spare.session)
	}
	s, err := openSession(ctx, h.endpoint, h.opts)
	if err == nil {
		h.ownSessions.Store(s, nil)
	}
	return s, err
}
