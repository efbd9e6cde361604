package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// listReader resolves the checksum lists of one spec. Distributions delete old builds, and the guests that were made
// from them must still be moved and changed. So a list that fails gives way to the checksum in force.
type listReader struct {
	*Identifier
	inForce func() ([]spec.Image, error)
	silent  map[string]bool // the servers that have been waited for in vain
}

func (id *Identifier) newListReader(ctx context.Context) *listReader {
	inForce := sync.OnceValues(func() ([]spec.Image, error) {
		if id.InForce == nil {
			return nil, nil
		}
		return id.InForce(ctx)
	})
	return &listReader{Identifier: id, inForce: inForce, silent: map[string]bool{}}
}

// resolve replaces the URL of a checksum list with the image's entry in it. Simulated images get no checksum.
func (r *listReader) resolve(ctx context.Context, image *spec.Image, mode state.Mode) error {
	list := image.Checksum
	image.Written, image.Checksum = image.Wording(), ""
	if mode == state.Sim {
		return nil
	}
	if r.KeepChecksums {
		image.Checksum, _ = r.checksumInForce(image)
		if image.Checksum != "" { // A failure is reported below.
			return nil
		}
	}
	sum, err := r.lookUp(ctx, image, list)
	if err == nil || ctx.Err() != nil {
		image.Checksum = sum
		return err
	}
	recorded, unread := r.checksumInForce(image)
	image.Checksum = cmp.Or(recorded, sum)
	switch {
	case unread != nil: // This machine's last answer may be older than the checksum in force.
		image.Checksum = ""
		return fmt.Errorf("%w, and the applied checksum can't be read: %v", err, unread)
	case recorded != "":
		r.warn(image.Address, fmt.Errorf("%w. The applied checksum serves instead; to keep it for good, write "+
			"checksum = %q", err, recorded))
	case sum != "":
		r.warn(image.Address, fmt.Errorf("%w. Its last answer serves instead", err))
	default:
		return fmt.Errorf("%w. The applied spec has no checksum of this source: correct the list's URL, or write the "+
			"checksum itself", err)
	}
	return nil
}

// lookUp is disk.Store.PublishedChecksum, except that it waits for a silent server only once.
func (r *listReader) lookUp(ctx context.Context, image *spec.Image, list string) (string, error) {
	server := list
	if u, err := url.Parse(list); err == nil {
		server = u.Host
	}
	if r.Store == nil {
		return "", errors.New("there is no folder to keep checksums in: set HOME or XDG_CACHE_HOME")
	}
	if r.silent[server] {
		last := r.Store.For(*image).LastChecksum(list, image.Location)
		return last, fmt.Errorf("%s: %w", spec.WithoutLogins(list), disk.ErrNoAnswer)
	}
	sum, err := r.Store.For(*image).PublishedChecksum(ctx, list, image.Location)
	r.silent[server] = errors.Is(err, disk.ErrNoAnswer)
	return sum, err
}

// checksumInForce returns the checksum that the applied spec has for the source of an image, or "". The image's own
// block is preferred, and it matches for a file of the same name, whose path differs from machine to machine.
func (r *listReader) checksumInForce(image *spec.Image) (sum string, err error) {
	all, err := r.inForce()
	for i := range all {
		was, own := &all[i], all[i].Address == image.Address
		sameFile := own && !spec.IsURL(was.Location) && IsLocal(image) && was.FileName() == image.FileName()
		if !sameFile && spec.WithoutLogins(was.Location) != spec.WithoutLogins(image.Location) {
			continue
		}
		if known := cmp.Or(was.Checksum, was.Digest); known != "" && (own || sum == "") {
			sum = known
		}
	}
	return sum, err
}
