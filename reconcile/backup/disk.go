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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// window is the most memory that decompressing a file looks back on.
const window = 8 << 20

// These end the names of the files of a part.
const (
	packedEnding = ".qcow2.zst"
	plainEnding  = ".qcow2"
	sumsEnding   = ".sums"
)

// FileOf returns the name of the file of a part, in either layout.
func FileOf(p state.BackupPart) string {
	if p.IsPlain() {
		return prefix + p.Stem + plainEnding
	}
	return prefix + p.Stem + packedEnding
}

// DiskFile is a part, and the size of its disk.
type DiskFile struct {
	state.BackupPart
	Disk  string // its name
	Bytes int64
}

// DiskFilesOf returns the files of all disks of a backup.
func DiskFilesOf(b *state.Backup) (all []DiskFile) {
	for n, d := range b.Disks {
		for _, p := range b.PartsOf(n) {
			all = append(all, DiskFile{p, d.Name, d.Bytes})
		}
	}
	return all
}

// ReadBack verifies a file that has just been written to a store. It decompresses the file like LoadDisk, but compares
// a CRC, because a second SHA-256 can take a sixth of a backup's processor time.
type ReadBack func(context.Context, Store) error

// PutDisk compresses the qcow2 file that read writes into the store, and completes f.
func PutDisk(ctx context.Context, s Store, f *DiskFile, read func(io.Writer) error) (ReadBack, error) {
	var written string
	err := s.Put(ctx, FileOf(f.BackupPart), func(w io.Writer) error {
		var plain, stored counter
		sum, crc := sha256.New(), crc32.NewIEEE()
		z := &frameWriter{w: io.MultiWriter(w, sum, crc, &stored)}
		if err := read(io.MultiWriter(z, &plain)); err != nil {
			return err
		}
		err := z.Close()
		f.FileBytes, f.StoredBytes, f.Digest = int64(plain), int64(stored), fmt.Sprintf("sha256:%x", sum.Sum(nil))
		written = fmt.Sprintf("%x", crc.Sum(nil))
		return err
	})
	stored := *f
	return func(ctx context.Context, s Store) error {
		if s.ChecksUploads(ctx) {
			return nil
		}
		return loadPacked(ctx, s, stored, crc32.NewIEEE(), written, io.Discard)
	}, err
}

// LoadDisk passes the qcow2 file of a part to use, which must read all of it. The data can be trusted only once
// LoadDisk has succeeded. Then it has its checksum, and names no other file.
func LoadDisk(ctx context.Context, s Store, f DiskFile, use func(io.Reader) error) error {
	if f.IsPlain() {
		return LoadPlain(ctx, s, f, hypervisor.Cursor{}, nil, use)
	}
	return pipe(func(w io.Writer) error {
		return loadPacked(ctx, s, f, sha256.New(), strings.TrimPrefix(f.Digest, "sha256:"), w)
	}, use)
}

// loadPacked decompresses a file to w. want is its checksum, in hexadecimal.
func loadPacked(ctx context.Context, s Store, f DiskFile, sum hash.Hash, want string, w io.Writer) error {
	name, head := FileOf(f.BackupPart), &disk.HeaderWriter{}
	err := pipe(func(packed io.Writer) error { return s.Get(ctx, name, io.MultiWriter(sum, packed)) },
		func(packed io.Reader) error { return unpack(name, packed, io.MultiWriter(head, w), f.FileBytes) })
	if err != nil {
		return err
	}
	if fmt.Sprintf("%x", sum.Sum(nil)) != want {
		return fmt.Errorf("%w: %s has another checksum", ErrDamaged, name)
	}
	if size, err := head.Inspect(); err != nil || size != f.Bytes {
		return fmt.Errorf("%w: %s is no standalone qcow2 file of %d bytes", ErrDamaged, name, f.Bytes)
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
	for _, f := range DiskFilesOf(b) {
		if err == nil {
			err = VerifyDisk(ctx, s, f)
		}
	}
	return err
}

// IsListed reports whether a result of Store.List has all files of a backup, with their lengths.
func IsListed(files map[string]int64, b *state.Backup) bool {
	for _, f := range DiskFilesOf(b) {
		if files[FileOf(f.BackupPart)] != f.StoredBytes {
			return false
		}
	}
	return HasManifest(files, b.ID)
}

// HasManifest reports whether a result of Store.List has the manifest of a backup.
func HasManifest(files map[string]int64, id string) bool { return files[manifestFile(id)] > 0 }

// HasAny reports whether a result of Store.List has any file of a backup, as it has after half a deletion.
func HasAny(files map[string]int64, b *state.Backup) bool {
	for _, f := range DiskFilesOf(b) {
		if _, ok := files[FileOf(f.BackupPart)]; ok {
			return true
		}
	}
	return HasManifest(files, b.ID)
}

// Delete removes the manifest of a backup, and then the files with these stems. Any of them may be missing.
func Delete(ctx context.Context, s Store, id string, stems []string) error {
	if err := s.Delete(ctx, manifestFile(id)); err != nil {
		return err
	}
	return DeleteParts(ctx, s, stems)
}

// DeleteParts removes the files with these stems, in either layout.
func DeleteParts(ctx context.Context, s Store, stems []string) error {
	for _, stem := range stems {
		// The list goes first, because nothing would look for it once the other files are gone.
		for _, ending := range []string{sumsEnding, packedEnding, plainEnding} {
			if err := s.Delete(ctx, prefix+stem+ending); err != nil {
				return err
			}
		}
	}
	return nil
}
