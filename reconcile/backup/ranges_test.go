package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

func noise(bytes int) []byte {
	p := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

func withNewKey(s Store) Store {
	//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
	key, _ := age.GenerateX25519Identity()
	public := key.Recipient().String()
	return Access{Spec: &spec.Spec{BackupKeys: []spec.BackupKey{{Recipient: public}}},
		Unseal: func(spec.Secret) (string, error) { return key.String(), nil }}.WithKey(s, public)
}

// meteredStore counts the bytes that are read in ranges.
type meteredStore struct {
	Store
	read *counter
}

func (s meteredStore) Open(ctx context.Context, name string) (Ranges, error) {
	f, err := s.Store.Open(ctx, name)
	return Ranges{f.Bytes, func(ctx context.Context, offset, length int64, w io.Writer) error {
		return f.Get(ctx, offset, length, io.MultiWriter(w, s.read))
	}}, err
}

func TestAnyRangeOfAPartCostsOnlyItsFrames(t *testing.T) {
	content := noise(12*frameBytes + 512)
	for name, wrap := range map[string]func(Store) Store{"plain": func(s Store) Store { return s }, "encrypted": withNewKey} {
		dir, read := t.TempDir(), new(counter)
		store, f := wrap(meteredStore{folderStore(dir), read}), DiskFile{BackupPart: state.BackupPart{Stem: "a"}}
		_, err := PutDisk(t.Context(), store, &f, func(w io.Writer) error { _, err := w.Write(content); return err })
		r, openErr := OpenPart(t.Context(), store, f.BackupPart, new(disk.BlockCache))
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		for _, at := range []int{0, 5*frameBytes - 100, len(content) - 200} {
			got := make([]byte, 200)
			if _, err := r.ReadAt(got, int64(at)); err != nil || !bytes.Equal(got, content[at:][:200]) {
				t.Errorf("%s, at %d: %v", name, at, err)
			}
		}
		if *read > 4*frameBytes {
			t.Errorf("%s: %d bytes were read", name, *read)
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		stored, _ := os.ReadFile(files[0])
		stored[len(stored)*17/24] ^= 1
		err = os.WriteFile(files[0], stored, 0o600)
		if _, readErr := r.ReadAt(make([]byte, 1), 8*frameBytes); err != nil || !errors.Is(readErr, ErrDamaged) {
			t.Errorf("%s: a changed bit gives %v", name, errors.Join(err, readErr))
		}
	}
}

func TestFileOfOneFrameHasNoTable(t *testing.T) {
	encoder, _ := zstd.NewWriter(nil)
	store, packed := folderStore(t.TempDir()), encoder.EncodeAll(noise(3*frameBytes), nil)
	p := state.BackupPart{Stem: "a", FileBytes: 3 * frameBytes, StoredBytes: int64(len(packed))}
	err := store.Put(t.Context(), FileOf(p), func(w io.Writer) error { _, err := w.Write(packed); return err })
	if _, openErr := OpenPart(t.Context(), store, p, new(disk.BlockCache)); err != nil || !errors.Is(openErr, ErrNoTable) {
		t.Error(err, openErr)
	}
}

// appendingStore resumes a file at whatever length that has, as a bucket does at the end of a segment.
type appendingStore struct{ folderStore }

func (s appendingStore) Resume(_ context.Context, name string, _ int64, write func(int64, io.Writer) error) error {
	f, err := os.OpenFile(filepath.Join(string(s.folderStore), name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	end, err := f.Seek(0, io.SeekEnd)
	return errors.Join(err, write(end, f), f.Close())
}

func TestResumedEncryptionGivesTheSameBytes(t *testing.T) {
	for _, size := range []int{3 * ageChunk, 3*ageChunk + 7} {
		dir, content := t.TempDir(), noise(size)
		store, path := withNewKey(appendingStore{folderStore(dir)}), filepath.Join(dir, "a"+encrypted)
		send := func() error {
			return store.Resume(t.Context(), "a", int64(size), func(from int64, w io.Writer) error {
				_, err := w.Write(content[from:])
				return err
			})
		}
		err := send()
		want, _ := os.ReadFile(path)
		for _, kept := range []int64{ageHead + 1, chunkStart(1), chunkStart(2) - 3, int64(len(want)) - 1} {
			err = errors.Join(err, os.Truncate(path, kept), send())
			if got, _ := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes, after %d: %v", size, kept, err)
			}
		}
	}
}
