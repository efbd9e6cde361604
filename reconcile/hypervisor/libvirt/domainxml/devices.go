package domainxml

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/spec"
)

// deviceAlias begins the alias of a device of the host. Like one that a patch adds, it is no disk of the guest's own.
const deviceAlias = patchAlias + "device-"

// withoutDevices returns an adopted guest's XML without the devices that withDevices has added.
func withoutDevices(text string) (string, error) {
	if !strings.Contains(text, deviceAlias) {
		return text, nil
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for _, e := range root.Child("devices").Children() {
		if strings.HasPrefix(e.Child("alias").Attr("name"), deviceAlias) {
			edits = append(edits, e.Replace(""))
		}
	}
	return root.Document(edits...), nil
}

// withDevices returns a domain's XML with devices of its host.
func withDevices(text string, devices []spec.Device) (string, error) {
	if len(devices) == 0 {
		return text, nil
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var added strings.Builder
	hasFolder := false
	for i, d := range devices {
		added.WriteString(deviceXML(d, i))
		hasFolder = hasFolder || d.Folder != ""
	}
	edits := []xmlpatch.Splice{root.Child("devices").Append(added.String())}
	if hasFolder {
		edits = append(edits, shareMemory(root))
	}
	return root.Document(edits...), nil
}

// deviceXML returns the element of the nth device. A disk's name lies beyond those of any volume.
func deviceXML(d spec.Device, n int) string {
	sum := sha256.Sum256([]byte(d.Source()))
	alias := fmt.Sprintf(`<alias name="%s%x"/>`, deviceAlias, sum[:6])
	name, source := xmlpatch.Escape(d.Name), xmlpatch.Escape(d.Source())
	switch {
	case d.USB != "":
		vendor, product, _ := strings.Cut(source, ":")
		return `<hostdev mode="subsystem" type="usb"><source><vendor id="0x` + vendor + `"/><product id="0x` + product +
			`"/></source>` + alias + `</hostdev>`
	case d.Disk != "":
		return `<disk type="block" device="disk"><driver name="qemu" type="raw" cache="none" discard="unmap"/>` +
			`<source dev="` + source + `"/><target dev="vdz` + spec.DiskLetters(n) + `" bus="virtio"/><serial>` + name +
			`</serial>` + alias + `</disk>`
	}
	return `<filesystem type="mount" accessmode="passthrough"><driver type="virtiofs"/><source dir="` + source +
		`"/><target dir="` + name + `"/>` + alias + `</filesystem>`
}

// shareMemory returns the edit that lets virtiofsd, which is a process of its own, reach the guest's memory.
func shareMemory(root *xmlpatch.Element) xmlpatch.Splice {
	const source, access = `<source type="memfd"/>`, `<access mode="shared"/>`
	backing, inner := root.Child("memoryBacking"), ""
	for _, e := range backing.Children() {
		if !e.Is("access") {
			inner += e.XML()
		}
	}
	if !backing.Has("source") && !backing.Has("hugepages") {
		inner += source
	}
	return root.Put("memoryBacking", "<memoryBacking>"+inner+access+"</memoryBacking>")
}

// decodedHostDevice is a hostdev or a filesystem.
type decodedHostDevice struct {
	Alias  alias `xml:"alias"`
	Source struct {
		Dir     string        `xml:"dir,attr"`
		Vendor  decodedID     `xml:"vendor"`
		Product decodedID     `xml:"product"`
		Address sourceAddress `xml:"address"`
	} `xml:"source"`
}

type decodedID struct {
	ID string `xml:"id,attr"`
}

// addDevices sorts the domain's USB devices and folders by whether withDevices has given them.
func (d *Decoded) addDevices(all []decodedHostDevice) {
	for _, e := range all {
		device := spec.Device{Folder: e.Source.Dir}
		if s := e.Source; s.Vendor.ID != "" {
			device.USB = strings.TrimPrefix(s.Vendor.ID, "0x") + ":" + strings.TrimPrefix(s.Product.ID, "0x")
		}
		if strings.HasPrefix(e.Alias.Name, deviceAlias) {
			d.Devices = append(d.Devices, device)
		} else if device.Source() != "" {
			d.OtherDevices = append(d.OtherDevices, device)
		}
	}
}
