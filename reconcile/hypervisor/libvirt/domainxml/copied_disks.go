package domainxml

import (
	"slices"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// LiveDisk is a disk as a running QEMU has opened it.
type LiveDisk struct {
	Format string
	Node   string // QEMU's name for the format layer of the topmost file
	// StandsAlone is set if libvirt states that the disk has no backing file.
	StandsAlone bool
}

// LiveDisks returns the disks in the live XML of a domain, by device.
func LiveDisks(text string) (map[string]LiveDisk, error) {
	root, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	disks := map[string]LiveDisk{}
	for _, e := range root.Child("devices").All("disk") {
		format := e.Child("driver").Attr("type")
		disks[e.Child("target").Attr("dev")] = LiveDisk{
			Format: format, Node: "libvirt-" + e.Child("source").Attr("index") + "-format",
			StandsAlone: e.Has("backingStore") && len(e.Child("backingStore").Children()) == 0,
		}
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
