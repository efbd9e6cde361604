package foreign

import (
	"bytes"
	"io"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/internal/textfile"
)

// These are offsets of the UUIDs in the header of a VDI.
const (
	vdiUUID       = 392
	vdiParentUUID = 424
)

var parentHint = lazy.Regexp(`parentFileNameHint\s*=\s*"([^"]*)"`)

// ParentName returns the path under which a qcow2 file or a vmdk names its parent, or "". It is only for comparing.
func ParentName(r *io.SectionReader) string {
	head, err := read(r, 0, min(uint64(r.Size()), 64<<10), "")
	switch h, errHeader := qcow2.Parse(head); {
	case err != nil || len(head) < 20:
	case errHeader == nil:
		name, _ := read(r, h.BackingOffset, uint64(min(h.BackingLength, qcow2.MaxPath)), "")
		return string(name)
	case bytes.HasPrefix(head, []byte("KDMV")), head[0] == '#':
		if m := parentHint().FindSubmatch(head); m != nil {
			return string(textfile.ToUTF8(m[1], encodingOf(head)))
		}
	}
	return ""
}

// IsChildVDI reports whether child is a VDI that holds the changes to the VDI parent.
func IsChildVDI(child, parent *io.SectionReader) bool {
	link, errChild := read(child, vdiParentUUID, 16, "")
	id, errParent := read(parent, vdiUUID, 16, "")
	return errChild == nil && errParent == nil && bytes.Equal(link, id) && !bytes.Equal(id, make([]byte, 16))
}
