package storagexml

import (
	"encoding/xml"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

type volumeXML struct {
	XMLName    xml.Name       `xml:"volume"`
	Type       string         `xml:"type,attr,omitempty"`
	Name       string         `xml:"name"`
	Capacity   volumeSize     `xml:"capacity"`
	Allocation volumeSize     `xml:"allocation"`
	Physical   *volumeSize    `xml:"physical"` // the length of the file
	Target     volumeTarget   `xml:"target"`
	Backing    *volumeBacking `xml:"backingStore"`
}

type volumeSize struct {
	Unit  string `xml:"unit,attr"`
	Bytes int64  `xml:",chardata"`
}

type volumeTarget struct {
	Path        string       `xml:"path,omitempty"`
	Format      volumeFormat `xml:"format"`
	Permissions *Permissions `xml:"permissions"`
	Compat      string       `xml:"compat,omitempty"`
}

// diskFormat returns the format as domain XML names it. libvirt probes the content of volumes, and reports a raw file
// with a CD-ROM file system as "iso".
func (f volumeFormat) diskFormat() string {
	if f.Type == "iso" {
		return "raw"
	}
	return f.Type
}

type volumeFormat struct {
	Type string `xml:"type,attr"`
}

type volumeBacking struct {
	Path   string       `xml:"path"`
	Format volumeFormat `xml:"format"`
}

// CheckVolume refuses a volume that EncodeVolume can't express safely.
func CheckVolume(spec hypervisor.VolumeSpec) error {
	switch {
	case spec.Format != "qcow2" && spec.Format != "raw":
		return fmt.Errorf("format %q: want qcow2 or raw", spec.Format)
	case spec.Bytes < 0:
		return fmt.Errorf("%d bytes", spec.Bytes)
	case spec.BackingPath != "" && spec.Format != "qcow2":
		return errors.New("only a qcow2 volume can have a backing file")
	case spec.BackingPath != "" && spec.BackingFormat == "":
		return errors.New("the backing file's format is not given; guessing it would let a guest choose it")
	}
	return nil
}

// EncodeVolume returns the XML of a new volume, which is sparse in either format. Without permissions it belongs to
// root alone, and libvirt hands it over to QEMU when a guest starts.
func EncodeVolume(spec hypervisor.VolumeSpec, permissions *Permissions) string {
	doc := volumeXML{
		Type:       "file",
		Name:       spec.Name,
		Capacity:   volumeSize{"bytes", spec.Bytes},
		Allocation: volumeSize{"bytes", 0},
		Target:     volumeTarget{Format: volumeFormat{spec.Format}, Permissions: permissions},
	}
	if spec.Format == "qcow2" {
		// Older libvirt defaults to version 2. That holds no bitmaps, and can't tell zeroed blocks from unchanged ones
		// in an incremental backup.
		doc.Target.Compat = "1.1"
	}
	if spec.BackingPath != "" {
		doc.Backing = &volumeBacking{Path: spec.BackingPath, Format: volumeFormat{spec.BackingFormat}}
	}
	return encode(doc)
}

// DecodeVolumePermissions returns the permissions in a volume's XML, or nil if it shows none.
func DecodeVolumePermissions(text string) *Permissions {
	var doc volumeXML
	if xml.Unmarshal([]byte(text), &doc) != nil {
		return nil
	}
	return doc.Target.Permissions
}

// DecodeVolume parses a volume's XML.
func DecodeVolume(text string) (hypervisor.Volume, error) {
	var doc volumeXML
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return hypervisor.Volume{}, fmt.Errorf("volume XML: %w", err)
	}
	volume := hypervisor.Volume{
		Name: doc.Name, Path: doc.Target.Path, Format: doc.Target.Format.diskFormat(),
		Bytes: doc.Capacity.Bytes, Allocated: doc.Allocation.Bytes,
	}
	if doc.Physical != nil {
		volume.FileBytes = doc.Physical.Bytes
	}
	if doc.Backing != nil {
		volume.BackingPath = doc.Backing.Path
	}
	return volume, nil
}
