package disk

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf16"
)

// An ISO 9660 file system has a directory tree with short names. Joliet adds a second tree with long UCS-2 names for
// the same files, which Windows and Linux read. Here the first tree has long names too. All other relevant systems
// accept that, so Rock Ridge isn't needed.
//
// The sectors are, in order: 16 empty ones, the descriptors of both trees and a terminator, the path tables of both
// trees in both byte orders, the folders of the first tree, those of the second, the files, and padding.

const (
	isoSector      = 2048
	isoDescriptors = 16
	isoTables      = isoDescriptors + 3
	isoFolders     = isoTables + 4

	// isoPad is the number of empty sectors after the files, as in other ISO writers. busybox doesn't recognise a
	// CD-ROM smaller than 68 KiB, and Linux may read ahead past the end.
	isoPad = 150
)

// isoTree describes how one of the two trees encodes names.
type isoTree struct {
	kind    byte // type of the volume descriptor
	escapes string
	encode  func(string) []byte
	pad     []byte
}

var isoTrees = [2]isoTree{
	{kind: 1, encode: func(s string) []byte { return []byte(s) }, pad: []byte{' '}},
	{kind: 2, escapes: "%/E", encode: ucs2, pad: []byte{0, ' '}},
}

func ucs2(s string) []byte {
	var out []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		out = binary.BigEndian.AppendUint16(out, unit)
	}
	return out
}

// isoNode is a file or a folder.
type isoNode struct {
	name    string
	content []byte // of a file
	folder  bool
	number  int // of a folder, from 1
	parent  *isoNode
	nodes   []*isoNode // in a folder, in order of name
	sectors [2]uint32  // first sector in each tree
}

// child returns the child with the given name, and creates it if necessary.
func (n *isoNode) child(name string) *isoNode {
	for _, c := range n.nodes {
		if c.name == name {
			return c
		}
	}
	c := &isoNode{name: name, parent: n}
	n.nodes = append(n.nodes, c)
	slices.SortFunc(n.nodes, func(a, b *isoNode) int { return cmp.Compare(a.name, b.name) })
	return c
}

// isoDrive returns an ISO 9660 file system with the files.
func isoDrive(files []driveFile, label string) ([]byte, error) {
	root := &isoNode{folder: true}
	root.parent = root
	for _, f := range files {
		at := root
		if dir := path.Dir(f.name); dir != "." {
			for part := range strings.SplitSeq(dir, "/") {
				at = at.child(part)
				at.folder = true
			}
		}
		at.child(path.Base(f.name)).content = f.content
	}
	folders, sectors := assignSectors(root)
	out := make([]byte, int(sectors)*isoSector)
	for t, tree := range isoTrees {
		if err := tree.write(out, t, folders, label); err != nil {
			return nil, fmt.Errorf("config drive: %w", err)
		}
	}
	copy(out[(isoDescriptors+2)*isoSector:], "\xffCD001\x01")
	for _, folder := range folders {
		for _, n := range folder.nodes {
			copy(out[int(n.sectors[0])*isoSector:], n.content)
		}
	}
	return out, nil
}

// assignSectors assigns sectors to all nodes. It returns the folders in breadth-first order and the total number of
// sectors.
func assignSectors(root *isoNode) (folders []*isoNode, sectors uint32) {
	folders = []*isoNode{root}
	var files []*isoNode
	for i := 0; i < len(folders); i++ {
		folders[i].number = i + 1
		for _, n := range folders[i].nodes {
			if n.folder {
				folders = append(folders, n)
			} else {
				files = append(files, n)
			}
		}
	}
	sectors = isoFolders
	for t := range isoTrees {
		for _, f := range folders {
			f.sectors[t] = sectors
			sectors++
		}
	}
	for _, f := range files {
		f.sectors = [2]uint32{sectors, sectors}
		sectors += uint32(len(f.content)+isoSector-1) / isoSector
	}
	return folders, sectors + isoPad
}

