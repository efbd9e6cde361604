package domainxml

import (
	"slices"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// LiveDisk is a disk as a running QEMU has opened it.
type LiveDisk struct {
	Path   string // "" if it is no file
	Format string
	Node   string // QEMU's name for the format layer of the topmost file
	// StandsAlone is set if libvirt states that the disk has no backing file.
	StandsAlone bool
	Backing     []LiveFile // the nearest first
	MirrorNode  string     // like Node, for the target of a block copy
}

// LiveFile is a backing file of a LiveDisk.
type LiveFile struct {
	Path  string // "" if it is no file
	Index string // by which libvirt's block jobs know it
}

// Node returns QEMU's name for the format layer of the file.
func (f LiveFile) Node() string { return "libvirt-" + f.Index + "-format" }

// LiveDisks returns the disks in the live XML of a domain, by device.
func LiveDisks(text string) (map[string]LiveDisk, error) {
	root, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	disks := map[string]LiveDisk{}
	for _, e := range root.Child("devices").All("disk") {
		disk := LiveDisk{
			Path:   e.Child("source").Attr("file"),
			Format: e.Child("driver").Attr("type"), Node: LiveFile{Index: e.Child("source").Attr("index")}.Node(),
			StandsAlone: e.Has("backingStore") && len(e.Child("backingStore").Children()) == 0,
		}
		for below := e.Child("backingStore"); below.Has("source"); below = below.Child("backingStore") {
			disk.Backing = append(disk.Backing, LiveFile{below.Child("source").Attr("file"), below.Attr("index")})
		}
		if e.Has("mirror") {
			disk.MirrorNode = LiveFile{Index: e.Child("mirror").Child("source").Attr("index")}.Node()
		}
		disks[e.Child("target").Attr("dev")] = disk
	}
	return disks, nil
}

// SetDriverOption sets an attribute of the driver of the disks with the given devices.
func SetDriverOption(text string, devs []string, name, value string) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, e := range root.Child("devices").All("disk") {
		if e.Has("driver") && slices.Contains(devs, e.Child("target").Attr("dev")) {
			edits = append(edits, e.Child("driver").ReplaceAttrs([]string{name}, name, value))
		}
	}
	return root.Document(edits...), nil
}
