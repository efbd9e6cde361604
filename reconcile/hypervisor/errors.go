package hypervisor

import (
	"errors"
	"fmt"
	"strings"
)

// These are all the errors that callers act on. Drivers wrap them together with the host's own message. The outcome of
// a call is in doubt only after ErrUnknown.
var (
	// ErrNotFound means that the domain, pool, volume or claim does not exist.
	ErrNotFound = errors.New("not found")
	// ErrExists means that another object has this name, UUID or path. Nothing was changed.
	ErrExists = errors.New("already exists")
	// ErrRefused means that the hypervisor received the call and rejected it. Nothing was changed.
	ErrRefused = errors.New("refused by the hypervisor")
	// ErrState means that the object's state doesn't allow the call, as when starting a running domain.
	ErrState = errors.New("not possible in this state")
	// ErrLocked means that another guest, on any host, has the disk open for writing. Nothing was changed.
	ErrLocked = errors.New("disk in use by another guest")
	// ErrNoSpace means that the pool is full. A partial file may remain, which the caller must remove.
	ErrNoSpace = errors.New("no space left")
	// ErrNoSlot means that a running guest has no free slot for another device. Nothing was changed.
	ErrNoSlot = errors.New("no free slot")
	// ErrUnreachable means that the call was never sent, or was a read that got no reply. Nothing was changed.
	ErrUnreachable = errors.New("host unreachable")
	// ErrUnknown means that the call may or may not have taken effect, and may still do so.
	ErrUnknown = errors.New("outcome unknown")
	// ErrClaimed means that another cluster owns the host. Nothing was changed.
	ErrClaimed = errors.New("claimed by another cluster")
	// ErrUnsupported means that this driver or host doesn't implement the call.
	ErrUnsupported = errors.New("not supported by this host")
	// ErrAborted means that a migration was aborted on request, or that a disk copy ended early. The guest has not
	// moved.
	ErrAborted = errors.New("aborted")
)

// ErrCopyEnding means that a mirror was aborted, but QEMU still waits for its last writes, as it does while a Ceph pool
// is full. The mirror ends by itself and can't become the disk. Its target stays open until then.
var ErrCopyEnding = fmt.Errorf("%w: the aborted copy ends once its pool takes writes again", ErrState)

// ErrAgentSilent means that a guest is off, has no agent, or that its agent is silent.
var ErrAgentSilent = errors.New("its guest agent doesn't answer")

// ErrAgentLate means that a guest's agent was told to change something, and gave no answer. The host itself is well.
var ErrAgentLate = errors.New("its guest agent got the request and hasn't answered, so the result is unknown")

// ErrNoUser means that a guest's agent knows no user of a name.
var ErrNoUser = errors.New("the guest has no such user")

// ErrNoChpasswd means that a guest's agent lacks the program with which it sets passwords.
var ErrNoChpasswd = errors.New("the guest's agent can't find the program chpasswd")

// IsUnanswered reports whether err means that the host gave no answer, as opposed to a refusal.
func IsUnanswered(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUnknown)
}

// UnreachableReason returns the cause of an ErrUnreachable without the leading host name and "host unreachable", for
// messages that already state both. It shortens a SubdriverError likewise, and no other error.
func UnreachableReason(err error) string {
	if failure, ok := errors.AsType[*SubdriverError](err); ok {
		return failure.Error()
	}
	text := err.Error()
	if !errors.Is(err, ErrUnreachable) {
		return text
	}
	if _, reason, ok := strings.Cut(text, ErrUnreachable.Error()+": "); ok {
		return reason
	}
	return text
}

// MaxListedFiles is the most files of a pool that libvirt's protocol can list.
const MaxListedFiles = 16384

// ErrTooManyFiles means that a pool has more than MaxListedFiles files. Each can still be used by its name.
var ErrTooManyFiles = fmt.Errorf("%w: libvirt lists at most 16,384 files of a pool", ErrRefused)
