package reply

import (
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These are refusals like any other, except to the functions below. The words are those of QEMU's block/rbd.c.
var (
	errNoRBD       = fmt.Errorf("%w", hypervisor.ErrRefused)
	errNoImage     = fmt.Errorf("%w", hypervisor.ErrRefused)
	errCephTimeout = fmt.Errorf("%w", hypervisor.ErrRefused)

	missingImage = lazy.Regexp(`error reading header from [^:]+: No such file or directory`)
	cephTimeout  = lazy.Regexp(`error (connecting|reading header from [^:]+): Connection timed out`)
)

// IsAboutRBDDriver reports whether QEMU lacks its module for Ceph.
func IsAboutRBDDriver(err error) bool { return isRefusal(err, errNoRBD) }

// IsAboutMissingImage reports whether QEMU has opened a Ceph pool, and was told that an image doesn't exist.
func IsAboutMissingImage(err error) bool { return isRefusal(err, errNoImage) }

// IsAboutCephTimeout reports whether QEMU has waited in vain for Ceph to open an image.
func IsAboutCephTimeout(err error) bool { return isRefusal(err, errCephTimeout) }

// monitorList matches the end of libvirt's list of monitors, which has a comma after each.
var monitorList = lazy.Regexp(`\w,(:|$)`)

// IsAboutMonitors reports whether libvirt has failed to log in to Ceph. Its later failures have the same code and no
// true errno, but don't list the monitors.
func IsAboutMonitors(err error) bool {
	e, ok := From(err)
	return ok && e.Code == golibvirt.ErrSystemError && monitorList().MatchString(e.Message)
}
