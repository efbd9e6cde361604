package disk

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
)

// ErrWanted means that an operation may want the image that was to be evicted.
var ErrWanted = errors.New("it may be needed again")

// Guard calls retire unless an operation may want the image. It reports whether none could until retire returned.
type Guard func(retire func() error) (isUnwanted bool, err error)

// Evict deletes a cached image through a gate. It first retires the slot by growing its marker. Later
// lookups then use the next slot, so a delayed deletion can't remove the backing file of a new overlay, and only the
// retirement needs the guard. Evict succeeds if the image is already gone. It returns ErrInUse if an overlay or a
// domain uses it, and ErrWanted if the guard objects.
func Evict(ctx context.Context, gate Gate, file *Target, guard Guard) error {
	host, pool, volume := file.Through.Host, file.Pool, file.Name
	base := strings.TrimSuffix(volume, path.Ext(volume))
	if !strings.HasPrefix(base, "np-image-") {
		return fmt.Errorf("%w: %s is no cached image", ErrImage, volume)
	}
	s := slot{host: host, pool: pool, volume: volume, marker: base + ".ok"}
	if err := gate.Open(file).Check(ctx, file); err != nil {
		return err
	}
	isGone := false
	isUnwanted, err := guard(func() (err error) {
		isGone, err = s.retireForEviction(ctx)
		return err
	})
	switch {
	case err != nil:
		return err
	case !isUnwanted:
		return ErrWanted
	case isGone:
		return nil
	}
	return gate.Open(file).Delete(ctx, file)
}

// retireForEviction retires a slot, unless it has no volume.
func (s slot) retireForEviction(ctx context.Context) (isGone bool, err error) {
	state, _, err := s.observe(ctx)
	switch {
	case err != nil:
		return false, err
	case state == slotFree, state == slotEmptied:
		return true, nil
	case state == slotUploading:
		err = s.createMarker(ctx, markerRetired)
	case state == slotComplete, state == slotRefilling:
		err = s.advanceMarker(ctx, markerRetired)
	}
	if err != nil {
		return false, fmt.Errorf("burn %s: %w", s.marker, err)
	}
	if state, _, err = s.observe(ctx); err != nil || state != slotRetired {
		return false, errors.Join(err, fmt.Errorf("volume %s: its marker could not be invalidated", s.volume))
	}
	return false, nil
}

// EvictForGood is Evict for a pool that the fleet gives up. It also deletes the marker, if no deletion of the image can
// still be on its way: the slot was complete until this call, and this call's deletion was answered. Outside folders
// the marker always stays, because other hosts may remember the name of a volume.
func EvictForGood(ctx context.Context, gate Gate, file *Target, guard Guard) error {
	s := slot{host: file.Through.Host, pool: file.Pool, volume: file.Name, marker: TrimExtension(file.Name) + ".ok"}
	before, _, err := s.observe(ctx)
	if err != nil {
		return err
	}
	if err := Evict(ctx, gate, file, guard); err != nil || before != slotComplete || !TraitsOf(file.Pool).Files {
		return err
	}
	return Delete(ctx, s.host, s.pool, s.marker)
}
