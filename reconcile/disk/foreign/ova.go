package foreign

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// maxMembers is the most files that an OVA may hold.
const maxMembers = 1000

// archive is the table of contents of an OVA. The names in it are never used as paths.
type archive struct {
	r       *io.SectionReader
	members []Member
	odd     map[string]bool // the names of links and other members whose content isn't a range of the archive
}

// OVA returns the appliance in an archive, with at least one disk. One without a usable OVF must have just one file
// that is named like a disk.
func OVA(r *io.SectionReader) (*Appliance, error) {
	ar, err := readArchive(io.NewSectionReader(r, 0, r.Size()))
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, cutOff(r, "the end of the archive")
	} else if err != nil {
		return nil, err
	}
	if a, err := ar.splitVMDK(); a != nil || err != nil { // That is how it travels to the servers.
		return a, err
	}
	description, err := ar.readSmall(".ovf")
	var a *Appliance
	if err == nil && len(description) > 0 {
		a, err = ParseOVF(description)
	}
	if err == nil && (a == nil || len(a.Disks) == 0) {
		return ar.withSoleDisk(a)
	}
	if err == nil {
		var manifest []byte
		if manifest, err = ar.readSmall(".mf"); err == nil {
			err = a.Locate(ar.find, manifest)
		}
	}
	if err == nil {
		return a, nil
	}
	// A hand-made OVF may be broken, or outdated by a renamed disk. With one disk, no wrong one can be taken.
	if a == nil && errors.Is(err, errUnreadable) || a != nil && len(a.Disks) == 1 && errors.Is(err, errMissing) {
		if sole, errSole := ar.withSoleDisk(a); errSole == nil {
			return sole, nil
		}
	}
	return nil, err
}

func readArchive(r *io.SectionReader) (*archive, error) {
	ar, files := &archive{r: r, odd: map[string]bool{}}, tar.NewReader(r)
	for range maxMembers {
		h, err := files.Next()
		if err == io.EOF {
			return ar, nil
		}
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return nil, err
		}
		m := Member{Name: path.Clean(h.Name), Size: h.Size}
		if isAttributes(m.Name) || h.Typeflag == tar.TypeDir {
			continue
		}
		if h.Typeflag != tar.TypeReg || isSparse(h) {
			ar.odd[m.Name] = true
		}
		m.Offset, err = r.Seek(0, io.SeekCurrent)
		if err != nil {
			return nil, err
		}
		ar.members = append(ar.members, m)
	}
	return nil, fmt.Errorf("the OVA holds more than the limit of %d files", maxMembers)
}

// isAttributes reports whether a name is one under which the tar of macOS puts a file's attributes beside it.
func isAttributes(name string) bool { return strings.HasPrefix(path.Base(name), "._") }

// isSparse reports whether a file is stored in pieces, so that its content isn't a range of the archive.
func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// find implements Files. People also pack the folder of an export, so a name may end in the one that is asked for.
func (ar *archive) find(name string) (Member, error) {
	var found []Member
	for _, m := range ar.members {
		if m.Name == name || strings.HasSuffix(m.Name, "/"+name) {
			found = append(found, m)
		}
	}
	switch {
	case len(found) == 0:
		return Member{}, fs.ErrNotExist
	case len(found) > 1:
		return Member{}, fmt.Errorf("the OVA holds %d files that are called %.80q", len(found), name)
	case ar.odd[found[0].Name]:
		return Member{}, fmt.Errorf("%.80q in the OVA is a link or otherwise no plain file", found[0].Name)
	}
	found[0].Name = name
	return found[0], nil
}

// readSmall returns the first file with an ending, or nil. It reads one byte more than a description may have.
func (ar *archive) readSmall(ending string) ([]byte, error) {
	for _, m := range ar.members {
		if strings.EqualFold(path.Ext(m.Name), ending) && !ar.odd[m.Name] {
			return read(ar.r, uint64(m.Offset), uint64(min(m.Size, MaxDescription+1)), "the end of the archive")
		}
	}
	return nil, nil
}

var chunkName = lazy.Regexp(`\.\d{9}$`)

// withSoleDisk returns a, which may be nil, with the only file that is named like a disk as its disk.
func (ar *archive) withSoleDisk(a *Appliance) (*Appliance, error) {
	var names []string
	for _, m := range ar.members {
		format, _ := spec.FormatOfName(m.Name)
		if chunkName().MatchString(m.Name) || !slices.Contains([]string{"", "ova", "ovf", spec.FormatISO}, format) {
			names = append(names, m.Name)
		}
	}
	switch {
	case len(names) == 0:
		return nil, errors.New("the OVA holds no file that is named like a disk; tar -tf lists what it holds")
	case len(names) > 1 || chunkName().MatchString(names[0]):
		return nil, fmt.Errorf("the OVA has no OVF that says which disk boots: unpack it (tar -xf), "+
			"and make one of %.80q the source", names[:min(len(names), 8)])
	}
	m, err := ar.find(names[0])
	if err != nil {
		return nil, err
	}
	sole := Appliance{}
	if a != nil {
		sole = *a
	}
	sole.Disks, sole.drives = []Disk{{Name: m.Name, Parts: []Member{m}}}, nil
	sole.Disks[0].Format, sole.Disks[0].Compression = spec.FormatOfName(m.Name)
	return &sole, nil
}

// StreamedOVA is OVA for an archive that can only be read from its beginning, where the standard puts the OVF. The
// disks have no Parts. The result is nil if the OVF comes later.
func StreamedOVA(r io.Reader) (*Appliance, error) {
	files := tar.NewReader(io.LimitReader(r, 4*MaxDescription))
	for {
		h, err := files.Next()
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
			return nil, nil // Unpacking it will tell.
		}
		if strings.EqualFold(path.Ext(h.Name), ".ovf") && !isAttributes(h.Name) {
			description, err := io.ReadAll(io.LimitReader(files, MaxDescription+1))
			if err != nil {
				return nil, err
			}
			return ParseOVF(description)
		}
	}
}
