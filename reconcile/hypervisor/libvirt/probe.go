package libvirt

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// Probe implements hypervisor.Prober.
func (h *host) Probe(ctx context.Context, wait time.Duration) (hypervisor.Speaker, error) {
	opts := h.opts
	opts.DialTimeout, opts.CallTimeout = wait, 0
	s, err := openSession(ctx, h.endpoint, opts)
	switch {
	case err == nil:
		s.close(errClosed)
		return hypervisor.SpeakerLibvirt, nil
	case hypervisor.SpeakerOf(err) != "": // A login that libvirt refuses or doesn't finish is no working libvirt.
		return hypervisor.SpeakerAddress, nil
	case ctx.Err() == nil && dial.IsSilence(err):
		return "", nil
	}
	return "", err
}

// Disconnect implements hypervisor.Remote.
func (h *host) Disconnect() {
	cause := errors.New("the host was fenced")
	h.supervisor.mu.Lock()
	live := h.supervisor.live
	h.supervisor.mu.Unlock()
	if live != nil {
		live.close(cause)
	}
	for own := range h.ownSessions.Range {
		own.(*session).close(cause)
	}
}
