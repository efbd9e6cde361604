package capsxml

import (
	"encoding/xml"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
)

// Domain holds a host's domain capabilities for one virtualisation type. A nil list means that the host doesn't say.
type Domain struct {
	Text                    string // the whole document
	VirtType, Arch, Machine string

	CPUModes  []string   // the supported ones
	CPUModels []string   // known to both libvirt and QEMU, whether or not the processor can run them
	HostModel cpuxml.CPU // without a Model if the mode host-model is not supported

	Firmware     []string // the kinds that libvirt can select: bios, efi
	Loaders      []string // the paths of UEFI firmwares, in libvirt's order of preference
	SecureLoader []string // has "yes" if a firmware protects its variables, as Secure Boot on x86 requires

	Graphics, Video, DiskBuses, HyperV []string

	TPMModels, TPMBackends, TPMVersions []string
}

// enums are the lists of allowed values in one element.
type enums []struct {
	Name   string   `xml:"name,attr"`
	Values []string `xml:"value"`
}

// values returns the named list. It is nil only if there is no such list.
func (e enums) values(name string) []string {
	for _, enum := range e {
		if enum.Name == name {
			return append([]string{}, enum.Values...)
		}
	}
	return nil
}

type domainDocument struct {
	VirtType string `xml:"domain"`
	Arch     string `xml:"arch"`
	Machine  string `xml:"machine"`
	Modes    []struct {
		Name      string           `xml:"name,attr"`
		Supported string           `xml:"supported,attr"`
		Models    []string         `xml:"model"`
		Vendor    string           `xml:"vendor"`
		Features  []cpuxml.Feature `xml:"feature"`
	} `xml:"cpu>mode"`
	OS       enums    `xml:"os>enum"`
	Loaders  []string `xml:"os>loader>value"`
	Loader   enums    `xml:"os>loader>enum"`
	Graphics enums    `xml:"devices>graphics>enum"`
	Video    enums    `xml:"devices>video>enum"`
	Disk     enums    `xml:"devices>disk>enum"`
	TPM      enums    `xml:"devices>tpm>enum"`
	HyperV   enums    `xml:"features>hyperv>enum"`
}

// ParseDomain reads a <domainCapabilities> document.
func ParseDomain(text string) (Domain, error) {
	var doc domainDocument
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return Domain{}, fmt.Errorf("domain capabilities: %w", err)
	}
	d := Domain{
		Text: text, VirtType: doc.VirtType, Arch: doc.Arch, Machine: doc.Machine,
		Firmware: doc.OS.values("firmware"), Loaders: doc.Loaders, SecureLoader: doc.Loader.values("secure"),
		Graphics: doc.Graphics.values("type"), Video: doc.Video.values("modelType"), DiskBuses: doc.Disk.values("bus"),
		HyperV: doc.HyperV.values("features"), TPMModels: doc.TPM.values("model"),
		TPMBackends: doc.TPM.values("backendModel"), TPMVersions: doc.TPM.values("backendVersion"),
	}
	for _, mode := range doc.Modes {
		if mode.Supported != "yes" {
			continue
		}
		d.CPUModes = append(d.CPUModes, mode.Name)
		switch {
		case mode.Name == "custom":
			d.CPUModels = mode.Models
		case mode.Name == "host-model" && len(mode.Models) > 0:
			d.HostModel = cpuxml.CPU{Model: mode.Models[0], Vendor: mode.Vendor, Features: mode.Features}.Migratable()
		}
	}
	return d, nil
}

// Lacks reports whether one of Domain's lists is known not to have a value.
func Lacks(list []string, value string) bool { return list != nil && !slices.Contains(list, value) }
