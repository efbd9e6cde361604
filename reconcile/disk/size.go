package disk

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Sizer determines the size of images without fetching them. It writes nothing and is safe for concurrent use.
type Sizer struct {
	// Dir is the folder of a Store whose downloads are checked first. It need not exist.
	Dir  string
	Wait time.Duration // timeout for a server's response; 0 is 3 s
	// Open decrypts a sealed URL. It may be nil if no URL is sealed.
	Open func(spec.Secret) (string, error)

	mu    sync.Mutex
	known map[fetchKey]int64 // sizes reported by servers; content with a checksum doesn't change
}

// sizeTimeout is short, so that a plan doesn't wait long for an unavailable server.
const sizeTimeout = 3 * time.Second

// SizeOf returns the size in bytes of the image's file, or 0 if its server doesn't report one.
func (s *Sizer) SizeOf(ctx context.Context, image spec.Image) (int64, error) {
	if image.IsUpload() {
		return 0, nil // Finding the file may mean fetching it from another server, which a plan must not wait for.
	}
	if image.Address.Tenant() != "" {
		return 0, nil // All approvals would wait for the tenant's web server, and a viewer could send it requests.
	}
	if !spec.IsURL(image.Location) {
		path, err := dataPath(image)
		if err != nil {
			return 0, err
		}
		if image.Format == spec.FormatOVF {
			return sizeOfAppliance(image)
		}
		if isSplit(image) || spec.IsSparseDigest(image.Content()) {
			return sizeOfParcel(image)
		}
		return sizeOfFile(path)
	}
	if want, err := parseChecksum(image.Checksum); err == nil {
		if size, err := sizeOfFile(downloadPath(s.Dir, want)); err == nil {
			return size, nil
		}
	}
	key := keyOf(image)
	s.mu.Lock()
	size, ok := s.known[key]
	s.mu.Unlock()
	if ok {
		return size, nil
	}
	url, err := image.URL(s.Open)
	if err == nil {
		size, err = s.requestSize(ctx, url)
	}
	if err != nil {
		return 0, fmt.Errorf("size of %s: %w", spec.WithoutLogins(image.Location), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[fetchKey]int64{}
	}
	s.known[key] = size
	return size, nil
}

// sizeOfAppliance returns the size of the files of the disk that boots.
func sizeOfAppliance(image spec.Image) (size int64, err error) {
	a := LocalOrigin(image).Appliance
	if a == nil {
		_, err = InspectLocal(image)
		return 0, err
	}
	for _, m := range a.Disks[0].Parts {
		size += m.Size
	}
	return size, nil
}

func sizeOfParcel(image spec.Image) (int64, error) {
	p, err := OpenParcel(image)
	if err != nil {
		return 0, err
	}
	defer p.Close()
	return p.Size(), nil
}

func sizeOfFile(path string) (int64, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return 0, err
	case !info.Mode().IsRegular():
		return 0, fmt.Errorf("%s: %w: not a regular file", path, ErrImage)
	}
	return info.Size(), nil
}

// requestSize sends one HEAD request.
func (s *Sizer) requestSize(ctx context.Context, url string) (int64, error) {
	wait := s.Wait
	if wait == 0 {
		wait = sizeTimeout
	}
	ctx, cancel := context.WithTimeoutCause(ctx, wait, errors.New("the server doesn't answer"))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Accept-Encoding", "identity") // ask for the file's size, not that of a transfer encoding
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, requestError(ctx, err)
	}
	_ = resp.Body.Close() // a HEAD has no body
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("server says %s", resp.Status)
	}
	return max(resp.ContentLength, 0), nil
}

// downloadPath returns the path at which the store in dir keeps the download with the given checksum.
func downloadPath(dir string, want checksum) string {
	return filepath.Join(dir, want.algorithm+"-"+want.hex+".image")
}
