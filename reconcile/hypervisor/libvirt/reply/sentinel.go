package reply

import (
	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Sentinel returns the port's sentinel for a reply from the daemon that executed the call. Anything not listed here is
// a refusal. Callers must rule out IsConnectionBroken first.
func (e Error) Sentinel() error {
	switch e.Code {
	case golibvirt.ErrNoDomain, golibvirt.ErrNoNetwork, golibvirt.ErrNoStoragePool, golibvirt.ErrNoStorageVol,
		golibvirt.ErrNoSecret, golibvirt.ErrNoDomainMetadata, golibvirt.ErrNoNwfilter:
		return hypervisor.ErrNotFound
	case golibvirt.ErrDomExist, golibvirt.ErrNetworkExist, golibvirt.ErrStorageVolExist:
		return hypervisor.ErrExists
	case golibvirt.ErrResourceBusy:
		if e.Domain == FromLockspace || e.Domain == FromLocking { // virtlockd and sanlock
			return hypervisor.ErrLocked
		}
		return hypervisor.ErrState
	case golibvirt.ErrOperationInvalid, golibvirt.ErrBlockCopyActive:
		return hypervisor.ErrState
	case golibvirt.ErrNoSupport, golibvirt.ErrOperationUnsupported:
		return hypervisor.ErrUnsupported
	case golibvirt.ErrRPC:
		if e.Domain == FromRPC { // an unknown procedure, which the RPC library recognises only in English
			return hypervisor.ErrUnsupported
		}
	case golibvirt.ErrOperationAborted:
		return hypervisor.ErrAborted
	case golibvirt.ErrOperationTimeout:
		// A timeout on the domain's lock means that libvirt has done nothing, and after any other it has begun. Before
		// libvirt 8.8 both come from the QEMU driver, and so both count as unknown.
		if e.Domain == FromNone {
			return hypervisor.ErrState
		}
		return hypervisor.ErrUnknown
	case golibvirt.ErrAgentCommandTimeout: // the guest has the command, and may still execute it
		return hypervisor.ErrUnknown
	case golibvirt.ErrSystemError:
		if e.Errno == ENOSPC && !e.IsOutsideLockspace() || e.Errno == EDQUOT {
			return hypervisor.ErrNoSpace
		}
	case golibvirt.ErrInternalError, golibvirt.ErrOperationFailed:
		return refusalByQEMU(e.Message)
	}
	return hypervisor.ErrRefused
}

// IsOutsideLockspace reports whether sanlock has refused a lease because the host hasn't joined its lockspace, or has
// lost it.
func (e Error) IsOutsideLockspace() bool { return e.Domain == FromLocking && e.Errno == ENOSPC }

// IsSubdriverMissing reports whether nothing on the host serves the call. libvirtd then doesn't support the call, and
// virtqemud can't connect to the socket of the other daemon.
func (e Error) IsSubdriverMissing() bool {
	switch {
	case e.Subdriver == hypervisor.SubdriverQEMU:
		return false
	case e.Code == golibvirt.ErrNoSupport: // some types of pool answer a change like this too
		return e.Repeatable || e.Subdriver != hypervisor.SubdriverStorage
	}
	return e.Code == golibvirt.ErrNoConnect || e.IsSocketDead()
}

// IsSocketDead reports whether a daemon found nobody listening on the socket of another, and so sent it nothing.
func (e Error) IsSocketDead() bool {
	return e.Domain == FromRPC && (e.Errno == ENOENT || e.Errno == ECONNREFUSED)
}

// IsConnectionBroken reports whether a daemon has lost its connection to another. If it was passing the call on, the
// other may have executed it: a connection that broke long ago has the same code as one that broke during the call.
func (e Error) IsConnectionBroken() bool {
	return e.Domain == FromRPC && !e.IsSocketDead() &&
		(e.Code == golibvirt.ErrInternalError || e.Code == golibvirt.ErrSystemError)
}
