package foreign

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// This file reads a vmdk whose descriptor names pieces, as VMware Workstation makes it by default. It passes for an
// appliance with one raw disk, so QEMU never sees the descriptor or a piece.

var firstPiece = lazy.Regexp(`(?m)^RW\s+\d+\s+(SPARSE|FLAT)\s+"[^"]*-[sf]001\.vmdk"`)

// IsSplit reports whether a text is the descriptor of a vmdk whose data is in pieces.
func IsSplit(descriptor string) bool {
	return strings.HasPrefix(descriptor, "#") && firstPiece().MatchString(descriptor)
}

// SplitVMDK returns the disk that a descriptor with a file name describes. The names of its pieces follow from that
// name. The descriptor only has to agree with them, so it can't lead to any other file.
func SplitVMDK(name, descriptor string, find Files) (*Appliance, error) {
	extents, err := parseDescriptor(descriptor)
	if err != nil {
		return nil, err
	}
	if len(extents) == 0 || len(extents) >= maxMembers {
		return nil, fmt.Errorf("the disk has %d pieces: %s", len(extents), joinExtents)
	}
	d := Disk{Name: name, Format: "raw", pieces: extents}
	for n, e := range extents {
		letter := map[string]string{"SPARSE": "s", "FLAT": "f"}[e.kind]
		want := fmt.Sprintf("%s-%s%03d.vmdk", strings.TrimSuffix(name, path.Ext(name)), letter, n+1)
		if letter == "" || e.file != want || strings.Trim(e.offset, "0") != "" {
			return nil, fmt.Errorf("the descriptor names %.80q, and only pieces that are named after it are opened: %s",
				e.file, joinExtents)
		}
		m, err := find(want)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("the descriptor names the piece %.80q, which %w", want, errMissing)
		} else if err != nil {
			return nil, err
		}
		d.Parts = append(d.Parts, m)
	}
	return &Appliance{Disks: []Disk{d}}, nil
}

// splitVMDK returns the disk of an archive that begins with the descriptor of a split vmdk, and otherwise nil.
func (ar *archive) splitVMDK() (*Appliance, error) {
	if len(ar.members) == 0 || ar.members[0].Size > MaxDescription {
		return nil, nil
	}
	m := ar.members[0]
	text, err := read(ar.r, uint64(m.Offset), uint64(m.Size), "the end of the archive")
	if err != nil || !IsSplit(string(text)) {
		return nil, nil // The caller reads it as an OVA.
	}
	return SplitVMDK(path.Base(m.Name), string(text), ar.find)
}

// IsSplit reports whether the disk's Parts are the pieces of a vmdk, which have to be read through Piece.
func (d *Disk) IsSplit() bool { return len(d.pieces) > 0 }

// Piece checks the file of the part n of a split vmdk, and returns the range of the disk that it holds.
func (d *Disk) Piece(n int, file *io.SectionReader) (*io.SectionReader, error) {
	sectors, _ := strconv.ParseUint(d.pieces[n].sectors, 10, 64) // Anything else is refused as 0 or too large.
	size, err := virtualSize(sectors, sector)
	var content io.ReaderAt = file
	if err == nil && d.pieces[n].kind == "FLAT" {
		err = within(file, 0, uint64(size), "the end of the data")
	} else if err == nil {
		content, err = openSparse(file, sectors)
	}
	if err != nil {
		return nil, fmt.Errorf("%.80q: %w", d.Parts[n].Name, err)
	}
	return io.NewSectionReader(content, 0, size), nil
}

// sparseExtent reads as the range of a disk that an uncompressed sparse extent holds.
type sparseExtent struct {
	file      *io.SectionReader
	directory int64 // its offset
	grain     int64 // in bytes
	entries   int64 // of each table
}

func openSparse(file *io.SectionReader, sectors uint64) (*sparseExtent, error) {
	head, err := read(file, 0, sector, "the end of the header")
	switch {
	case err != nil:
		return nil, err
	case !bytes.HasPrefix(head, []byte("KDMV")) || little.Uint32(head[vmdkFlags:])&vmdkCompressed != 0 ||
		little.Uint64(head[vmdkCapacity:]) != sectors:
		return nil, errors.New("it isn't the piece that its descriptor describes: copy all files again")
	}
	return &sparseExtent{
		file: file, directory: int64(little.Uint64(head[vmdkDirectory:])) * sector,
		grain:   int64(little.Uint64(head[vmdkGrain:])) * sector,
		entries: int64(little.Uint32(head[vmdkTableEntries:])),
	}, checkGrains(file, head)
}

// ReadAt implements io.ReaderAt, within the extent's capacity.
func (s *sparseExtent) ReadAt(p []byte, at int64) (n int, _ error) {
	for n < len(p) {
		data, run, err := s.locate(at + int64(n))
		part := p[n : n+int(min(run, int64(len(p)-n)))]
		if clear(part); err == nil && data != 0 {
			_, err = s.file.ReadAt(part, data)
		}
		if errors.Is(err, io.EOF) { // That would pass for the end of the disk.
			err = cutOff(s.file, "the end of the data")
		}
		if err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// locate returns where a byte of the disk is in the file, or 0 if it is zero, and how many bytes go on like that.
func (s *sparseExtent) locate(at int64) (data, run int64, _ error) {
	covered := s.grain * s.entries
	table, err := s.entry(s.directory, at/covered)
	if err != nil || table == 0 {
		return 0, covered - at%covered, err
	}
	grain, err := s.entry(table, at%covered/s.grain)
	if grain > sector { // The sectors 0 and 1 stand for grains of zeros.
		data = grain + at%s.grain
	}
	return data, s.grain - at%s.grain, err
}

// entry returns an entry of the directory or of a table, as an offset in bytes.
func (s *sparseExtent) entry(table, n int64) (int64, error) {
	var b [4]byte
	_, err := s.file.ReadAt(b[:], table+4*n)
	return int64(little.Uint32(b[:])) * sector, err
}
