package disk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// The limits of a conversion, besides StoreOptions.MaxBytes for each file that it writes.
const (
	keepFree       = 1 << 30       // bytes of the store's file system, which the record may be on too
	convertTimeout = 4 * time.Hour // and more for a large image; see withPace
)

// poolFormat returns the format in which pools hold an image.
func poolFormat(image spec.Image) string {
	if image.IsConverted() {
		return "qcow2"
	}
	if image.Format == spec.FormatISO {
		return "raw"
	}
	return image.Format
}

// conversion turns the verified file of an image into one that can back disks.
type conversion struct {
	store  *Store
	source File
	image  spec.Image
	disk   string // as in spec.Volume
	// path and format are those of the result.
	path, format string
}

// converterOf returns the function for File.convert, or one like it for another disk of an appliance.
func (s *Store) converterOf(source File, image spec.Image, disk string) converter {
	key := source.Digest + " " + image.Format + " " + image.Compression
	if image.IsAppliance() {
		key += " disk " + cmp.Or(disk, "1")
	}
	// A volume discards its converted file after the import, so it must not share that file with another.
	if image.IsOfVolume() {
		key += " for " + string(image.Address)
	}
	c := conversion{
		store: s, source: source, image: image, disk: disk,
		path: filepath.Join(s.dir, convertedPrefix+hashedName(key)+".image"),
	}
	c.format = poolFormat(image)
	if image.Format == "raw" {
		c.format = "qcow2"
	}
	return func(ctx context.Context, progress Progress) (File, error) {
		if image.IsOfVolume() {
			if err := s.awaitRoom(ctx); err != nil {
				return File{}, err
			}
		}
		key := fetchKey{location: c.path, format: "converted", block: keyOf(image).block, storedOnly: s.refusal != nil}
		file, err := s.flights.do(ctx, key, progress, c.ensure)
		return file, imageError(ctx, image, cmp.Or(err, s.checkDisk(file.VirtualSize)))
	}
}

// ensure returns the result, and converts the source unless that was done before. The result gets its name only when it
// is complete.
func (c conversion) ensure(ctx context.Context, progress Progress) (File, error) {
	if file, err := c.result(); !errors.Is(err, os.ErrNotExist) {
		return file, err
	}
	writing, done, err := c.store.beginWrite(ctx)
	if err != nil {
		return File{}, err
	}
	defer done()
	c.store = writing
	lock, err := c.store.lockPartial(ctx, c.path+".lock")
	if err != nil {
		return File{}, err
	}
	defer lock.Close()
	defer os.Remove(lock.Name())
	if file, err := c.result(); !errors.Is(err, os.ErrNotExist) { // Another process was quicker.
		return file, err
	}
	// A killed process may have left files, and a qemu-img that still writes to one. No name is therefore used twice.
	work := c.path + ".work"
	if err := errors.Join(os.RemoveAll(work), os.MkdirAll(work, 0o700)); err != nil {
		return File{}, err
	}
	defer os.RemoveAll(work)
	limited, progress, cancel := withPace(ctx, "converting", convertTimeout+timeToRead(ctx), progress)
	defer cancel()
	made, err := c.run(limited, work, progress)
	if err != nil && limited.Err() != nil {
		err = context.Cause(limited)
	}
	if err == nil {
		err = c.source.checkUnchanged()
	}
	if err == nil {
		err = platform.Rename(made, c.path)
	}
	if err != nil {
		return File{}, err
	}
	return c.result()
}

// result returns the converted file.
func (c conversion) result() (File, error) {
	f, err := os.Open(c.path)
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	id, err := readFileVersion(f)
	if err != nil {
		return File{}, err
	}
	file := File{
		Path: c.path, Format: c.format, Size: id.Size, Digest: c.source.Digest,
		verify: func() error { return id.checkUnchanged(c.path) },
		wasRaw: c.image.Format == "raw" || c.image.Format == "vmdk",

		isTemporary: c.image.IsOfVolume(),
	}
	file.VirtualSize, err = Inspect(f, id.Size, file.Format)
	if err != nil {
		return File{}, fmt.Errorf("its converted copy %s is damaged, remove that: %w", c.path, err)
	}
	return file, nil
}

