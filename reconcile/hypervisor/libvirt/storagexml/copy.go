package storagexml

import (
	"encoding/xml"
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

type diskXML struct {
	Source *fileXML `xml:"source"`
	Target *fileXML `xml:"target"`
	Mirror *fileXML `xml:"mirror"`
}

type fileXML struct {
	Source *domainxml.Source `xml:"source"` // only in a mirror
	Job    string            `xml:"job,attr,omitempty"`
	File   string            `xml:"file,attr"`
	Dev    string            `xml:"dev,attr,omitempty"`
}

func (f fileXML) path() string {
	if f.Source != nil {
		return f.Source.Path()
	}
	return f.File
}

func (f *fileXML) isOurs() bool { return f != nil && strings.HasPrefix(path.Base(f.path()), "np-") }

// EncodeLayers returns the XML of an external snapshot that gives disks the qcow2 files in tops, by device. It names
// all of devs, because libvirt would give the others files of its own.
func EncodeLayers(devs []string, tops map[string]string) string {
	type layerXML struct {
		Name     string        `xml:"name,attr"`
		Snapshot string        `xml:"snapshot,attr"`
		Driver   *volumeFormat `xml:"driver"`
		Source   *fileXML      `xml:"source"`
	}
	var doc struct {
		XMLName xml.Name   `xml:"domainsnapshot"`
		Disks   []layerXML `xml:"disks>disk"`
	}
	for _, dev := range devs {
		disk := layerXML{Name: dev, Snapshot: "no"}
		if top := tops[dev]; top != "" {
			disk = layerXML{dev, "external", &volumeFormat{"qcow2"}, &fileXML{File: top}}
		}
		doc.Disks = append(doc.Disks, disk)
	}
	return encode(doc)
}

// MirroredDisks returns the device names of the disks that a domain is copying into files of novaplan, or
// committing from them.
func MirroredDisks(domainXML string) ([]string, error) {
	var doc struct {
		Disks []diskXML `xml:"devices>disk"`
	}
	if err := xml.Unmarshal([]byte(domainXML), &doc); err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	var devs []string
	for _, d := range doc.Disks {
		if d.Mirror == nil || d.Target == nil {
			continue
		}
		if d.Mirror.isOurs() || d.Mirror.Job == "active-commit" && d.Source.isOurs() {
			devs = append(devs, d.Target.Dev)
		}
	}
	return devs, nil
}
