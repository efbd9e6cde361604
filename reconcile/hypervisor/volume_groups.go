package hypervisor

import (
	"context"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// The faults of volume groups.
const (
	PoolNoGroup      PoolFault = "the host has no such volume group"
	PoolNoLVM        PoolFault = "libvirt can't use LVM"
	PoolWontActivate PoolFault = "LVM can't activate or list its volumes"
)

// BootIdentifier is implemented by hosts that can manage a shared volume group.
type BootIdentifier interface {
	// BootID returns a text that changes when the host is rebooted, and only then.
	BootID(ctx context.Context) (string, error)
}

// GroupIdentifier is implemented by hosts that can tell volume groups of the same name apart.
type GroupIdentifier interface {
	// PhysicalVolumes returns the UUIDs of the disks beneath a volume group.
	PhysicalVolumes(ctx context.Context, pool Pool) ([]string, error)
}

type bootKey struct{}

// WithinBoot returns a context in which CreateVolume and DeleteVolume change a volume group only while the host has
// that BootID, however long the call is held up. After a reboot they return ErrUnreachable.
func WithinBoot(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, bootKey{}, id)
}

// RequiredBoot returns the ID that WithinBoot has set, or "".
func RequiredBoot(ctx context.Context) string {
	id, _ := ctx.Value(bootKey{}).(string)
	return id
}

// LogicalPath returns a device's path in the form /dev/GROUP/VOLUME, if it may be that of a logical volume.
func LogicalPath(device string) (string, bool) {
	for _, prefix := range []string{"/dev/mapper/", "/dev/disk/by-id/dm-name-"} {
		if name, ok := strings.CutPrefix(device, prefix); ok { // The hyphens within either name are doubled.
			device = "/dev/" + strings.NewReplacer("--", "-", "-", "/").Replace(name)
		}
	}
	return device, TypeOf(device) == spec.PoolLogical
}

// IdentityOf returns a comparable value by which two callers can tell that they use the same host. That is what a
// wrapper's method Identity says, which holds across connections, or else the connection beneath all wrappers. A
// wrapper that hides its host's optional interfaces has a method Connection instead of Unwrap.
func IdentityOf(h any) any {
	switch wrapper := h.(type) {
	case interface{ Identity() string }:
		return wrapper.Identity()
	case interface{ Connection() Host }:
		return IdentityOf(wrapper.Connection())
	case interface{ Unwrap() Host }:
		return IdentityOf(wrapper.Unwrap())
	}
	return h
}

// As returns an optional interface of a host, or of the host that it wraps and returns from a method Unwrap. h is a
// Host, which the caller may know by any of its parts.
func As[T any](h any) (T, bool) {
	found, ok := h.(T)
	if wrapper, wraps := h.(interface{ Unwrap() Host }); wraps && !ok {
		return As[T](wrapper.Unwrap())
	}
	return found, ok
}
