package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

const (
	// flatVMDK is the format of the data of an ESXi disk, which is a raw disk.
	flatVMDK = "flat vmdk"
	// splitVMDK is the format of a local descriptor whose pieces lie beside it. It is read like an OVF.
	splitVMDK       = "split vmdk"
	descriptorMagic = "# Disk DescriptorFile"
)

// layer is a range of a file that holds a disk, which may yet have to be unpacked or taken out of an OVA.
type layer struct {
	file                *os.File
	offset, size        int64
	format, compression string
}

// sourceLayer returns the whole of an image's file, as dataPath names it.
func sourceLayer(f *os.File, size int64, image spec.Image) layer {
	l := layer{file: f, size: size, format: image.Format}
	if image.IsCompressed() {
		l.compression = image.Compression
	}
	if l.format == "vmdk" && (spec.IsFlatVMDK(image.FileName()) || spec.IsFlatVMDK(f.Name())) {
		l.format = flatVMDK
	} else if f.Name() == image.Location && isSplit(image) {
		l.format = splitVMDK
	}
	return l
}

// isSplit reports whether an image is the local descriptor of a vmdk whose data is in pieces.
func isSplit(image spec.Image) bool {
	return image.Format == "vmdk" && !image.IsCompressed() && platform.Rooted(image.Location) &&
		foreign.IsSplit(readDescriptor(image.Location))
}

func (l layer) reader() *io.SectionReader { return io.NewSectionReader(l.file, l.offset, l.size) }

// inspect is Inspect for a layer. Of a compressed one it checks only how it is compressed, and returns 0. For an
// appliance it checks all disks, and returns the boot disk's size.
func (l layer) inspect() (virtual int64, err error) {
	if err := refusePlaceholder(l.reader()); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if !l.isAppliance() || l.compression != "" {
		return inspectPacked(l.reader(), l.format, l.compression)
	}
	a, err := openAppliance(l)
	if err != nil {
		return 0, err
	}
	defer a.close()
	return a.inspect()
}

func (l layer) isAppliance() bool { return l.format == "ova" || l.isFolder() }

// isFolder reports whether the layer only describes files that lie beside it.
func (l layer) isFolder() bool { return l.format == spec.FormatOVF || l.format == splitVMDK }

func inspectPacked(r *io.SectionReader, format, compression string) (int64, error) {
	if compression == "" {
		return Inspect(r, r.Size(), format)
	}
	head, err := readHead(r)
	if err != nil || recognise(head).kind == compression {
		return 0, err
	}
	said := compression + "-compressed"
	if kind := recognise(head).kind; kind == format || kind == "" && (format == "raw" || format == spec.FormatISO) {
		return 0, fmt.Errorf("%w: not %s: its compression is %q", ErrFormat, said, spec.Uncompressed)
	}
	return 0, fmt.Errorf("%w: %w", ErrFormat, wrongFormatError(said, head))
}

// inspectForeign is Inspect for the disks of other hypervisors.
func inspectForeign(r *io.SectionReader, head []byte, format string) (int64, error) {
	read := map[string]func(*io.SectionReader) (int64, error){
		"vmdk": foreign.VMDK, "vdi": foreign.VDI, "vhd": foreign.VHD, "vhdx": foreign.VHDX,
	}[format]
	switch kind := recognise(head); {
	case read == nil:
		return 0, fmt.Errorf("%q is no known format", format)
	case kind.kind != format && (format != "vhd" || kind.name != ""): // A fixed VHD has only a footer.
		return 0, wrongFormatError("a "+format+" file", head)
	}
	return read(r)
}

// dataPath returns the file that holds an image's content. That is its location, except for the local descriptor
// NAME.vmdk of an ESXi disk, whose content is in NAME-flat.vmdk. The name comes from the source, which the user wrote.
// The descriptor only has to agree with it, so it can't lead to any other file.
func dataPath(image spec.Image) (string, error) {
	path := image.Location
	if image.Format != "vmdk" || image.IsCompressed() || !platform.Rooted(path) || spec.IsFlatVMDK(path) {
		return path, nil
	}
	text := readDescriptor(path)
	if foreign.IsSplit(text) && image.Checksum != "" {
		return "", fmt.Errorf("%w: the disk is in pieces, which its checksum wouldn't cover: remove checksum", ErrImage)
	}
	if text == "" || foreign.IsSplit(text) {
		return path, nil
	}
	flat := strings.TrimSuffix(path, filepath.Ext(path)) + "-flat.vmdk"
	size, err := foreign.FlatSize(text, filepath.Base(flat))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrFormat, err)
	}
	switch info, err := os.Lstat(flat); {
	case errors.Is(err, os.ErrNotExist):
		return "", fmt.Errorf("%w: this is only the descriptor: copy %s to its folder too",
			ErrImage, filepath.Base(flat))
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", fmt.Errorf("%w: %s is a link or no regular file: make it the source if it is meant",
			ErrImage, filepath.Base(flat))
	case info.Size() != size:
		return "", fmt.Errorf("%w: %s has %d bytes, and its descriptor says %d: copy both again",
			ErrFormat, filepath.Base(flat), info.Size(), size)
	}
	return flat, nil
}

// maxDescriptor is the size of the largest descriptor that is read, in bytes. ESXi's have about 600.
const maxDescriptor = 64 << 10

// readDescriptor returns the text of a file if it is the descriptor of a vmdk, and otherwise "". Whoever opens the file
// next reports why it can't be read.
func readDescriptor(path string) string {
	if size, err := sizeOfFile(path); err != nil || size > maxDescriptor {
		return ""
	}
	text, err := os.ReadFile(path)
	if err != nil || !strings.HasPrefix(string(text), descriptorMagic) {
		return ""
	}
	return string(text)
}

// InspectLocal checks the headers of a local image, and returns its virtual size, or 0 if compression hides that.
func InspectLocal(image spec.Image) (int64, error) {
	path, err := dataPath(image)
	if err != nil {
		return 0, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() { // Opening a pipe would block.
		return 0, errors.New("not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return sourceLayer(f, info.Size(), image).inspect()
}
