package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// errReserve means that a file would grow into the space that must stay free.
var errReserve = errors.New("no space left on the server for the image")

// downloadTimeout limits a tenant's download, like its uploads. A large one gets more; see withPace.
const downloadTimeout = 6 * time.Hour

// room is the usage of a server's store when a download or conversion began, in bytes.
type room struct {
	reserve         int64
	used, downloads int64 // by the tenant's other files
}

type storedOnlyKey struct{}

// StoredOnly returns a context in which a store neither downloads nor converts the images for which why returns an
// error, and fails with that instead.
func StoredOnly(ctx context.Context, why func(image spec.Address) error) context.Context {
	return context.WithValue(ctx, storedOnlyKey{}, why)
}

// refusalIn returns the error that StoredOnly has set for an image, or nil.
func refusalIn(ctx context.Context, image spec.Address) error {
	if why, ok := ctx.Value(storedOnlyKey{}).(func(spec.Address) error); ok {
		return why(image)
	}
	return nil
}

type shortWaitKey struct{}

const shortWait = 5 * time.Minute

var errTooSlow = fmt.Errorf("%w: an operation that has started waits only %v for it: apply again", ErrImage, shortWait)

// WithShortWait returns a context in which Images gives up on a tenant's image that takes more than a few minutes to
// download and convert.
func WithShortWait(ctx context.Context) context.Context {
	return context.WithValue(ctx, shortWaitKey{}, true)
}

// limitWait applies WithShortWait to the work on one image.
func limitWait(ctx context.Context, image spec.Address) (context.Context, context.CancelFunc) {
	if ctx.Value(shortWaitKey{}) == nil || image.Tenant() == "" {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, shortWait, errTooSlow)
}

// orTooSlow replaces an error that limitWait has caused.
func orTooSlow(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errTooSlow) {
		return errTooSlow
	}
	return err
}

// beginWrite waits for the tenant's turn, and returns a store that knows its room. The caller must call done.
func (s *Store) beginWrite(ctx context.Context) (writing *Store, done func(), err error) {
	own, t := *s, s.opts.Tenants
	if s.digestDir != "" && s.refusal == nil {
		if err := os.MkdirAll(s.dir, 0o700); err != nil {
			return nil, nil, err
		}
	}
	if done = func() {}; t == nil || s.refusal != nil {
		return &own, done, s.refusal
	}
	if s.tenant != "" {
		dir := t.folder(s.tenant)
		if done, err = t.turns.Lock(ctx, dir); err != nil {
			return nil, nil, err
		}
		t.newSweeper()(dir)
		own.room.used, own.room.downloads = measure(dir)
		if err = own.checkQuota(0); err == nil {
			err = os.MkdirAll(s.dir, 0o700)
		}
		if err != nil {
			done()
			return nil, nil, err
		}
	}
	// On a small disk, images get half of the available space.
	own.room.reserve = t.Reserve
	if free, err := s.freeSpace(t.Dir); err == nil && free < 2*t.Reserve {
		all, _ := measure(t.Dir)
		own.room.reserve = min(t.Reserve, (free+all)/2)
	}
	return &own, done, nil
}

// checkReserve fails unless the file system has room for more bytes.
func (s *Store) checkReserve(more int64) error {
	if s.room.reserve == 0 {
		return nil
	}
	if free, err := s.freeSpace(s.dir); err == nil && free-more < s.room.reserve {
		return fmt.Errorf("%w: %d MiB of its disk must stay free", errReserve, s.room.reserve/mib)
	}
	return nil
}

// filesPerImage is how many files of an image exist at once: its download, unpacked and converted.
const filesPerImage = 3

// checkQuota fails unless the tenant may store more bytes.
func (s *Store) checkQuota(more int64) error {
	switch total := s.room.used + more; {
	case s.tenant == "":
	case total > s.allowance.Stored:
		return tooLarge("the other images of stack %s leave %d MiB of the servers' upload_quota", s.tenant,
			max(0, s.allowance.Stored-s.room.used)/mib)
	case total > filesPerImage*s.allowance.Disk:
		return s.overDiskQuota()
	}
	return nil
}

func (s *Store) overDiskQuota() error {
	return tooLarge("the images of stack %s would exceed its disk quota of %d MiB", s.tenant, s.allowance.Disk/mib)
}

func tooLarge(format string, args ...any) error {
	return fmt.Errorf("%w: %w: %s", ErrImage, ErrTooLarge, fmt.Sprintf(format, args...))
}

// checkDisk fails if a tenant has no use for a disk of that size.
func (s *Store) checkDisk(virtual int64) error {
	if s.tenant != "" && virtual > s.allowance.Usable {
		return tooLarge("it needs a root disk or volume of more than %d MiB, the largest that is made from it",
			s.allowance.Usable/mib)
	}
	return nil
}

// checkFile is checkDisk for the file of a disk, which also has its format's tables.
func (s *Store) checkFile(size int64) error {
	least := size - size/8 - 8*mib
	if s.tenant != "" && least > s.allowance.Disk {
		return s.overDiskQuota()
	}
	return s.checkDisk(least)
}

// checkDownload fails unless a download may grow by more bytes to a size.
func (s *Store) checkDownload(size, more int64) error {
	if s.tenant != "" && s.room.downloads+size > s.allowance.Disk {
		return s.overDiskQuota()
	}
	return cmp.Or(s.checkFile(size), s.checkQuota(size), s.checkReserve(more))
}

// downloadGuard is a writer that fails before a download outgrows its room.
type downloadGuard struct {
	store *Store
	size  int64
}

// Write counts p.
func (g *downloadGuard) Write(p []byte) (int, error) {
	g.size += int64(len(p))
	return len(p), g.store.checkDownload(g.size, int64(len(p)))
}

// beginDownload is beginWrite, and also opens and locks the partial file.
func (s *Store) beginDownload(ctx context.Context, name string) (*Store, *os.File, func(), error) {
	s, done, err := s.beginWrite(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	partial, err := s.lockPartial(ctx, name)
	if err != nil {
		done()
		return nil, nil, nil, err
	}
	if info, err := partial.Stat(); err == nil { // It is counted as part of the download.
		s.room.used, s.room.downloads = s.room.used-info.Size(), s.room.downloads-info.Size()
	}
	return s, partial, func() { partial.Close(); done() }, nil
}
