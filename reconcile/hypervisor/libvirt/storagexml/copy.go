package storagexml

import (
	"encoding/xml"
	"fmt"
	"path"
	"strings"
)

type backupXML struct {
	XMLName xml.Name `xml:"domainbackup"`
	Mode    string   `xml:"mode,attr"`
	Disk    diskXML  `xml:"disks>disk"`
}

type diskXML struct {
	XMLName xml.Name     `xml:"disk"`
	Name    string       `xml:"name,attr,omitempty"`
	Backup  string       `xml:"backup,attr,omitempty"`
	Type    string       `xml:"type,attr"`
	Driver  volumeFormat `xml:"driver"`
	Source  *fileXML     `xml:"source"`
	Target  *fileXML     `xml:"target"`
	Mirror  *fileXML     `xml:"mirror"`
}

type fileXML struct {
	File string `xml:"file,attr"`
	Dev  string `xml:"dev,attr,omitempty"`
}

// EncodeBackup returns the XML of a backup of the disk dev into the qcow2 file to.
func EncodeBackup(dev, to string) string {
	return encode(backupXML{Mode: "push", Disk: diskXML{
		Name: dev, Backup: "yes", Type: "file", Driver: volumeFormat{"qcow2"}, Target: &fileXML{File: to},
	}})
}

// EncodeMirror returns the XML of a file as the destination of a block copy.
func EncodeMirror(to, format string) string {
	return encode(diskXML{Type: "file", Driver: volumeFormat{format}, Source: &fileXML{File: to}})
}

// MirroredDisks returns the device names of the disks that a domain is copying into files of novaplan.
func MirroredDisks(domainXML string) ([]string, error) {
	var doc struct {
		Disks []diskXML `xml:"devices>disk"`
	}
	if err := xml.Unmarshal([]byte(domainXML), &doc); err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	var devs []string
	for _, d := range doc.Disks {
		if d.Mirror != nil && d.Target != nil && strings.HasPrefix(path.Base(d.Mirror.File), "np-") {
			devs = append(devs, d.Target.Dev)
		}
	}
	return devs, nil
}
