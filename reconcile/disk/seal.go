package disk

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A seal is a small file beside a base. It says that the base still holds the snapshot whose token it has in its name,
// and is deleted before anything writes to the base again. So an old record can't pass off a later disk as a snapshot.

const sealSuffix = ".seal"

// ErrUnsealed means that a base no longer holds its snapshot.
var ErrUnsealed = errors.New("it no longer holds that snapshot")

// Seal refers to the seal that a snapshot with a token has for the base.
func (at Ref) Seal(token string) Ref {
	return at.Sibling(StemOf(at.Name) + "." + token + sealSuffix)
}

// SealsOf returns the tokens of a base's seals among the volumes of its pool.
func SealsOf(base Ref, all []hypervisor.Volume) (tokens []string) {
	stem := StemOf(base.Name) + "."
	for _, v := range all {
		rest, isOfBase := strings.CutPrefix(v.Name, stem)
		if token, isSeal := strings.CutSuffix(rest, sealSuffix); isOfBase && isSeal {
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// WriteSeal seals a base, unless it is.
func WriteSeal(ctx context.Context, host hypervisor.Storage, base Ref, token string) error {
	return ensureRawVolume(ctx, host, base.Pool, base.Seal(token).Name, sector)
}

// CheckSeal returns ErrUnsealed if a base lacks a seal.
func CheckSeal(ctx context.Context, host hypervisor.Storage, base Ref, token string) error {
	_, err := host.GetVolume(ctx, base.Pool, base.Seal(token).Name)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("%s: %w, because its seal %s is gone", base.Path(), ErrUnsealed, base.Seal(token).Name)
	}
	return err
}

// Unseal deletes all seals of a base.
func Unseal(ctx context.Context, host Host, base Ref) error {
	all, err := host.SelectVolumes(ctx, base.Pool, hypervisor.NamesOnly)
	for _, token := range SealsOf(base, all) {
		err = errors.Join(err, Delete(ctx, host, base.Pool, base.Seal(token).Name))
	}
	return err
}

// OverlayName returns the name of a file that stands on a base, or is its copy:
// np-<uuid>-<role><n>-g<generation>-<token>.qcow2.
func OverlayName(base state.Disk, n int, generation uint64, token string) string {
	role := RoleOf(NameOf(base.Path))
	if base.Owner != "" {
		role = state.RoleOverlay
	}
	return MovedName(base.OwnerUUID(), hypervisor.DiskRole(fmt.Sprint(role, n)), generation, token, CopyFormat)
}

var overlayName = lazy.Regexp(`^np-[0-9a-f-]{36}-(?:root|ephemeral|volume|overlay)\d+-g`)

// IsOverlayName reports whether a file has a name that OverlayName gives.
func IsOverlayName(file string) bool { return overlayName().MatchString(NameOf(file)) }

// StandsOnBase reports whether a volume's backing file is named as a base of a snapshot. The first base of an adopted
// guest isn't, because it can't be told from the files that the guest was found to stand on.
func StandsOnBase(v hypervisor.Volume) bool {
	role := RoleOf(NameOf(v.BackingPath))
	return role == hypervisor.DiskRoot || role == hypervisor.DiskEphemeral || role == hypervisor.DiskVolume ||
		role == state.RoleOverlay
}

// MayStandOnBase reports whether a disk has the name of a file that a snapshot or a restore can have made.
func MayStandOnBase(name string) bool { return generationName().MatchString(name) }

var generationName = lazy.Regexp(`^np-[0-9a-f-]{36}-[a-z]+\d*-g\d`)
