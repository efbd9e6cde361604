package domainxml

import (
	"cmp"
	"encoding/xml"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The values of a disk's type attribute.
const (
	fileDisk    = "file"
	blockDisk   = "block"
	networkDisk = "network"
)

// Source is the <source> of a disk. It is empty in an empty drive.
type Source struct {
	XMLName  xml.Name  `xml:"source"`
	File     string    `xml:"file,attr,omitempty"`
	Dev      string    `xml:"dev,attr,omitempty"`
	Pool     string    `xml:"pool,attr,omitempty"`
	Volume   string    `xml:"volume,attr,omitempty"`
	Protocol string    `xml:"protocol,attr,omitempty"`
	Name     string    `xml:"name,attr,omitempty"`
	Snapshot *alias    `xml:"snapshot"`
	Auth     *CephAuth `xml:"auth"`
	Slice    *slice    `xml:"slices>slice"`
}

type slice struct {
	Type   string `xml:"type,attr"`
	Offset int64  `xml:"offset,attr"`
	Size   int64  `xml:"size,attr"`
}

// IsDevice reports whether a path is that of a block device.
func IsDevice(file string) bool {
	return strings.HasPrefix(file, "/dev/") && !strings.HasPrefix(file, "/dev/shm/")
}

// sourceOf returns the type of the disk with a path, and its source. One in Ceph is incomplete until WithLogins.
func sourceOf(file string) (kind string, source Source) {
	switch image, inCeph := strings.CutPrefix(file, spec.RBDPrefix); {
	case inCeph:
		name, snapshot, _ := strings.Cut(image, "@")
		source = Source{Protocol: "rbd", Name: name, Auth: OwnCephAuth(path.Dir(file), "")}
		if snapshot != "" {
			source.Snapshot = &alias{snapshot}
		}
		return networkDisk, source
	case IsDevice(file):
		return blockDisk, Source{Dev: file}
	}
	return fileDisk, Source{File: file}
}

// Path is the inverse of SourceXML. It is "" for other protocols, and for a disk that is named by pool and volume.
func (s Source) Path() string {
	switch {
	case s.Protocol != "rbd":
		return cmp.Or(s.File, s.Dev)
	case s.Snapshot != nil && s.Snapshot.Name != "":
		return spec.RBDPrefix + s.Name + "@" + s.Snapshot.Name
	}
	return spec.RBDPrefix + s.Name
}

// SourcePath is Source.Path for an element, which may be nil.
func SourcePath(e *xmlpatch.Element) string {
	return Source{
		File: e.Attr("file"), Dev: e.Attr("dev"), Protocol: e.Attr("protocol"), Name: e.Attr("name"),
		Snapshot: &alias{e.Child("snapshot").Attr("name")},
	}.Path()
}

// SourceXML returns the type of the disk with a path, and its <source>, which is incomplete until WithLogins.
func SourceXML(file string) (kind, text string) {
	kind, source := sourceOf(file)
	return kind, encodeElement(source)
}

func encodeElement(element any) string {
	text, _ := xml.Marshal(element) // This package's types always encode.
	return strings.Replace(string(text), `"></source>`, `"/>`, 1)
}

// pointAt returns the edits that give a disk another path. It loses its <backingStore>, so that libvirt reads the chain
// from the file.
func pointAt(disk *xmlpatch.Element, file string) []xmlpatch.Splice {
	kind, text := SourceXML(file)
	source, edits := disk.Child("source"), []xmlpatch.Splice{disk.Put("backingStore", "")}
	if disk.Attr("type") != kind {
		edits = append(edits, disk.UpdateAttr("type", kind))
	}
	naming := []string{"file", "dev", "pool", "volume", "mode"}
	switch {
	case kind == networkDisk && SourcePath(source) == file: // It may have a login of its own.
		return edits
	case kind == networkDisk, disk.Attr("type") == networkDisk:
		return append(edits, source.Replace(text), disk.Put("auth", ""))
	case kind == blockDisk:
		return append(edits, source.ReplaceAttrs(naming, "dev", file))
	}
	return append(edits, source.ReplaceAttrs(naming, "file", file))
}

// Unslice returns a domain's XML in which the disks that have been renamed fill their volumes. A pivot into a larger
// volume leaves a slice, which would hide its growth, and cut off any file that the disk is moved to later.
func Unslice(text string, renames []hypervisor.DiskRename) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, disk := range root.Child("devices").All("disk") {
		source := disk.Child("source")
		isTarget := func(r hypervisor.DiskRename) bool { return r.To == SourcePath(source) }
		if source.Child("slices").Child("slice").Attr("offset") == "0" && slices.ContainsFunc(renames, isTarget) {
			edits = append(edits, source.Put("slices", ""))
		}
	}
	return root.Document(edits...), nil
}

// forStorage returns the driver of a writable disk of a type. Other hosts may write to a block device or to Ceph, so
// nothing is cached. A guest that Ceph has shut out is paused, instead of running on with a broken file system.
// A mirror inherits detect_zeroes, without which the copy of a clone would have no holes.
func (d diskDriver) forStorage(kind string) diskDriver {
	if kind != fileDisk {
		d.Cache = "none"
	}
	if kind == networkDisk {
		d.ErrorPolicy, d.DetectZeroes = "stop", "unmap"
	}
	return d
}

// FitDrivers returns a domain's XML in which the disks that have been renamed have the format of their new volumes, and
// the settings of their new storage.
func FitDrivers(text string, renames []hypervisor.DiskRename) (string, error) {
	for _, r := range renames {
		want := diskDriver{Type: r.Format}
		if to := hypervisor.TypeOf(r.To); to != hypervisor.TypeOf(r.From) && !to.Traits().Files {
			kind, _ := sourceOf(r.To)
			want = diskDriver{Type: to.Traits().Format}.forStorage(kind)
		}
		attrs := [][2]string{{"type", want.Type}, {"cache", want.Cache}, {"error_policy", want.ErrorPolicy}}
		for _, attr := range slices.DeleteFunc(attrs, func(a [2]string) bool { return a[1] == "" }) {
			root, err := parseDomain(text)
			if err != nil {
				return "", err
			}
			var edits []xmlpatch.Splice
			for _, disk := range disksByFile(root)[r.To] {
				if driver := disk.Child("driver"); driver != nil && driver.Attr(attr[0]) != attr[1] {
					edits = append(edits, driver.ReplaceAttrs(attr[:1], attr[0], attr[1]))
				}
			}
			text = root.Document(edits...)
		}
	}
	return text, nil
}
