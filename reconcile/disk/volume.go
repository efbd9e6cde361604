package disk

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Volume describes a disk to create.
type Volume struct {
	Name   string // see VolumeName
	Format string // "qcow2" or "raw"
	Bytes  int64  // virtual size
	// Backing is the backing file of an overlay. The zero Image makes a blank disk.
	Backing Image
	// Unique says that no file has ever had the name, so that EnsureVolume needn't look for one first.
	Unique bool
	// NameOnly says that the caller needs no description of a volume that was just made; see hypervisor.VolumeSpec.
	NameOnly bool
	// Progress is told of the filling of a volume that isn't thin. It may be nil.
	Progress Progress
}

// VolumeName returns the name of an instance's n-th disk of a role: np-<uuid>-<role>-<n>.<format>, with
// the extension img for raw.
func VolumeName(uuid string, role hypervisor.DiskRole, n int, format string) string {
	return fmt.Sprintf("np-%s-%s-%d.%s", uuid, role, n, extension(format))
}

// MovedName returns the name of an instance's disk after a move to another pool:
// np-<uuid>-<role>-g<generation>-<token>.<format>. The token is unique to the attempt. A create keeps its token, but
// has another generation on each host that it tries. So no two files ever have the same name.
func MovedName(uuid string, role hypervisor.DiskRole, generation uint64, token, format string) string {
	return fmt.Sprintf("np-%s-%s-g%d-%s.%s", uuid, role, generation, token, extension(format))
}

// FoundName returns the name of a copy of the n-th disk of an adopted guest, where that can't keep the name it has:
// np-<token>-<n>-<the name that it was found with>.
func FoundName(name string, n int, token string) string {
	const longest = 200 // File systems allow 255 bytes.
	name = foundPrefix().ReplaceAllString(name, "")
	return fmt.Sprintf("np-%s-%d-%s", token, n, strings.ToValidUTF8(name[max(0, len(name)-longest):], ""))
}

var foundPrefix = lazy.Regexp(`^np-[a-z2-7]{10}-\d+-`)

// SnapshotName returns the name of a copy of an instance's root disk: np-<uuid>-snapshot-<token>.qcow2. Each attempt
// has its own token.
func SnapshotName(uuid, token string) string {
	return fmt.Sprintf("np-%s-%s%s.qcow2", uuid, snapshotInfix, token)
}

// ScratchName returns the name of the temporary copy of the n-th disk in a backup.
func ScratchName(uuid, token string, n int) string {
	return fmt.Sprintf("np-%s-scratch-%s-%d.qcow2", uuid, token, n)
}

// LayerName returns the name of the file that brings the changes of the n-th disk to a replica.
func LayerName(uuid, token string, n int) string {
	return fmt.Sprintf("np-%s-%s-%d.layer", uuid, token, n)
}

const snapshotInfix = "snapshot-"

// IsSnapshot reports whether a volume has the name of a copy of an instance's root disk.
func IsSnapshot(name string) bool {
	return strings.HasPrefix(name, "np-") && strings.Contains(name, "-"+snapshotInfix)
}

// WithFormat returns a name with the extension of a format, and with only what every type of pool allows in a name.
func WithFormat(name, format string) string {
	const longest = 80 // LVM allows 127 bytes together with the group's name.
	name = oddCharacters().ReplaceAllString(TrimExtension(name), "-")
	return name[:min(len(name), longest)] + "." + extension(format)
}

// oddCharacters includes the underscore, with which the suffixes begin that LVM reserves.
var oddCharacters = lazy.Regexp(`[^a-zA-Z0-9.+-]`)

func extension(format string) string {
	if format == "raw" {
		return "img"
	}
	return format
}

// EnsureVolume creates an overlay or a blank disk unless it exists. An existing volume with another size, format or
// backing file is left alone, and the result is hypervisor.ErrExists. After ErrNoSpace no file remains, unless the
// name is Unique. In a pool that isn't Thin it always writes the volume, so no guest may have had that.
func EnsureVolume(
	ctx context.Context, host Host, pool hypervisor.Pool, want Volume,
) (hypervisor.Volume, error) {
	backend, at := backendOf(pool), Ref{Pool: pool, Name: want.Name}
	if !want.Unique {
		got, err := host.GetVolume(ctx, pool, want.Name)
		if err == nil && mutant.SkipZeroing && !backend.Traits().Thin {
			return got, nil
		}
		if err == nil {
			return got, backend.Complete(ctx, host, at, want, got)
		}
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return hypervisor.Volume{}, err
		}
	}
	got, err := backend.Create(ctx, host, pool, want)
	switch {
	case err == nil && !backend.Traits().Thin:
		err = backend.Complete(ctx, host, at, want, got)
	case errors.Is(err, hypervisor.ErrExists), errors.Is(err, hypervisor.ErrUnknown):
		// This call or an earlier one may have succeeded without a reply, so read the volume again.
		again, readErr := host.GetVolume(ctx, pool, want.Name)
		if readErr != nil {
			return hypervisor.Volume{}, err
		}
		return again, backend.Complete(ctx, host, at, want, again)
	case errors.Is(err, hypervisor.ErrNoSpace) && !want.Unique: // Only a file that was seen missing is surely this call's.
		_ = Delete(ctx, host, pool, want.Name) // report the first error
	}
	return got, err
}

// MayBeOverlay selects all files but the config drives, which are raw and about half of a pool's files, and the
// subfolders of backups.
func MayBeOverlay(name string) bool {
	return (RoleOf(name) != hypervisor.DiskConfig || path.Ext(name) != ".img") && !hypervisor.IsSubfolder(name)
}

// FindOverlay returns the name of a volume whose backing file is the named volume, or "" if there is none.
func FindOverlay(ctx context.Context, host hypervisor.Storage, pool hypervisor.Pool, name string) (string, error) {
	if !TraitsOf(pool).Overlays {
		return "", nil
	}
	volumes, err := host.SelectVolumes(ctx, pool, MayBeOverlay)
	if err != nil {
		return "", fmt.Errorf("find the overlays of %s: %w", name, err)
	}
	for _, v := range volumes {
		if v.BackingPath == path.Join(pool.Path, name) {
			return v.Name, nil
		}
	}
	return "", nil
}

func (want Volume) check(got hypervisor.Volume) error {
	if got.Format == want.Format && got.Bytes == want.Bytes && got.BackingPath == want.Backing.Path {
		return nil
	}
	return fmt.Errorf("volume %s is %s of %d bytes on %q, want %s of %d on %q: %w", want.Name,
		got.Format, got.Bytes, got.BackingPath, want.Format, want.Bytes, want.Backing.Path, hypervisor.ErrExists)
}
