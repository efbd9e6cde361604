package storagexml

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/xml"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// EncodeLogicalPool returns the XML of a pool for a volume group. It names no devices, so libvirt can't build it and
// doesn't take it for a duplicate of another.
func EncodeLogicalPool(name, group string) string {
	return encode(struct {
		XMLName xml.Name `xml:"pool"`
		Type    string   `xml:"type,attr"`
		Name    string   `xml:"name"`
		Group   string   `xml:"source>name"`
	}{Type: "logical", Name: name, Group: group})
}

// EncodeLogicalVolume returns the XML of a new logical volume. With a smaller allocation, libvirt would make a snapshot
// that breaks when it is full.
func EncodeLogicalVolume(name string, bytes int64) string {
	size := volumeSize{"bytes", max(bytes, 1)}
	return encode(struct {
		XMLName    xml.Name   `xml:"volume"`
		Name       string     `xml:"name"`
		Capacity   volumeSize `xml:"capacity"`
		Allocation volumeSize `xml:"allocation"`
	}{Name: name, Capacity: size, Allocation: size})
}

// LogicalVolume is the part of a logical volume's XML that its content has no influence on.
type LogicalVolume struct {
	Name   string `xml:"name"`
	UUID   string `xml:"key"`
	Path   string `xml:"target>path"`
	Mapped int64  `xml:"capacity"`          // the bytes of this host's device
	Bytes  int64  `xml:"allocation"`        // according to the group's metadata
	Origin string `xml:"backingStore>path"` // of an LVM snapshot
}

// DecodeLogicalVolume parses a logical volume's XML.
func DecodeLogicalVolume(text string) (v LogicalVolume, err error) {
	if err := xml.Unmarshal([]byte(text), &v); err != nil {
		return v, fmt.Errorf("volume XML: %w", err)
	}
	return v, nil
}

// IsStale reports whether the volume was resized through another host since this one activated it.
func (v LogicalVolume) IsStale() bool { return v.Origin == "" && v.Mapped != v.Bytes }

// Volume describes the volume as the group's metadata has it.
func (v LogicalVolume) Volume() hypervisor.Volume {
	size := v.Bytes
	if v.Origin != "" {
		size = v.Mapped
	}
	return hypervisor.Volume{Name: v.Name, Path: v.Path, Format: "raw", Bytes: size, Allocated: v.Bytes, FileBytes: size}
}

// FileInfo identifies the volume on every host.
func (v LogicalVolume) FileInfo() hypervisor.FileInfo {
	digest := sha256.Sum256([]byte(v.UUID))
	return hypervisor.FileInfo{Bytes: v.Volume().Bytes, Changed: int64(binary.BigEndian.Uint64(digest[:]) >> 1)}
}

// DecodeGroupDevices returns the paths of a group's physical volumes from libvirt's list of pool sources.
func DecodeGroupDevices(text, group string) (paths []string, err error) {
	var doc struct {
		Sources []struct {
			Name    string `xml:"name"`
			Devices []struct {
				Path string `xml:"path,attr"`
			} `xml:"device"`
		} `xml:"source"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return nil, fmt.Errorf("XML of pool sources: %w", err)
	}
	for _, source := range doc.Sources {
		for _, device := range source.Devices {
			if source.Name == group {
				paths = append(paths, device.Path)
			}
		}
	}
	return paths, nil
}

// DecodeLVMLabel returns the UUID of the physical volume that begins with head, or "".
func DecodeLVMLabel(head []byte) string {
	for head = head[:min(len(head), 4*512)]; len(head) >= 512; head = head[512:] { // It is in one of four sectors.
		if at := binary.LittleEndian.Uint32(head[20:]); string(head[:8]) == "LABELONE" && at <= 512-32 {
			return string(head[at : at+32])
		}
	}
	return ""
}
