package disk

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// While an image is uploaded into a pool without files, its slot may have volumes with these suffixes.
const (
	pulseSuffix = ".pulse.layer" // grows, because the image's own volume doesn't show that the upload is alive
	cloneSuffix = ".clone.layer" // the first clone
)

func (s slot) ref() Ref { return Ref{Pool: s.pool, Name: s.volume} }

// fillCached is fillVolume for a volume that other processes may be waiting for.
func (s slot) fillCached(ctx context.Context, file File, stall time.Duration, progress Progress) error {
	if TraitsOf(s.pool).Files {
		return s.fillVolume(ctx, file, progress)
	}
	done := make(chan struct{})
	var pulse sync.WaitGroup
	pulse.Go(func() { s.beat(ctx, stall/3, done) })
	err := s.fillVolume(ctx, file, progress)
	if err == nil { // The first clone snapshots its parent. Several at once would each make a snapshot.
		format := TraitsOf(s.pool).Format
		image := Image{Path: s.ref().Path(), Format: format}
		_, err = s.ref().Sibling(s.volume+cloneSuffix).Clone(ctx, s.host, image, format, file.VirtualSize)
	}
	close(done)
	pulse.Wait()
	return cmp.Or(err, s.deleteTemporaries(ctx))
}

// beat grows the pulse until done is closed. If that fails, another process may retire the slot, which is safe.
func (s slot) beat(ctx context.Context, interval time.Duration, done <-chan struct{}) {
	for size := int64(sector); ; size += sector {
		select {
		case <-done:
			return
		case <-time.After(interval):
		}
		if errors.Is(s.host.ResizeVolume(ctx, s.pool, s.volume+pulseSuffix, size), hypervisor.ErrNotFound) {
			_ = ensureRawVolume(ctx, s.host, s.pool, s.volume+pulseSuffix, size)
		}
	}
}

// measureUpload returns a number that changes while the slot's volume v is being filled.
func (s slot) measureUpload(ctx context.Context, v hypervisor.Volume) int64 {
	if TraitsOf(s.pool).Files {
		return v.Allocated
	}
	pulse, _ := s.host.GetVolume(ctx, s.pool, s.volume+pulseSuffix) // A short upload has none.
	return pulse.Bytes
}

func (s slot) deleteTemporaries(ctx context.Context) error {
	if TraitsOf(s.pool).Files {
		return nil
	}
	return deleteVolumes(ctx, s.host, s.pool, []string{s.volume + cloneSuffix, s.volume + pulseSuffix})
}

// dropEarlierStages deletes the files that interrupted uploads of an image have left on a host. Another host may have
// retired their slots. After a failure, the image's next user tries again.
func (c *Cache) dropEarlierStages(ctx context.Context, host Host, pool hypervisor.Pool, got Image) {
	name := NameOf(got.Path)
	digest, owner := KeyOf(name)
	if TraitsOf(pool).Files || digest == "" {
		return
	}
	for n := 0; ; n++ {
		s := newSlot(host, pool, digest+owner, got.Format, n)
		if s.volume == name || s.ref().DropStage(ctx, host) != nil {
			return
		}
	}
}
