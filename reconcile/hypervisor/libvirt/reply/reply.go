// Package reply interprets the errors with which libvirt answers calls. libvirt translates its messages into the host's
// language, so they are only ever shown. Decisions use an error's code, the part of libvirt that raised it (its domain)
// and its errno. Where those are ambiguous, the caller must look at the host again.
//
// Start with [From], [HasCode] and [HasErrno]. The RPC library drops everything but the code and the message, so
// wire.go carries the other fields through it.
package reply

import (
	"errors"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Error is an error reply from libvirt.
type Error struct {
	Code    golibvirt.ErrorNumber
	Domain  Domain
	Errno   Errno  // set only for golibvirt.ErrSystemError
	Message string // in the host's language
	// Subdriver serves the call that failed, and Repeatable is set if that call is known to change nothing.
	Subdriver  hypervisor.Subdriver
	Repeatable bool
}

// Domain is the part of libvirt that raised an error (virErrorDomain). The RPC library doesn't export the values.
type Domain uint8

// The domains that decisions need.
const (
	FromNone      Domain = 0
	FromRPC       Domain = 7
	FromQEMU      Domain = 10
	FromStorage   Domain = 18
	FromDomain    Domain = 20
	FromNWFilter  Domain = 33
	FromLocking   Domain = 42
	FromLockspace Domain = 51
)

// Errno is an error number of the host, which runs Linux. Package syscall has this machine's numbers, which may differ.
type Errno uint8

// The error numbers that decisions need.
const (
	EPERM        Errno = 1
	ENOENT       Errno = 2
	EIO          Errno = 5
	EACCES       Errno = 13
	EBUSY        Errno = 16
	EEXIST       Errno = 17
	ENOTDIR      Errno = 20
	ENOSPC       Errno = 28
	EROFS        Errno = 30
	ENAMETOOLONG Errno = 36
	ECONNRESET   Errno = 104
	ENOTCONN     Errno = 107
	ETIMEDOUT    Errno = 110
	ECONNREFUSED Errno = 111
	EHOSTDOWN    Errno = 112
	ESTALE       Errno = 116
	EDQUOT       Errno = 122
)

// From returns the reply that err wraps, and whether there is one.
func From(err error) (Error, bool) {
	packed, ok := errors.AsType[golibvirt.Error](err)
	if !ok {
		return Error{}, false
	}
	return unpack(packed), true
}

// Is reports whether err is a reply from libvirt, which means that the call has ended.
func Is(err error) bool {
	_, ok := From(err)
	return ok
}

// HasCode reports whether err is a reply with one of the codes.
func HasCode(err error, codes ...golibvirt.ErrorNumber) bool {
	e, ok := From(err)
	return ok && slices.Contains(codes, e.Code)
}

// Matches reports whether err is a reply with that code, raised by that part of libvirt.
func Matches(err error, code golibvirt.ErrorNumber, domain Domain) bool {
	e, ok := From(err)
	return ok && e.Code == code && e.Domain == domain
}

// HasErrno reports whether err is a reply about a system call that failed with one of the numbers. libvirt's own
// sockets don't count, so that a missing daemon is never taken for a missing file.
func HasErrno(err error, numbers ...Errno) bool {
	e, ok := From(err)
	return ok && e.Domain != FromRPC && slices.Contains(numbers, e.Errno)
}
