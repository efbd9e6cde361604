package libvirt

import (
	"encoding/xml"
	"fmt"
	"html"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// openDisk is a disk of a domain.
type openDisk struct {
	dev string
	domainxml.CopierSource
	bypassed bool // writes may go past QEMU's block layer: those of other guests, or SCSI commands
}

// isMarkable reports whether the disk may be able to hold a bitmap.
func (d openDisk) isMarkable() bool { return d.Format == "qcow2" && !d.ReadOnly }

// isMarkableInMemory reports whether the disk is raw, and a bitmap in its QEMU would see all that is written to it.
func (d openDisk) isMarkableInMemory() bool { return d.Format == "raw" && !d.ReadOnly && !d.bypassed }

// parseOpenDisks returns the disks in a domain's XML that are files or block devices, without CD-ROMs. decoded, which
// is of the same text, has their paths.
func parseOpenDisks(text string, decoded domainxml.Decoded) ([]openDisk, error) {
	var doc struct {
		Disks []struct {
			Device   string    `xml:"device,attr"`
			Driver   driverXML `xml:"driver"`
			ReadOnly *struct{} `xml:"readonly"`
			Shared   *struct{} `xml:"shareable"`
			Target   struct {
				Dev string `xml:"dev,attr"`
			} `xml:"target"`
		} `xml:"devices>disk"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	var all []openDisk
	for _, d := range doc.Disks {
		for _, known := range decoded.Disks {
			if known.Dev == d.Target.Dev && known.Path != "" && d.Device != "cdrom" && d.Device != "floppy" {
				all = append(all, openDisk{known.Dev, domainxml.CopierSource{
					Path: known.Path, Format: d.Driver.Type, ReadOnly: d.ReadOnly != nil,
				}, d.Shared != nil || d.Device == "lun"})
			}
		}
	}
	return all, nil
}

type driverXML struct {
	Type string `xml:"type,attr"`
}

type backupXML struct {
	XMLName xml.Name        `xml:"domainbackup"`
	Mode    string          `xml:"mode,attr"`
	Server  string          `xml:",innerxml"`
	Disks   []backupDiskXML `xml:"disks>disk"`
}

type backupDiskXML struct {
	Name    string         `xml:"name,attr"`
	Backup  string         `xml:"backup,attr"`
	Type    string         `xml:"type,attr"`
	Mode    string         `xml:"backupmode,attr"`
	Since   string         `xml:"incremental,attr,omitempty"`
	Export  string         `xml:"exportname,attr,omitempty"`
	Index   string         `xml:"index,attr,omitempty"` // of a running job
	Driver  driverXML      `xml:"driver"`
	Target  *backupFileXML `xml:"target"`
	Scratch *backupFileXML `xml:"scratch"`
}

type backupFileXML struct {
	File string `xml:"file,attr"`
}

func encodeBackup(copies []backupCopy) string { return backupXML{Mode: "push"}.encode(copies) }

// serverXML returns the element for the NBD server of a job in pull mode.
func serverXML(socket string) string {
	return `<server transport="unix" socket="` + html.EscapeString(socket) + `"/>`
}

func encodePull(copies []backupCopy, server string) string {
	return backupXML{Mode: "pull", Server: server}.encode(copies)
}

func (doc backupXML) encode(copies []backupCopy) string {
	for _, c := range copies {
		d := backupDiskXML{Name: c.dev, Backup: "yes", Type: "file", Mode: "full", Driver: driverXML{"qcow2"}}
		d.Target = (&backupFileXML{c.to})
		if doc.Mode == "pull" {
			d.Target, d.Scratch = nil, d.Target
		}
		if c.usesMemory() {
			d.Export = "whole-" + c.dev // The device's name is left to exportChanges.
		} else if c.since != "" {
			d.Mode, d.Since = "incremental", c.since
		}
		doc.Disks = append(doc.Disks, d)
	}
	text, _ := xml.Marshal(doc) // The type is fixed, and always encodes.
	return string(text)
}

// encodeCheckpoint describes a new checkpoint, or one whose bitmaps exist.
func encodeCheckpoint(name string, exists bool, devs []string) string {
	type diskXML struct {
		Name       string `xml:"name,attr"`
		Checkpoint string `xml:"checkpoint,attr"`
		Bitmap     string `xml:"bitmap,attr"`
	}
	doc := struct {
		XMLName xml.Name  `xml:"domaincheckpoint"`
		Name    string    `xml:"name"`
		Created int       `xml:"creationTime,omitempty"`
		Disks   []diskXML `xml:"disks>disk"`
	}{Name: name}
	if exists {
		doc.Created = 1 // libvirt wants a time, and makes no use of it.
	}
	for _, dev := range devs {
		doc.Disks = append(doc.Disks, diskXML{dev, "bitmap", name})
	}
	text, _ := xml.Marshal(doc) // as above
	return string(text)
}
