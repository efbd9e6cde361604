package disk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/spec"
)

// An image from a URL that nobody wrote a checksum for is what was fetched from there first. The digest of that is
// remembered, in the record and here, and everything that comes later is compared with it.

// fetchUnnamed fetches an image from a URL without a checksum.
func (s *Store) fetchUnnamed(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	digest := image.Digest
	if digest == "" {
		digest = s.firstFrom(image.Location)
	}
	if digest == "" {
		var err error
		if digest, err = s.downloadFirst(ctx, image.Location, progress); err != nil {
			return File{}, err
		}
	}
	want, err := parseChecksum(digest)
	if err != nil {
		return File{}, err
	}
	path, err := s.download(ctx, image.Location, want, progress)
	if errors.Is(err, ErrChecksum) {
		return File{}, fmt.Errorf("%w; its server sends something else than when it was fetched first. "+
			"To build new instances from that, give it "+
			"an image block of its own, with its checksum", err)
	}
	if err != nil {
		return File{}, err
	}
	return s.file(ctx, path, image.Format, want, nil)
}

// downloadFirst fetches what no checksum is known of, keeps it under its digest and remembers where it came from.
func (s *Store) downloadFirst(ctx context.Context, url string, progress Progress) (digest string, err error) {
	partial, err := s.lockPartial(ctx, s.firstPath(url, ".partial"))
	if err != nil {
		return "", err
	}
	defer partial.Close()
	if digest = s.firstFrom(url); digest != "" { // another process was quicker
		return digest, nil
	}
	if _, err = s.fill(ctx, url, partial, false, progress); err == nil {
		digest, err = s.keepFirst(ctx, url, partial)
	}
	if err != nil {
		_ = os.Remove(partial.Name()) // it can't be gone on with
	}
	return digest, err
}

func (s *Store) keepFirst(ctx context.Context, url string, partial *os.File) (string, error) {
	size, err := partial.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = partial.Seek(0, io.SeekStart)
	}
	if err != nil {
		return "", err
	}
	digest, err := sum(ctx, partial, size, checksum{}, nil)
	if err != nil {
		return "", err
	}
	want, err := parseChecksum(digest)
	if err != nil {
		return "", err
	}
	if err := s.settle(ctx, partial, downloaded(s.dir, want), want); err != nil {
		return "", err
	}
	raw, err := json.Marshal(first{spec.WithoutLogins(url), digest})
	if err != nil {
		return "", err
	}
	return digest, writeWhole(s.firstPath(url, ".json"), raw)
}

// first is what was fetched first from a URL.
type first struct {
	URL    string `json:"url"`
	Digest string `json:"digest"`
}

// firstFrom returns the digest of what was fetched first from a URL, "" when nothing was.
func (s *Store) firstFrom(url string) string {
	url = spec.WithoutLogins(url)
	var f first
	if raw, err := os.ReadFile(s.firstPath(url, ".json")); err != nil || json.Unmarshal(raw, &f) != nil ||
		f.URL != url {
		return ""
	}
	return f.Digest
}

func (s *Store) firstPath(url, ending string) string {
	return filepath.Join(s.dir, "first-"+nameFor(spec.WithoutLogins(url))+ending)
}

// Known returns the SHA-256 of an image's content as far as nothing has to be read or fetched for it; "" when it isn't
// known.
func (s *Store) Known(image spec.Image) string {
	if digest := image.Content(); digest != "" {
		return digest
	}
	want, err := parseChecksum(image.Checksum)
	if err != nil && image.Checksum != "" {
		return ""
	}
	path := image.Location
	if spec.IsURL(path) {
		if want == (checksum{}) {
			return s.firstFrom(path)
		}
		path = downloaded(s.dir, want)
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	id, err := identify(f)
	if err != nil {
		return ""
	}
	digest, _ := s.remembered(id, want)
	return digest
}

// Digest returns the SHA-256 of a local image's content, whatever that is. It reads the file once, as long as that
// doesn't change.
func (s *Store) Digest(ctx context.Context, image spec.Image, progress Progress) (string, error) {
	var want checksum
	if image.Checksum != "" {
		var err error
		if want, err = parseChecksum(image.Checksum); err != nil {
			return "", err
		}
	}
	f, err := os.Open(image.Location)
	if err != nil {
		return "", err
	}
	defer f.Close()
	id, err := identify(f)
	if err != nil {
		return "", err
	}
	return s.digestOf(ctx, f, id, image.Location, want, progress)
}
