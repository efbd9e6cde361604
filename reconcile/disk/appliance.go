package disk

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// appliance is an exported machine with its files: the members of an OVA, or those in the folder of an OVF.
type appliance struct {
	*foreign.Appliance
	source layer
	whole  *io.SectionReader   // the content of source
	folder *os.Root            // nil for an OVA
	files  map[string]*os.File // the folder's open files, by name
	pieces []*io.SectionReader // the content of a split vmdk, which is the only disk
}

// openAppliance reads the description of an uncompressed OVA or OVF. The caller closes the result.
func openAppliance(l layer) (*appliance, error) { return readAppliance(l, l.reader()) }

// inspectSoleDisk is Inspect for an OVA. Its caller has no way to say that further disks are left out.
func inspectSoleDisk(r *io.SectionReader) (int64, error) {
	a, err := readAppliance(layer{format: "ova"}, r)
	if err != nil {
		return 0, err
	}
	if len(a.Disks) > 1 {
		return 0, fmt.Errorf("%w: the OVA holds %d disks, and an image is one: unpack it (tar -xf); %.80q boots",
			ErrFormat, len(a.Disks), a.Disks[0].Name)
	}
	return a.inspect()
}

// readAppliance is openAppliance for a layer with the content r. That of an OVA needs a file only to take disks out.
func readAppliance(l layer, r *io.SectionReader) (*appliance, error) {
	a := &appliance{source: l, whole: r}
	head, err := readHead(r)
	switch {
	case err != nil:
		return nil, err
	case l.format == spec.FormatOVF && recognise(head).name != "" && !beginsLikeXML(head):
		err = wrongFormatError("an OVF", head)
	case l.isFolder():
		err = a.readFolder()
	case recognise(head).kind != "ova":
		err = wrongFormatError("an OVA, which is a tar archive", head)
	default:
		a.Appliance, err = foreign.OVA(r)
	}
	if err == nil && a.Disks[0].IsSplit() {
		err = a.openPieces(&a.Disks[0])
	}
	if err != nil {
		a.close()
		return nil, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return a, nil
}

// openPieces checks the pieces of a split vmdk, and joins what they hold.
func (a *appliance) openPieces(d *foreign.Disk) error {
	for n, m := range d.Parts {
		piece, err := d.Piece(n, a.fileOf(m))
		if err != nil {
			return err
		}
		a.pieces, d.Capacity = append(a.pieces, piece), d.Capacity+piece.Size()
		if d.Capacity > foreign.MaxVirtual {
			return fmt.Errorf("the disk is larger than the limit of %d TiB", foreign.MaxVirtual>>40)
		}
	}
	return nil
}

// readFolder reads an OVF or a split vmdk, and opens the files of its disks. No name or link leads out of its folder.
func (a *appliance) readFolder() error {
	description, err := io.ReadAll(io.LimitReader(a.source.reader(), foreign.MaxDescription+1))
	if err != nil {
		return err
	}
	dir, name := filepath.Split(a.source.file.Name())
	a.folder, err = os.OpenRoot(dir)
	if err != nil {
		return err
	}
	a.files = map[string]*os.File{}
	if a.source.format == splitVMDK {
		a.Appliance, err = foreign.SplitVMDK(name, string(description), a.openFile)
		return err
	}
	a.Appliance, err = foreign.ParseOVF(description)
	if err != nil {
		return err
	}
	if len(a.Disks) == 0 {
		return errors.New("the OVF describes no disk")
	}
	var manifest []byte
	m, err := a.openFile(strings.TrimSuffix(name, filepath.Ext(name)) + ".mf")
	if err == nil {
		manifest, err = io.ReadAll(io.LimitReader(a.part(m).reader(), foreign.MaxDescription))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return a.Locate(a.openFile, manifest)
}

// openFile implements foreign.Files for the folder.
func (a *appliance) openFile(name string) (foreign.Member, error) {
	info, err := a.folder.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return foreign.Member{}, err
	case err != nil:
		return foreign.Member{}, fmt.Errorf("%.80q can't be opened within its folder: %v", name, errors.Unwrap(err))
	case !info.Mode().IsRegular(): // Opening a pipe would block.
		return foreign.Member{}, fmt.Errorf("%.80q is no regular file", name)
	case a.files[name] == nil:
		f, err := a.folder.Open(name)
		if err != nil {
			return foreign.Member{}, fmt.Errorf("%.80q: %v", name, errors.Unwrap(err))
		}
		a.files[name] = f
	}
	return foreign.Member{Name: name, Size: info.Size()}, nil
}

func (a *appliance) close() {
	for _, f := range a.files {
		_ = f.Close() // It was only read.
	}
	if a.folder != nil {
		_ = a.folder.Close()
	}
}

// part returns the range that a file of the appliance takes.
func (a *appliance) part(m foreign.Member) layer {
	if a.folder != nil {
		return layer{file: a.files[m.Name], size: m.Size}
	}
	return layer{file: a.source.file, offset: a.source.offset + m.Offset, size: m.Size}
}

// fileOf returns the content of a file of the appliance.
func (a *appliance) fileOf(m foreign.Member) *io.SectionReader {
	if a.folder != nil {
		return a.part(m).reader()
	}
	return io.NewSectionReader(a.whole, m.Offset, m.Size)
}

// content returns the file of a disk, with its chunks joined. For a split vmdk, that is a raw disk.
func (a *appliance) content(d foreign.Disk) *io.SectionReader {
	if d.IsSplit() {
		return join(a.pieces)
	}
	var parts []*io.SectionReader
	for _, m := range d.Parts {
		parts = append(parts, a.fileOf(m))
	}
	return join(parts)
}

// packing returns the format and compression of a disk's file. Repacked appliances are often wrong about gzip, which
// can't be mistaken for the header of a disk.
func (a *appliance) packing(d foreign.Disk) (format, compression string) {
	format, compression = d.Format, d.Compression
	if head, err := readHead(a.content(d)); err == nil && format != "raw" {
		if kind := recognise(head).kind; kind == "gz" {
			compression = kind
		} else if kind == format {
			compression = ""
		}
	}
	if format == "vmdk" && spec.IsFlatVMDK(d.Name) {
		format = flatVMDK
	}
	return format, compression
}

// inspect checks the headers of all disks, corrects their capacities, and returns the boot disk's capacity. That is 0
// if compression hides it.
func (a *appliance) inspect() (boot int64, err error) {
	for i := len(a.Disks) - 1; i >= 0; i-- {
		d := &a.Disks[i]
		if boot = 0; d.Name == "" {
			continue
		}
		format, compression := a.packing(*d)
		if boot, err = inspectPacked(a.content(*d), format, compression); err != nil {
			return 0, fmt.Errorf("%w (%.80q of the appliance)", err, d.Name)
		}
		if format == "raw" && len(d.Parts) > 1 && boot > 0 && boot < d.Capacity {
			return 0, fmt.Errorf("%w: the last chunks of %.80q are missing; copy them too", ErrFormat, d.Name)
		}
		if boot > 0 {
			d.Capacity = boot
		}
	}
	if a.Disks[0].Name == "" {
		return 0, fmt.Errorf("%w: the OVF has only blank disks", ErrFormat)
	}
	return boot, nil
}

// verify compares the files of a disk with the manifest.
func (a *appliance) verify(ctx context.Context, d foreign.Disk, progress Progress) error {
	check := func(name string, want foreign.Checksum, r *io.SectionReader) error {
		sum := want.NewHash()
		if sum == nil {
			return nil
		}
		read := &meter{ctx: ctx, total: r.Size(), progress: progress}
		if _, err := io.Copy(io.MultiWriter(sum, read), r); err != nil {
			return err
		}
		if hex.EncodeToString(sum.Sum(nil)) != want.Hex {
			return fmt.Errorf("%w: %.80q differs from what the appliance's manifest (.mf) says; "+
				"copy or export it again", ErrChecksum, name)
		}
		return nil
	}
	for _, m := range d.Parts {
		if err := check(m.Name, m.Checksum, a.part(m).reader()); err != nil {
			return err
		}
	}
	return check(d.Name, d.Checksum, a.content(d))
}

// take returns a verified disk as a layer. If it has to be joined or unpacked, that is a new file in the folder work.
func (a *appliance) take(ctx context.Context, s *Store, d foreign.Disk, work string, progress Progress) (layer, error) {
	if err := a.verify(ctx, d, progress); err != nil {
		return layer{}, err
	}
	format, compression := a.packing(d)
	if len(d.Parts) > 1 || compression != "" || d.IsSplit() {
		return s.unpack(ctx, a.content(d), format, compression, work, progress)
	}
	l := a.part(d.Parts[0])
	l.format = format
	return l, nil
}

// wasMisread reports whether versions that went by file names took another disk of an OVA for its only one.
func (a *appliance) wasMisread() bool {
	named := func(d foreign.Disk) bool {
		format, _ := spec.FormatOfName(d.Name)
		return format != "" && len(d.Parts) == 1 && d.Parts[0].Name == d.Name
	}
	others := 0
	for _, d := range a.Disks[1:] {
		if named(d) {
			others++
		}
	}
	return a.folder == nil && !named(a.Disks[0]) && others == 1
}
