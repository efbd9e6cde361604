package foreign

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Member is a disk within an OVA. Its name gives its format and compression, and is never used as a path.
type Member struct {
	Name                string
	Offset, Size        int64
	Format, Compression string
}

// maxMembers is the most files that an OVA may hold.
const maxMembers = 1000

// OVA returns the disk of an appliance, which must have exactly one.
func OVA(r *io.SectionReader) (Member, error) {
	disks, err := listDisks(io.NewSectionReader(r, 0, r.Size()))
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Member{}, cutOff(r, "the end of the archive")
	case err != nil:
		return Member{}, err
	case len(disks) == 0:
		return Member{}, errors.New("the OVA holds no file that is named like a disk; tar -tf lists what it holds")
	case len(disks) > 1:
		var names []string
		for _, d := range disks[:min(len(disks), 8)] {
			names = append(names, d.Name)
		}
		return Member{}, fmt.Errorf("the OVA holds %d disks, and an image is one: unpack it (tar -xf), "+
			"and make one of %.80q the source", len(disks), names)
	}
	return disks[0], nil
}

func listDisks(r *io.SectionReader) (disks []Member, err error) {
	archive := tar.NewReader(r)
	for range maxMembers {
		h, err := archive.Next()
		if err == io.EOF {
			return disks, nil
		}
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return nil, err
		}
		m := Member{Name: h.Name, Size: h.Size}
		m.Format, m.Compression = spec.FormatOfName(h.Name)
		// The tar of macOS puts a file's attributes beside it, under its name with "._" before it.
		if m.Format == "" || m.Format == "ova" || strings.HasPrefix(path.Base(h.Name), "._") {
			continue
		}
		if h.Typeflag != tar.TypeReg || isSparse(h) {
			return nil, fmt.Errorf("%.80q in the OVA is a link or otherwise no plain file", h.Name)
		}
		if m.Offset, err = r.Seek(0, io.SeekCurrent); err != nil {
			return nil, err
		}
		disks = append(disks, m)
	}
	return nil, fmt.Errorf("the OVA holds more than the limit of %d files", maxMembers)
}

// isSparse reports whether a file is stored in pieces, so that its content isn't a range of the archive.
func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}
