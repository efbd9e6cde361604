package reply

import (
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// refusalByQEMU returns the kind of refusal for a message in which libvirt may quote QEMU or qemu-img. QEMU has no
// error codes, and no call shows who holds an image's lock. QEMU's words are never translated, and each result is a
// definite failure, so they can't make an unknown outcome look certain.
func refusalByQEMU(message string) error {
	_, permission, _ := strings.Cut(message, "Failed to get ")
	switch {
	case strings.Contains(permission, `" lock`):
		return hypervisor.ErrLocked
	case strings.Contains(message, "No space left on device"), strings.Contains(message, "Disk quota exceeded"):
		return hypervisor.ErrNoSpace
	case strings.Contains(message, "Bitmap already exists"):
		return errBitmapTaken
	case strings.Contains(message, "itmap '"+hypervisor.MarkPrefix):
		return errBitmap
	case strings.Contains(message, "Unknown driver 'rbd'"):
		return errNoRBD
	case missingImage().MatchString(message):
		return errNoImage
	case cephTimeout().MatchString(message):
		return errCephTimeout
	}
	return hypervisor.ErrRefused
}

// errBitmap is a refusal like any other, except to IsAboutBitmap.
var errBitmap = fmt.Errorf("%w", hypervisor.ErrRefused)

// IsAboutBitmap reports whether QEMU or qemu-img has refused a call because of one of our dirty bitmaps: a crash has
// left it inconsistent, or the file can't hold it.
func IsAboutBitmap(err error) bool { return isRefusal(err, errBitmap) }

// errBitmapTaken is a refusal like any other, except to IsBitmapTaken.
var errBitmapTaken = fmt.Errorf("%w", hypervisor.ErrRefused)

// IsBitmapTaken reports whether QEMU has refused to add a bitmap because the disk has one of that name.
func IsBitmapTaken(err error) bool { return isRefusal(err, errBitmapTaken) }

// IsFreezeLapsed reports whether the agent of a Windows guest has answered a thaw by saying that Windows has ended the
// freeze by itself, which it does after ten seconds. The guest is thawed then.
func IsFreezeLapsed(err error) bool {
	e, ok := From(err)
	return ok && strings.Contains(e.Message, "couldn't hold writes")
}

func isRefusal(err, kind error) bool {
	e, ok := From(err)
	return ok && errors.Is(refusalByQEMU(e.Message), kind)
}

// IsUserUnknown reports whether a guest's agent has answered that the guest has no user of a name. The agent
// of Windows has other words for that.
func IsUserUnknown(err error) bool {
	e, ok := From(err)
	return ok && (strings.Contains(e.Message, "failed to lookup user") ||
		strings.Contains(e.Message, ": User ") && strings.HasSuffix(e.Message, " was not found"))
}

// IsChpasswdMissing reports whether a guest's agent has answered that it can't find the program that sets passwords.
func IsChpasswdMissing(err error) bool {
	e, ok := From(err)
	return ok && strings.Contains(e.Message, "cannot find 'passwd' program")
}

// IsKeyFileMissing reports whether a guest's agent has answered that a user has no authorized_keys. A file that the
// agent may not read is not missing.
func IsKeyFileMissing(err error) bool {
	e, ok := From(err)
	return ok && strings.Contains(e.Message, "failed to read") && strings.Contains(e.Message, "No such file")
}

// IsKeyFileDenied reports whether a guest's agent has answered that it may not read or write a user's authorized_keys.
func IsKeyFileDenied(err error) bool {
	e, ok := From(err)
	return ok && strings.Contains(e.Message, ".ssh") && strings.Contains(e.Message, "Permission denied")
}

// IsKeyCommandMissing reports whether a guest's agent has answered that it lacks or refuses the commands for keys.
func IsKeyCommandMissing(err error) bool {
	e, ok := From(err)
	return ok && (strings.Contains(e.Message, "authorized-keys has not been found") ||
		strings.Contains(e.Message, "authorized-keys has been disabled"))
}
