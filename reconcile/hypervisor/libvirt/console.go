package libvirt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// OpenConsole implements hypervisor.Console. It returns nil when the guest stops or libvirt confirms rw's EOF, and
// ctx's error when ctx ends. A blocked Read of rw outlives the call, so the caller should close rw.
func (h *host) OpenConsole(ctx context.Context, id string, rw io.ReadWriter, force bool) error {
	action := "open the console of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	flags := golibvirt.DomainConsoleSafe
	if force {
		flags |= golibvirt.DomainConsoleForce
	}
	screen := newStreamWriter(rw, nil)
	err = h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
		screen.onError = func(err error) { s.close(err) }
		// libvirtd may never confirm the end of a stream, such as one that another user has just forced out.
		keys := &eofNotifier{rw, func() { time.AfterFunc(h.opts.HeartbeatTimeout, func() { s.close(errNoHangUp) }) }}
		err := s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.DomainOpenConsoleBidirectional(dom, nil, keys, screen, uint32(flags))
		})
		if reply.HasCode(err, golibvirt.ErrRPC) {
			pause(ctx, forcedOutGrace)
		}
		return err
	})
	switch localErr := screen.failure(); {
	case localErr != nil:
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	case ctx.Err() != nil:
		return fmt.Errorf("host %s: %s: %w", h.name, action, ctx.Err())
	case reply.Matches(err, golibvirt.ErrOperationFailed, reply.FromQEMU): // libvirt has no other use for it here
		return h.failAs(action, hypervisor.ErrState, "somebody else uses it")
	}
	return h.failRead(action, err)
}

// forcedOutGrace is how long a connection stays open after its console has failed. The worker of a user who forces it
// out sends that error, and goes on using the connection. libvirtd crashes if it is gone by then (seen with 9.0).
const forcedOutGrace = 500 * time.Millisecond

var errNoHangUp = errors.New("libvirt didn't confirm the end of the input")

// eofNotifier is a reader that calls a function when it reaches EOF.
type eofNotifier struct {
	r     io.Reader
	atEOF func()
}

func (n *eofNotifier) Read(p []byte) (int, error) {
	count, err := n.r.Read(p)
	if err == io.EOF {
		n.atEOF()
	}
	return count, err
}