// run takes the layers off the source, and returns the path of the result, which is in the folder work.
func (c conversion) run(ctx context.Context, work string, progress Progress) (string, error) {
	needsQemu := c.format != c.image.Format && c.format == "qcow2"
	if needsQemu {
		if _, err := FindConverter(); err != nil { // Say so before a long unpacking.
			return "", err
		}
	}
	f, err := os.Open(c.source.Path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	l := sourceLayer(f, c.source.Size, c.image)
	if c.image.IsOfVolume() {
		if err := c.store.CheckRoomToConvert(l.leastRoom(c.disk)); err != nil {
			return "", err
		}
	}
	for {
		virtual, err := l.inspect()
		switch err = cmp.Or(err, c.store.checkDisk(virtual)); {
		case err != nil:
			return "", err
		case l.compression != "":
			if l, err = c.store.unpack(ctx, l.reader(), l.format, l.compression, work, progress); err != nil {
				return "", err
			}
			defer l.file.Close()
		case l.isAppliance():
			return c.convertDisk(ctx, l, work, progress)
		case needsQemu:
			return c.store.toQcow2(ctx, l, virtual, work, progress)
		default:
			return l.file.Name(), l.file.Sync()
		}
	}
}

// ErrBlank means that the disk of an appliance has no file, because it is empty.
var ErrBlank = errors.New("the disk is blank")

// convertDisk is run for an appliance.
func (c conversion) convertDisk(ctx context.Context, source layer, work string, progress Progress) (string, error) {
	a, err := openAppliance(source)
	if err != nil {
		return "", err
	}
	defer a.close()
	n, err := a.Find(c.disk)
	if err != nil {
		return "", err
	}
	d := a.Disks[n]
	if d.Name == "" {
		return "", ErrBlank
	}
	l, err := a.take(ctx, c.store, d, work, progress)
	if err != nil {
		return "", err
	}
	if filepath.Dir(l.file.Name()) == work && l.file != source.file {
		defer l.file.Close()
	}
	virtual, err := l.inspect()
	if err != nil {
		return "", fmt.Errorf("%w (%.80q of the appliance)", err, d.Name)
	}
	return c.store.toQcow2(ctx, l, virtual, work, progress)
}

// unpackedPrefix begins the names of the files that unpack makes.
const unpackedPrefix = "unpacked-"

// unpack copies a disk into a new, sparse file in the folder work, and decompresses it unless compression is "".
func (s *Store) unpack(
	ctx context.Context, packed *io.SectionReader, format, compression, work string, progress Progress,
) (layer, error) {
	r := io.TeeReader(packed, &meter{ctx: ctx, total: packed.Size(), progress: progress})
	if compression != "" {
		unpacked, err := foreign.Decompress(r, compression)
		if err != nil {
			return layer{}, fmt.Errorf("%w: %w", ErrFormat, err)
		}
		defer unpacked.Close()
		r = unpacked
	}
	f, err := os.CreateTemp(work, unpackedPrefix)
	if err != nil {
		return layer{}, err
	}
	w := &sparseWriter{ctx: ctx, store: s, file: f}
	if _, err = io.CopyBuffer(w, r, make([]byte, mib)); err == nil {
		err = f.Truncate(w.size)
	}
	if errors.Is(err, foreign.ErrUnpack) {
		err = fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if err == nil && (format == spec.FormatISO || format == "qcow2") { // It may be kept, holes and all.
		err = s.checkQuota(w.size)
	}
	if err != nil {
		return layer{}, errors.Join(err, f.Close())
	}
	s.room.used += w.written
	return layer{file: f, size: w.size, format: format}, nil
}

// sparseWriter writes a file within the store's limits, and leaves holes for zeros.
type sparseWriter struct {
	ctx           context.Context
	store         *Store
	file          *os.File
	size, checked int64 // bytes taken, and how many of them had been when the free space was last read
	written       int64 // bytes that are no holes
}

// holeSize is the smallest run of zeros that isn't written, in bytes.
const holeSize = 32 << 10

// Write implements io.Writer.
func (w *sparseWriter) Write(p []byte) (int, error) {
	if end := w.size + int64(len(p)); w.size == 0 || end > w.store.opts.MaxBytes || end > w.checked+16*mib {
		if err := errors.Join(w.ctx.Err(), w.store.checkRoom(end)); err != nil {
			return 0, err
		}
		w.checked = end
	}
	for rest := p; len(rest) > 0; {
		part := rest[:min(len(rest), holeSize-int(w.size%holeSize))]
		if bytes.Count(part, []byte{0}) < len(part) {
			w.written += int64(len(part))
			if _, err := w.file.WriteAt(part, w.size); err != nil {
				return len(p) - len(rest), err
			}
		}
		w.size, rest = w.size+int64(len(part)), rest[len(part):]
	}
	return len(p), cmp.Or(w.store.checkFile(w.size), w.store.checkQuota(w.written))
}

// checkRoom fails if a file that a conversion writes has grown too large, or the store's file system too full.
func (s *Store) checkRoom(size int64) error {
	if size > s.opts.MaxBytes {
		return fmt.Errorf("%w: %w: it unpacks to more than the limit of %d MiB", ErrImage, ErrTooLarge,
			s.opts.MaxBytes/mib)
	}
	if free, err := s.freeSpace(s.dir); err == nil && free < keepFree {
		return fmt.Errorf("no space left in %s to convert the image: %d MiB must stay free", s.dir, keepFree/mib)
	}
	return s.checkReserve(0)
}
