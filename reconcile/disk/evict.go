package disk

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ErrInUse means that the image is the backing file of another volume.
var ErrInUse = errors.New("in use")

// Evict deletes the cached image with the given volume name. It first retires the slot by growing its marker. Later
// lookups then use the next slot, so a delayed deletion can't remove the backing file of a new overlay. Evict succeeds
// if the image is already gone, and returns ErrInUse if an overlay uses it.
func Evict(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, volume string) error {
	base := strings.TrimSuffix(volume, path.Ext(volume))
	if !strings.HasPrefix(base, "np-image-") {
		return fmt.Errorf("%w: %s is no cached image", ErrImage, volume)
	}
	s := slot{host: host, pool: pool, volume: volume, marker: base + ".ok"}
	if err := s.checkUnused(ctx); err != nil {
		return err
	}
	state, _, err := s.observe(ctx)
	switch {
	case err != nil:
		return err
	case state == slotFree, state == slotEmptied:
		return nil
	case state == slotUploading:
		err = s.createMarker(ctx, markerRetired)
	case state == slotComplete:
		err = host.ResizeVolume(ctx, pool, s.marker, markerRetired)
	}
	if err != nil {
		return fmt.Errorf("burn %s: %w", s.marker, err)
	}
	if state, _, err = s.observe(ctx); err != nil || state != slotRetired {
		return errors.Join(err, fmt.Errorf("volume %s: its marker could not be burnt", volume))
	}
	if err := s.checkUnused(ctx); err != nil {
		return err
	}
	return s.deleteVolume(ctx)
}

// checkUnused returns ErrInUse if the slot's volume backs an overlay.
func (s slot) checkUnused(ctx context.Context) error {
	overlay, err := FindOverlay(ctx, s.host, s.pool, s.volume)
	if err == nil && overlay != "" {
		err = fmt.Errorf("volume %s: %w: %s stands on it", s.volume, ErrInUse, overlay)
	}
	return err
}
