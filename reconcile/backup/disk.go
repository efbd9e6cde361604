package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// window is the memory that compressing or decompressing a disk looks back on.
const window = 8 << 20

// DiskFile returns the name of the file of a backup's n-th disk, counted from 0.
func DiskFile(id string, n int) string { return fmt.Sprintf("%s%s.%d.qcow2.zst", prefix, id, n) }

// ReadBack verifies a file that has just been written. It decompresses the file like LoadDisk, but compares a CRC,
// because a second SHA-256 can take a sixth of a backup's processor time.
type ReadBack func(context.Context) error

// PutDisk compresses the qcow2 file that read writes into the store, and completes d.
func PutDisk(
	ctx context.Context, s Store, name string, d *state.BackupDisk, read func(io.Writer) error,
) (ReadBack, error) {
	var written string
	err := s.Put(ctx, name, func(w io.Writer) error {
		var plain, stored counter
		sum, crc := sha256.New(), crc32.NewIEEE()
		z, err := zstd.NewWriter(io.MultiWriter(w, sum, crc, &stored), zstd.WithWindowSize(window),
			zstd.WithEncoderConcurrency(1))
		if err != nil {
			return err
		}
		if err := read(io.MultiWriter(z, &plain)); err != nil {
			return err
		}
		err = z.Close()
		d.FileBytes, d.StoredBytes, d.Digest = int64(plain), int64(stored), fmt.Sprintf("sha256:%x", sum.Sum(nil))
		written = fmt.Sprintf("%x", crc.Sum(nil))
		return err
	})
	return func(ctx context.Context) error {
		if s.ChecksUploads(ctx) {
			return nil
		}
		return loadPacked(ctx, s, name, *d, crc32.NewIEEE(), written, io.Discard)
	}, err
}

// LoadDisk passes the qcow2 file of a disk to use, which must read all of it. The data can be trusted only once
// LoadDisk has succeeded. Then it has its checksum, and names no other file.
func LoadDisk(ctx context.Context, s Store, name string, d state.BackupDisk, use func(io.Reader) error) error {
	if d.IsPlain() {
		return loadPlain(ctx, s, name, d, use)
	}
	return pipe(func(w io.Writer) error {
		return loadPacked(ctx, s, name, d, sha256.New(), strings.TrimPrefix(d.Digest, "sha256:"), w)
	}, use)
}

// loadPacked decompresses a file to w. want is its checksum, in hexadecimal.
func loadPacked(
	ctx context.Context, s Store, name string, d state.BackupDisk, sum hash.Hash, want string, w io.Writer,
) error {
	head := &disk.HeaderWriter{}
	err := pipe(func(packed io.Writer) error { return s.Get(ctx, name, io.MultiWriter(sum, packed)) },
		func(packed io.Reader) error { return unpack(name, packed, io.MultiWriter(head, w), d.FileBytes) })
	if err != nil {
		return err
	}
	if fmt.Sprintf("%x", sum.Sum(nil)) != want {
		return fmt.Errorf("%w: %s has another checksum", ErrDamaged, name)
	}
	if size, err := head.Inspect(); err != nil || size != d.Bytes {
		return fmt.Errorf("%w: %s is no standalone qcow2 file of %d bytes", ErrDamaged, name, d.Bytes)
	}
	return nil
}

// unpack decompresses exactly size bytes.
func unpack(name string, packed io.Reader, w io.Writer, size int64) error {
	z, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window),
		zstd.WithDecoderLowmem(false)) // It would otherwise move the whole window after each MiB.
	if err != nil {
		return err
	}
	defer z.Close()
	buf := make([]byte, 256<<10)
	for {
		n, err := z.Read(buf)
		switch size -= int64(n); {
		case err != nil && err != io.EOF:
			return fmt.Errorf("%w: %s: %s", ErrDamaged, name, err)
		case size < 0 || err == io.EOF && size > 0:
			return fmt.Errorf("%w: %s has another length", ErrDamaged, name)
		}
		if n > 0 { // A pipe would wait for a reader even with nothing to pass on.
			if _, err := w.Write(buf[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
	}
}

// Verify reads all files of a backup.
func Verify(ctx context.Context, s Store, b *state.Backup) error {
	_, err := ReadManifest(ctx, s, b.ID)
	for n := 0; n < len(b.Disks) && err == nil; n++ {
		err = VerifyDisk(ctx, s, b, n)
	}
	return err
}

// IsListed reports whether a result of Store.List has all files of a backup, with their lengths.
func IsListed(files map[string]int64, b *state.Backup) bool {
	for n, d := range b.Disks {
		if files[FileOf(b, n)] != d.StoredBytes {
			return false
		}
	}
	return HasManifest(files, b.ID)
}

// HasManifest reports whether a result of Store.List has the manifest of a backup.
func HasManifest(files map[string]int64, id string) bool { return files[manifestFile(id)] > 0 }

// HasAny reports whether a result of Store.List has any file of a backup, as it has after half a deletion.
func HasAny(files map[string]int64, b *state.Backup) bool {
	for n := range b.Disks {
		if _, ok := files[FileOf(b, n)]; ok {
			return true
		}
	}
	return HasManifest(files, b.ID)
}

// Delete removes the files of a backup with that many disks, also of an incomplete one.
func Delete(ctx context.Context, s Store, id string, disks int) error {
	err := s.Delete(ctx, manifestFile(id))
	for n := 0; n < disks && err == nil; n++ {
		// The list goes first, because nothing would look for it once the other files are gone.
		for _, name := range []string{SumsFile(id, n), DiskFile(id, n), PlainFile(id, n)} {
			if err == nil {
				err = s.Delete(ctx, name)
			}
		}
	}
	return err
}
