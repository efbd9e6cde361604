package libvirt

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// lostError marks a request that was sent but not answered. It may have taken effect, or may still do so.
type lostError struct{ err error }

func (e *lostError) Error() string { return e.err.Error() }
func (e *lostError) Unwrap() error { return e.err }

// classify sorts an error of the RPC library into three kinds: a reply from libvirt, which is returned unchanged, an
// rpcconn.NotSentError, or a lostError.
func (s *session) classify(err error) error {
	var libvirtErr golibvirt.Error
	var notSent *rpcconn.NotSentError
	switch {
	case err == nil, errors.As(err, &libvirtErr), errors.Is(err, golibvirt.ErrUnsupported):
		return err
	case errors.As(err, &notSent):
		return err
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
	var libvirtErr golibvirt.Error
	var notSent *rpcconn.NotSentError
	switch {
	case errors.As(err, &libvirtErr):
		return sentinelForReply(libvirtErr)
	case errors.Is(err, golibvirt.ErrUnsupported):
		return hypervisor.ErrUnsupported
	case errors.As(err, &notSent), kind == readCall:
		return hypervisor.ErrUnreachable
	}
	return hypervisor.ErrUnknown
}

// sentinelForReply maps an error reply from libvirt to a sentinel. A reply means that the call was processed, and any
// code not listed here is a refusal.
func sentinelForReply(libvirtErr golibvirt.Error) error {
	if isImageLocked(libvirtErr.Message) {
		return hypervisor.ErrLocked
	}
	switch golibvirt.ErrorNumber(libvirtErr.Code) {
	case golibvirt.ErrNoDomain, golibvirt.ErrNoNetwork, golibvirt.ErrNoStoragePool, golibvirt.ErrNoStorageVol,
		golibvirt.ErrNoSecret, golibvirt.ErrNoDomainMetadata, golibvirt.ErrNoNwfilter:
		return hypervisor.ErrNotFound
	case golibvirt.ErrDomExist, golibvirt.ErrNetworkExist, golibvirt.ErrStorageVolExist:
		return hypervisor.ErrExists
	case golibvirt.ErrOperationInvalid, golibvirt.ErrResourceBusy, golibvirt.ErrBlockCopyActive:
		return hypervisor.ErrState
	case golibvirt.ErrNoSupport, golibvirt.ErrOperationUnsupported:
		return hypervisor.ErrUnsupported
	case golibvirt.ErrOperationAborted:
		return hypervisor.ErrAborted
	case golibvirt.ErrOperationTimeout:
		// A timeout on the domain's lock means that libvirt has done nothing. After any other timeout it has begun.
		if strings.Contains(libvirtErr.Message, "state change lock") {
			return hypervisor.ErrState
		}
		return hypervisor.ErrUnknown
	}
	for _, words := range []string{"No space left on device", "Disk quota exceeded"} {
		if strings.Contains(libvirtErr.Message, words) {
			return hypervisor.ErrNoSpace
		}
	}
	return hypervisor.ErrRefused
}

// isImageLocked reports whether a message from QEMU or libvirt's lock manager means that another guest has the disk
// open.
func isImageLocked(message string) bool {
	return strings.Contains(message, "Failed to get ") && strings.Contains(message, ` lock`) ||
		strings.Contains(message, "Lockspace resource") && strings.Contains(message, "is locked")
}

// hasErrorCode reports whether err is a reply from libvirt with the given code.
func hasErrorCode(err error, code golibvirt.ErrorNumber) bool {
	var libvirtErr golibvirt.Error
	return errors.As(err, &libvirtErr) && golibvirt.ErrorNumber(libvirtErr.Code) == code
}

// hasErrorText reports whether err is a reply from libvirt whose message contains words.
func hasErrorText(err error, words string) bool {
	var libvirtErr golibvirt.Error
	return errors.As(err, &libvirtErr) && strings.Contains(libvirtErr.Message, words)
}

// failRead wraps the error of a call that changes nothing on the host. It returns nil if err is nil.
func (h *host) failRead(action string, err error) error { return h.fail(action, err, readCall) }

// failChange wraps the error of a call that may have changed the host. It returns nil if err is nil.
func (h *host) failChange(action string, err error) error { return h.fail(action, err, changeCall) }

// fail wraps err with the host's name, the action and the matching sentinel. It returns nil if err is nil.
func (h *host) fail(action string, err error, kind callKind) error {
	if err == nil {
		return nil
	}
	sentinel := sentinelFor(err, kind)
	if libvirtErr, ok := errors.AsType[golibvirt.Error](err); ok && errors.Is(sentinel, hypervisor.ErrAborted) {
		// libvirt's message starts with "operation aborted", which would repeat the sentinel.
		if _, reason, more := strings.Cut(libvirtErr.Message, "operation aborted: "); more {
			return fmt.Errorf("host %s: %s: %w: %s", h.name, action, sentinel, reason)
		}
		return fmt.Errorf("host %s: %s: %w", h.name, action, sentinel)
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