// write writes the descriptor, the path tables and the folders of tree number t.
func (tree isoTree) write(out []byte, t int, folders []*isoNode, label string) error {
	var little, big []byte
	for _, f := range folders {
		name := tree.encode(f.name)
		if f == f.parent {
			name = []byte{0}
		}
		little = append(little, byte(len(name)), 0)
		little = binary.LittleEndian.AppendUint32(little, f.sectors[t])
		little = append(binary.LittleEndian.AppendUint16(little, uint16(f.parent.number)), padToEven(name)...)
		big = append(big, byte(len(name)), 0)
		big = binary.BigEndian.AppendUint32(big, f.sectors[t])
		big = append(binary.BigEndian.AppendUint16(big, uint16(f.parent.number)), padToEven(name)...)

		entries := slices.Concat(f.dirEntry(t, []byte{0}), f.parent.dirEntry(t, []byte{1}))
		for _, n := range f.nodes {
			name := n.name
			if !n.folder {
				name += ";1" // the file version
			}
			entries = append(entries, n.dirEntry(t, tree.encode(name))...)
		}
		if len(entries) > isoSector {
			return fmt.Errorf("%w: a folder has too many files for one sector", ErrTooLarge)
		}
		copy(out[int(f.sectors[t])*isoSector:], entries)
	}
	if len(little) > isoSector {
		return fmt.Errorf("%w: it has too many folders", ErrTooLarge)
	}
	table := isoTables + 2*t
	copy(out[table*isoSector:], little)
	copy(out[(table+1)*isoSector:], big)
	copy(out[(isoDescriptors+t)*isoSector:],
		tree.descriptor(label, len(out)/isoSector, len(little), table, folders[0].dirEntry(t, []byte{0})))
	return nil
}

func padToEven(name []byte) []byte {
	if len(name)%2 == 1 {
		return append(slices.Clip(name), 0)
	}
	return name
}

// dirEntry returns the node's directory entry for tree number t. Every entry is dated 1 January 1980.
func (n *isoNode) dirEntry(t int, name []byte) []byte {
	size, flags := len(n.content), byte(0)
	if n.folder {
		size, flags = isoSector, 2
	}
	r := []byte{0, 0}
	r = appendBothEndian32(r, n.sectors[t])
	r = appendBothEndian32(r, uint32(size))
	r = append(r, 80, 1, 1, 0, 0, 0, 0, flags, 0, 0)
	r = appendBothEndian16(r, 1) // volume sequence number
	r = append(append(r, byte(len(name))), name...)
	r = padToEven(r)
	r[0] = byte(len(r))
	return r
}

// descriptor returns the tree's volume descriptor.
func (tree isoTree) descriptor(label string, sectors, tableSize, table int, root []byte) []byte {
	d := append([]byte{tree.kind}, "CD001\x01\x00"...)
	text := func(s string, size int) {
		b := tree.encode(s)
		for len(b) < size {
			b = append(b, tree.pad...)
		}
		d = append(d, b[:size]...)
	}
	text("", 32) // system identifier
	text(label, 32)
	d = appendBothEndian32(append(d, make([]byte, 8)...), uint32(sectors))
	d = append(append(d, tree.escapes...), make([]byte, 32-len(tree.escapes))...)
	d = appendBothEndian16(appendBothEndian16(appendBothEndian16(d, 1), 1), isoSector)
	d = appendBothEndian32(d, uint32(tableSize))
	d = binary.LittleEndian.AppendUint32(d, uint32(table))
	d = binary.LittleEndian.AppendUint32(d, 0)
	d = binary.BigEndian.AppendUint32(d, uint32(table+1))
	d = binary.BigEndian.AppendUint32(d, 0)
	d = append(d, root...)
	// The volume set, publisher, preparer, application, and copyright, abstract and bibliography files are blank.
	for _, size := range []int{128, 128, 128, 128, 37, 37, 37} {
		text("", size)
	}
	for range 4 { // the creation, modification, expiry and effective dates are unset
		d = append(append(d, "0000000000000000"...), 0)
	}
	return append(d, 1)
}

// appendBothEndian32 appends a number in both byte orders, as ISO 9660 requires.
func appendBothEndian32(b []byte, n uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, n), n)
}

func appendBothEndian16(b []byte, n uint16) []byte {
	return binary.BigEndian.AppendUint16(binary.LittleEndian.AppendUint16(b, n), n)
}
