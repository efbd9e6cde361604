package hypervisor

// Drive is a CD-ROM drive whose medium can be changed while the guest runs. Media are raw, read-only and shared between
// guests, so they are not among a domain's disks.
type Drive struct {
	Slot int    `json:"slot"`           // from 0; identifies the drive in its domain
	Path string `json:"path,omitempty"` // of the medium; "" if the drive is empty
}

// BootDevice is a kind of device that a guest's firmware boots from.
type BootDevice string

// BootDisk is the root disk. BootCDROM and BootNetwork are all drives and all NICs, in their order.
const (
	BootDisk    BootDevice = "disk"
	BootCDROM   BootDevice = "cdrom"
	BootNetwork BootDevice = "network"
)

// XMLEdit is one edit of a domain's XML, as package internal/xmlpatch defines it.
type XMLEdit struct {
	Add, Replace, Remove, Set string `json:",omitempty"`
	XML, Value                string `json:",omitempty"`
}

// Files returns every file that the domain has open when it runs, apart from backing files and firmware variables.
func (d *Domain) Files() []string {
	files := append(d.Disks[:len(d.Disks):len(d.Disks)], d.PatchedDisks...)
	for _, drive := range d.Drives {
		if drive.Path != "" {
			files = append(files, drive.Path)
		}
	}
	return files
}
