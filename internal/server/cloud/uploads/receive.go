package uploads

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"io"
	"os"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// Upload is a file on its way into the store. Call Receive, make the record refer to Digest, and call Keep.
type Upload struct {
	// These are set by Receive. The sizes are in bytes, and the two hashes in hex.
	Digest, MD5, SHA512 string
	Size, VirtualSize   int64

	store   *Store
	image   spec.Address
	used    int64 // of the quota, by complete files
	arrived int64 // guarded by the store's mu
	file    *os.File
}

// Begin begins an upload to an image, whose project has used so many bytes of its quota. size is what the client
// announces, or 0. The caller must call End.
func (s *Store) Begin(image spec.Address, used, size int64) (*Upload, error) {
	if size > s.Quota-used || used >= s.Quota {
		return nil, ErrQuota
	}
	file, err := s.newPartial()
	if err != nil {
		return nil, err
	}
	err = s.checkSpace(size)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.receiving[image] != nil {
		err = ErrBusy
	}
	if err != nil {
		dropPartial(file)
		return nil, err
	}
	s.receiving[image] = &Upload{store: s, image: image, used: used, file: file}
	return s.receiving[image], nil
}

// IsReceiving reports whether an upload to an image is under way. The store may be nil.
func (s *Store) IsReceiving(image spec.Address) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.receiving[image] != nil
}

// End ends the upload, and removes its file unless that was kept.
func (u *Upload) End() {
	dropPartial(u.file)
	u.store.mu.Lock()
	defer u.store.mu.Unlock()
	delete(u.store.receiving, u.image)
}

// Receive reads the content to its end, and checks that it is a self-contained image in the format.
func (u *Upload) Receive(r io.Reader, format string) (err error) {
	name, weak, strong := sha256.New(), md5.New(), sha512.New()
	to := io.MultiWriter(quotaMeter{u}, &guardedFile{store: u.store, file: u.file}, name, weak, strong)
	u.Size, err = io.Copy(to, r)
	if err != nil {
		return err
	}
	u.Digest = "sha256:" + hex.EncodeToString(name.Sum(nil))
	u.MD5, u.SHA512 = hex.EncodeToString(weak.Sum(nil)), hex.EncodeToString(strong.Sum(nil))
	u.VirtualSize, err = disk.Inspect(u.file, u.Size, format)
	return err
}

// quotaMeter fails when the uploads of a project that are under way together exceed what is left of its quota.
type quotaMeter struct{ upload *Upload }

// Write implements io.Writer.
func (m quotaMeter) Write(p []byte) (int, error) {
	u, s := m.upload, m.upload.store
	s.mu.Lock()
	defer s.mu.Unlock()
	u.arrived += int64(len(p))
	total := u.used
	for image, other := range s.receiving {
		if image.Tenant() == u.image.Tenant() {
			total += other.arrived
		}
	}
	if total > s.Quota {
		u.arrived = 0 // It ends here, and the others may go on.
		return 0, ErrQuota
	}
	return len(p), nil
}

// Keep puts the file into the store, and returns once a majority of the voters hold it.
func (u *Upload) Keep(ctx context.Context) error {
	s := u.store
	s.mu.Lock()
	u.arrived = 0 // From now on the record counts it.
	s.mu.Unlock()
	if err := s.install(u.file, u.Digest); err != nil {
		return err
	}
	return s.spread(ctx, u.Digest, u.Size, "")
}
