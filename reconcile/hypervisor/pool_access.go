package hypervisor

import (
	"context"
	"errors"
	"fmt"
)

// PoolFault is the reason why a pool whose folder exists can't be used. Its value is a clause about the pool.
type PoolFault string

// The faults of pools. Package distro has the cure for each.
const (
	PoolReadOnly     PoolFault = "its file system is read-only"
	PoolUnreadable   PoolFault = "libvirt, which runs as root, may not look into it"
	PoolUnwritable   PoolFault = "libvirt, which runs as root, may not write to it"
	PoolBroken       PoolFault = "its storage answers with errors"
	PoolSizeless     PoolFault = "its storage reports no size"
	PoolNotFolder    PoolFault = "its path is not a folder"
	PoolClosedToQEMU PoolFault = "QEMU can't write to a test file in it"
)

// The faults of a directory pool that doesn't answer, on a host that does. They say nothing about its files.
const (
	PoolHung       PoolFault = "the host answers, but the pool's storage hangs"
	PoolDriverHung PoolFault = "the host answers, but libvirt's storage driver hangs"
	PoolSlow       PoolFault = "the host answers, but libvirt hasn't finished a call for the pool in time"
)

// IsSilence reports whether the fault is that of a directory pool that doesn't answer.
func (f PoolFault) IsSilence() bool { return f == PoolHung || f == PoolDriverHung || f == PoolSlow }

// IsPoolSilent reports whether err is a PoolError whose fault is silence.
func IsPoolSilent(err error) bool {
	refusal, ok := errors.AsType[*PoolError](err)
	return ok && refusal.Fault.IsSilence()
}

// PoolError is an ErrRefused whose cause is the pool's storage.
type PoolError struct {
	Fault PoolFault
	Err   error // the host's own message
}

// Error implements error.
func (e *PoolError) Error() string {
	return fmt.Sprintf("the pool isn't usable: %s (%v); `novaplan doctor` says how to mend it", e.Fault, e.Err)
}

// Unwrap returns the host's message, and ErrRefused unless the outcome is unknown, as after a change that has hung.
func (e *PoolError) Unwrap() []error {
	if errors.Is(e.Err, ErrUnknown) {
		return []error{e.Err}
	}
	return []error{ErrRefused, e.Err}
}

// PoolAccess describes how the files of a pool are shared between libvirt and QEMU.
type PoolAccess struct {
	Squashed bool // the storage treats root as another user, as NFS does by default
	Exposed  bool // QEMU can open the files only because every user of the host can
}

// PoolChecker is implemented by hosts whose storage has permissions.
type PoolChecker interface {
	// CheckPool creates test files as for a guest, has QEMU write to them, and removes them. It returns ErrNotFound
	// if the folder has yet to be created or mounted. After an error, the result is partial.
	CheckPool(ctx context.Context, pool Pool) (PoolAccess, error)
}
