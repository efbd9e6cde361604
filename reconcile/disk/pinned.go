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

// An image with a URL but no checksum is pinned to the content of its first download. That digest is kept in the record
// and in the store, and every later download is verified against it. Each stack has pins of its own, because the URL
// without its login must not lead another stack to the image.

// fetchPinned fetches an image from a URL without a checksum.
func (s *Store) fetchPinned(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	s.adoptPin(image)
	digest := image.Digest
	if digest == "" {
		digest = s.pinnedDigest(image)
	}
	if digest == "" {
		var err error
		if digest, err = s.downloadAndPin(ctx, image, progress); err != nil {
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
	return s.verifyFile(ctx, path, image, want, nil)
}

// downloadAndPin downloads a URL for the first time, stores the file under its digest, and pins the URL to that digest.
func (s *Store) downloadAndPin(ctx context.Context, image spec.Image, progress Progress) (digest string, err error) {
	s, partial, done, err := s.beginDownload(ctx, s.pinPath(image, ".partial"))
	if err != nil {
		return "", err
	}
	defer done()
	if !image.Unverified {
		s = s.keepingTLS("Write its checksum, or checksum = false")
	}
	if digest = s.pinnedDigest(image); digest != "" { // another process was quicker
		return digest, nil
	}
	if _, err = s.downloadWithRetries(ctx, image.Location, partial, restartOnRetry, progress); err == nil {
		digest, err = s.commitAndPin(ctx, image, partial)
	}
	if err != nil {
		_ = os.Remove(partial.Name()) // it can't be resumed without a checksum
	}
	return digest, err
}

func (s *Store) commitAndPin(ctx context.Context, image spec.Image, partial *os.File) (string, error) {
	size, err := partial.Seek(0, io.SeekEnd)
	if err == nil { // A mirror's error page must not become what the URL stands for.
		_, err = sourceLayer(partial, size, image).inspect()
	}
	if err == nil {
		_, err = partial.Seek(0, io.SeekStart)
	}
	if err != nil {
		return "", err
	}
	digest, err := hashContent(ctx, partial, size, checksum{}, nil)
	if err != nil {
		return "", err
	}
	want, err := parseChecksum(digest)
	if err != nil {
		return "", err
	}
	if err := s.commitDownload(ctx, partial, downloadPath(s.dir, want), want); err != nil {
		return "", err
	}
	raw, err := json.Marshal(urlPin{spec.WithoutLogins(image.Location), digest})
	if err != nil {
		return "", err
	}
	return digest, writeAtomically(s.pinPath(image, ".json"), raw)
}

// FetchDigest fetches an image, and returns its digest.
func (s *Store) FetchDigest(ctx context.Context, image spec.Image, progress Progress) (string, error) {
	file, err := s.Fetch(ctx, image, progress)
	return file.Digest, err
}

// FetchSparseDigest is FetchDigest for a URL that may have the bytes of a file with a sparse digest.
func (s *Store) FetchSparseDigest(ctx context.Context, image spec.Image, progress Progress) (string, error) {
	file, err := s.Fetch(ctx, image, progress)
	if err != nil {
		return "", err
	}
	s = s.For(image)
	download := spec.Image{Address: image.Address, Location: file.Path, Format: "raw"}
	digest, err := s.SparseDigest(ctx, download, progress)
	if want, _ := parseChecksum(digest); err == nil && image.Checksum == "" {
		// The record pins the URL to this digest from now on. Without the link, it is merely downloaded again.
		_ = os.Link(file.Path, downloadPath(s.dir, want))
	}
	return digest, err
}

// urlPin binds a URL to the digest of its first download.
type urlPin struct {
	URL    string `json:"url"`
	Digest string `json:"digest"`
}

// pinnedDigest returns the digest that an image's URL is pinned to, or "" if it was never downloaded.
func (s *Store) pinnedDigest(image spec.Image) string {
	url := spec.WithoutLogins(image.Location)
	var f urlPin
	if raw, err := os.ReadFile(s.pinPath(image, ".json")); err != nil || json.Unmarshal(raw, &f) != nil ||
		f.URL != url {
		return ""
	}
	return f.Digest
}

func (s *Store) pinPath(image spec.Image, ending string) string {
	key := spec.WithoutLogins(image.Location)
	if tenant := image.Address.Tenant(); tenant != "" {
		key = tenant + " " + key
	}
	return filepath.Join(s.dir, "first-"+hashedName(key)+ending)
}

// KnownDigest returns the SHA-256 of an image if that is known without reading or fetching the image, and "" otherwise.
func (s *Store) KnownDigest(image spec.Image) string {
	if digest := image.Content(); digest != "" {
		return digest
	}
	return s.rememberedDigest(image, false)
}

// rememberedDigest is KnownDigest without what the image itself says. isSparse is the kind of a local file's digest.
func (s *Store) rememberedDigest(image spec.Image, isSparse bool) string {
	s = s.For(image)
	want, err := parseChecksum(image.Checksum)
	if err != nil && image.Checksum != "" {
		return ""
	}
	path, err := dataPath(image)
	if err != nil {
		return ""
	}
	if spec.IsURL(path) {
		if want == (checksum{}) {
			return s.pinnedDigest(image)
		}
		path = downloadPath(s.dir, want)
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	id, err := readFileVersion(f)
	if err != nil {
		return ""
	}
	want.isSparse = isSparse
	digest, _, _ := identify(image, f, id, func(_ *os.File, id fileVersion) (string, error) {
		if digest, ok := s.cachedDigest(id, want); ok {
			return digest, nil
		}
		return "", os.ErrNotExist
	})
	return digest
}

// Digest returns the SHA-256 of a local image without checking its format. The result is cached until the file changes.
// If the image has a sparse digest already, so is the result.
func (s *Store) Digest(ctx context.Context, image spec.Image, progress Progress) (string, error) {
	return s.localDigest(ctx, image, spec.IsSparseDigest(image.Content()), progress)
}

// SparseDigest is Digest for a file that is to get a sparse one; see IsSparse.
func (s *Store) SparseDigest(ctx context.Context, image spec.Image, progress Progress) (string, error) {
	return s.localDigest(ctx, image, true, progress)
}

func (s *Store) localDigest(ctx context.Context, image spec.Image, isSparse bool, progress Progress) (string, error) {
	want, err := s.expectedChecksum(ctx, image)
	if err != nil {
		return "", err
	}
	want.isSparse = isSparse
	path, err := dataPath(image)
	if err != nil {
		return "", err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	id, err := readFileVersion(f)
	if err != nil {
		return "", err
	}
	digest, _, err := identify(image, f, id, s.digester(ctx, want, progress))
	return digest, err
}
