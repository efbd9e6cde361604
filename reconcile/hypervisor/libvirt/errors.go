package libvirt

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// lostError marks a request that was sent but not answered. It may have taken effect, or may still do so.
type lostError struct{ err error }

func (e *lostError) Error() string { return e.err.Error() }
func (e *lostError) Unwrap() error { return e.err }

// classify sorts an error of the RPC library into four kinds: a reply from the subdriver that executed the call, which
// is returned unchanged, a hypervisor.SubdriverError, an rpcconn.NotSentError, or a lostError.
func (s *session) classify(err error) error {
	var notSent *rpcconn.NotSentError
	switch {
	case err == nil, errors.Is(err, golibvirt.ErrUnsupported), errors.As(err, &notSent),
		hypervisor.FailedSubdriver(err) != "":
		return err
	case reply.Is(err):
		return s.classifyReply(err)
	case errors.Is(err, syscall.EINVAL): // the library's error for a connection that was already closed
		return &rpcconn.NotSentError{Err: s.cause(err)}
	}
	return &lostError{s.cause(err)}
}

// cause returns the reason why the connection ended, if it has, in preference to the library's generic error.
func (s *session) cause(err error) error {
	if cause := s.conn.Err(); cause != nil {
		return cause
	}
	return err
}

// callKind determines the meaning of a lost reply.
type callKind int

const (
	readCall   callKind = iota // changes nothing, so a lost reply is ErrUnreachable
	changeCall                 // may take effect, so a lost reply is ErrUnknown
)

// sentinelFor returns the port's sentinel for the error of a call. An error that already wraps a sentinel keeps it.
func sentinelFor(err error, kind callKind) error {
	for _, known := range sentinels() {
		if errors.Is(err, known) {
			return known
		}
	}
	var notSent *rpcconn.NotSentError
	switch answer, answered := reply.From(err); {
	case answered && kind == readCall && errors.Is(answer.Sentinel(), hypervisor.ErrUnknown):
		return hypervisor.ErrState // The host answers, and a read that timed out there has no outcome to doubt.
	case answered:
		return answer.Sentinel()
	case errors.As(err, &notSent):
		return hypervisor.ErrUnreachable
	case errors.Is(err, golibvirt.ErrUnsupported), isSubdriverMissing(err):
		return hypervisor.ErrUnsupported
	case kind == readCall:
		return hypervisor.ErrUnreachable
	}
	return hypervisor.ErrUnknown
}

// hasErrorCode reports whether err is a reply from libvirt with the given code.
func hasErrorCode(err error, code golibvirt.ErrorNumber) bool { return reply.HasCode(err, code) }

// abortedError is libvirt's message about an aborted job. It says so itself, and isn't preceded by the sentinel's text.
type abortedError string

func (e abortedError) Error() string { return string(e) }
func (e abortedError) Unwrap() error { return hypervisor.ErrAborted }

// failRead wraps the error of a call that changes nothing on the host. It returns nil if err is nil.
func (h *host) failRead(action string, err error) error { return h.fail(action, err, readCall) }

// failChange wraps the error of a call that may have changed the host. It returns nil if err is nil.
func (h *host) failChange(action string, err error) error { return h.fail(action, err, changeCall) }

// fail wraps err with the host's name, the action and the matching sentinel. It returns nil if err is nil.
func (h *host) fail(action string, err error, kind callKind) error {
	if err == nil {
		return nil
	}
	sentinel, err := sentinelFor(err, kind), explainLease(err)
	if reply.IsAboutRBDDriver(err) {
		err = cephFault(hypervisor.PoolCephNoQEMU, err)
	} else if reply.IsAboutCephTimeout(err) {
		err = cephFault(hypervisor.PoolCephSilent, err)
	}
	if answer, ok := reply.From(err); ok && errors.Is(sentinel, hypervisor.ErrAborted) {
		err = abortedError(answer.Message)
	}
	if errors.Is(err, sentinel) {
		return fmt.Errorf("host %s: %s: %w", h.name, action, err)
	}
	return fmt.Errorf("host %s: %s: %w: %w", h.name, action, sentinel, err)
}

// failAs returns an error with a sentinel that the caller chooses.
func (h *host) failAs(action string, sentinel error, format string, args ...any) error {
	return fmt.Errorf("host %s: %s: %w: %s", h.name, action, sentinel, fmt.Sprintf(format, args...))
}

// isNotFound reports whether err means that an object definitely doesn't exist.
func isNotFound(err error) bool {
	return err != nil && errors.Is(sentinelFor(err, readCall), hypervisor.ErrNotFound)
}

func sentinels() []error {
	return []error{
		hypervisor.ErrNotFound, hypervisor.ErrExists, hypervisor.ErrRefused, hypervisor.ErrState,
		hypervisor.ErrLocked, hypervisor.ErrNoSpace, hypervisor.ErrUnreachable, hypervisor.ErrUnknown,
		hypervisor.ErrClaimed,
		hypervisor.ErrUnsupported, hypervisor.ErrAborted,
	}
}

// endOfWait describes the end of ctx for a call that was made at began.
func endOfWait(ctx context.Context, began time.Time) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return &dial.Error{Message: "no answer within " + time.Since(began).Round(time.Second).String(), Err: ctx.Err()}
	}
	return ctx.Err()
}
