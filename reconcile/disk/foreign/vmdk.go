package foreign

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textfile"
)

// These are offsets, flags and limits of a sparse extent's little-endian header, whose sizes count sectors; see
// VMware's "Virtual Disk Format 5.0".
const (
	vmdkFlags          = 8
	vmdkCapacity       = 12
	vmdkGrain          = 20
	vmdkDescriptor     = 28
	vmdkDescriptorSize = 36
	vmdkTableEntries   = 44
	vmdkDirectory      = 56

	vmdkCompressed     = 1 << 16
	vmdkDirectoryAtEnd = math.MaxUint64 // A stream has its real header in a footer.
	vmdkMaxTables      = 1 << 19        // covers MaxVirtual with the usual grains
	vmdkMaxDescriptor  = 2048
)

const (
	mergeSnapshots = "delete the snapshots first, or clone the disk (vmkfstools -i)"
	joinExtents    = "if you trust it, make one file of it (qemu-img convert -f vmdk -O qcow2)"
)

// VMDK checks a monolithic sparse or stream-optimised disk.
func VMDK(r *io.SectionReader) (int64, error) {
	head, err := read(r, 0, min(uint64(r.Size()), sector), "the header")
	switch {
	case err != nil:
		return 0, err
	case bytes.HasPrefix(head, []byte("#")):
		return 0, errors.New("this is only a descriptor, and the files that it names are never opened: " +
			"make its -flat.vmdk file the source")
	case !bytes.HasPrefix(head, []byte("KDMV")):
		return 0, hasParent(mergeSnapshots)
	case len(head) < sector:
		return 0, cutOff(r, "the end of the header")
	}
	// QEMU opens the extents that a descriptor names if the first header has no capacity, whatever the footer says.
	virtual, err := virtualSize(little.Uint64(head[vmdkCapacity:]), sector)
	if err != nil {
		return 0, err
	}
	if err := checkEmbedded(r, head); err != nil {
		return 0, err
	}
	if little.Uint64(head[vmdkDirectory:]) == vmdkDirectoryAtEnd {
		footer, err := read(r, uint64(r.Size()-2*sector), sector, "the footer")
		if err != nil || !bytes.HasPrefix(footer, []byte("KDMV")) {
			return 0, cutOff(r, "the footer")
		}
		if little.Uint64(footer[vmdkCapacity:]) != little.Uint64(head[vmdkCapacity:]) {
			return 0, errors.New("the vmdk's header and footer state different sizes")
		}
		head = footer
	}
	return virtual, checkGrains(r, head)
}

// checkEmbedded checks that the descriptor within a sparse extent describes nothing but that extent.
func checkEmbedded(r *io.SectionReader, head []byte) error {
	at, size := little.Uint64(head[vmdkDescriptor:]), little.Uint64(head[vmdkDescriptorSize:])
	if at > math.MaxUint32 || size > vmdkMaxDescriptor {
		return errors.New("the vmdk's descriptor is damaged")
	}
	text, err := read(r, at*sector, size*sector, "the descriptor")
	if err != nil {
		return err
	}
	switch extents, err := parseDescriptor(string(text)); {
	case err != nil:
		return err
	case len(extents) != 1:
		return errors.New("the file is one piece of a split vmdk: make its descriptor the source, as a local file")
	case extents[0].kind != "SPARSE":
		return fmt.Errorf("the disk keeps its data in %q, which is never opened: %s", extents[0].file, joinExtents)
	}
	return nil
}

// checkGrains checks that the tables of a sparse extent, and the data that they point to, lie within the file.
func checkGrains(r *io.SectionReader, head []byte) error {
	capacity, grain := little.Uint64(head[vmdkCapacity:]), little.Uint64(head[vmdkGrain:])
	entries, at := uint64(little.Uint32(head[vmdkTableEntries:])), little.Uint64(head[vmdkDirectory:])
	if grain == 0 || grain > 1<<16 || entries == 0 || entries > 512 || at > 1<<40 ||
		capacity/(grain*entries) > vmdkMaxTables {
		return errors.New("the vmdk's header is damaged")
	}
	directory, err := read(r, at*sector, 4*((capacity+grain*entries-1)/(grain*entries)), "the grain directory")
	if err != nil {
		return err
	}
	compressed := little.Uint32(head[vmdkFlags:])&vmdkCompressed != 0
	for i := range uint64(len(directory) / 4) {
		tableAt := uint64(little.Uint32(directory[4*i:]))
		if tableAt == 0 {
			continue
		}
		table, err := read(r, tableAt*sector, 4*entries, "a grain table")
		if err != nil {
			return err
		}
		for j := uint64(0); j < entries && (i*entries+j)*grain < capacity; j++ {
			size := min(grain, capacity-(i*entries+j)*grain) * sector
			if compressed {
				size = 1 // The rest fails to inflate if it is missing.
			}
			// 0 and 1 stand for grains of zeros.
			if data := uint64(little.Uint32(table[4*j:])); data > 1 && within(r, data*sector, size, "") != nil {
				return cutOff(r, "the end of the data")
			}
		}
	}
	return nil
}

// extent is a line of a descriptor that names a file.
type extent struct{ sectors, kind, file, offset string }

var (
	extentLine = lazy.Regexp(`^(?:RW|RDONLY|NOACCESS)\s+(\S*)\s*(\S*)\s*(?:"([^"]*)")?\s*(\S*)`)
	parentLine = lazy.Regexp(`^parentCID\s*=\s*"?(\w*)`)
)

// parseDescriptor returns the extents of a disk that has no parent.
func parseDescriptor(text string) (extents []extent, err error) {
	text, _, _ = strings.Cut(text, "\x00")
	declared := encodingOf([]byte(text))
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		parent := parentLine().FindStringSubmatch(line)
		if parent != nil && !strings.EqualFold(parent[1], "ffffffff") || strings.Contains(line, "parentFileNameHint") {
			return nil, hasParent(mergeSnapshots)
		}
		if m := extentLine().FindStringSubmatch(line); m != nil {
			extents = append(extents, extent{m[1], m[2], string(textfile.ToUTF8([]byte(m[3]), declared)), m[4]})
		}
	}
	return extents, nil
}

// FlatSize checks that a descriptor describes the whole of the file called flat and nothing else, and returns the size
// of that in bytes.
func FlatSize(descriptor, flat string) (int64, error) {
	extents, err := parseDescriptor(descriptor)
	if err != nil {
		return 0, err
	}
	if len(extents) != 1 || extents[0].kind != "VMFS" && extents[0].kind != "FLAT" ||
		strings.Trim(extents[0].offset, "0") != "" {
		return 0, errors.New("the disk is split, or is not in a flat file: " + joinExtents)
	}
	if extents[0].file != flat {
		return 0, fmt.Errorf("the descriptor names %q, and no file but %q is opened for it: "+
			"make the -flat.vmdk file the source", extents[0].file, flat)
	}
	sectors, _ := strconv.ParseUint(extents[0].sectors, 10, 64) // Anything else is refused as 0 or too large.
	return virtualSize(sectors, sector)
}
