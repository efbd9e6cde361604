// Package storagexml writes and reads libvirt's XML for pools, volumes and disk copies, and chooses the permissions of
// new volumes. It also words the one request to QEMU that a copy needs. It does no I/O.
//
// Start with [EncodeVolume], and with [SquashedPermissions] for NFS.
package storagexml

import (
	"encoding/xml"
	"fmt"

	"github.com/google/uuid"
)

// Pool is the part of a pool's XML that the driver uses.
type Pool struct {
	XMLName xml.Name `xml:"pool"`
	Type    string   `xml:"type,attr"`
	Name    string   `xml:"name"`
	UUID    string   `xml:"uuid"`
	Path    string   `xml:"target>path"`
	// Folder holds the permissions that an active pool's directory had at the last scan.
	Folder *Permissions `xml:"target>permissions"`
	Source *PoolSource  `xml:"source"`
}

// PoolSource is the export that a pool of type netfs mounts.
type PoolSource struct {
	Host struct {
		Name string `xml:"name,attr"`
	} `xml:"host"`
	Dir struct {
		Path string `xml:"path,attr"`
	} `xml:"dir"`
}

// EncodePool returns the XML of a pool that is a plain directory.
func EncodePool(name string, id uuid.UUID, dir string) string {
	return encode(Pool{Type: "dir", Name: name, UUID: id.String(), Path: dir})
}

// DecodePool parses a pool's XML.
func DecodePool(text string) (Pool, error) {
	var pool Pool
	if err := xml.Unmarshal([]byte(text), &pool); err != nil {
		return pool, fmt.Errorf("pool XML: %w", err)
	}
	return pool, nil
}

func encode(doc any) string {
	text, _ := xml.Marshal(doc) // This package's types always encode.
	return string(text)
}
