package domainxml

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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
func withDevices(text string, devices []spec.Device, fit hypervisor.DeviceFit) (string, error) {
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
		added.WriteString(deviceXML(d, i, fit))
		hasFolder = hasFolder || d.Folder != ""
	}
	edits := []xmlpatch.Splice{root.Child("devices").Append(added.String())}
	if hasFolder {
		edits = append(edits, shareMemory(root))
	}
	return root.Document(edits...), nil
}

// deviceXML returns the element of the nth device. A disk's name lies beyond those of any volume.
func deviceXML(d spec.Device, n int, fit hypervisor.DeviceFit) string {
	alias, name, more := `<alias name="`+aliasOfDevice(d)+`"/>`, xmlpatch.Escape(d.Name), ""
	switch {
	case d.USB != "":
		if d.Port != "" {
			const noNumber = 128 // USB has seven bits for it. An empty port must not stand for any device with the IDs.
			at := append(fit.USB.Matching(d), hypervisor.USBDevice{Bus: 1, Number: noNumber})[0]
			more = fmt.Sprintf(`<address bus="%d" device="%d"/>`, at.Bus, at.Number)
		}
		vendor, product, _ := strings.Cut(xmlpatch.Escape(d.USB), ":")
		return `<hostdev mode="subsystem" type="usb"><source><vendor id="0x` + vendor + `"/><product id="0x` + product +
			`"/>` + more + `</source>` + alias + `</hostdev>`
	case d.Disk != "":
		if d.SectorSize > spec.SmallSectors {
			more = fmt.Sprintf(`<blockio logical_block_size="%d" physical_block_size="%[1]d"/>`, d.SectorSize)
		}
		return `<disk type="block" device="disk"><driver name="qemu" type="raw" cache="none" discard="unmap"/>` +
			`<source dev="` + xmlpatch.Escape(d.Disk) + `"/>` + more + `<target dev="vdz` + spec.DiskLetters(n) +
			`" bus="virtio"/><serial>` + name + `</serial>` + alias + `</disk>`
	case d.ReadOnly && !fit.ByMounts:
		more = `<readonly/>`
	}
	return `<filesystem type="mount" accessmode="passthrough"><driver type="virtiofs"/><source dir="` +
		xmlpatch.Escape(d.Folder) + `"/><target dir="` + name + `"/>` + more + alias + `</filesystem>`
}

// aliasOfDevice returns the alias of a device. It ends with the option of its kind, which the element may not show.
func aliasOfDevice(d spec.Device) string {
	sum := sha256.Sum256([]byte(d.Source()))
	alias := fmt.Sprintf("%s%x", deviceAlias, sum[:6])
	switch {
	case d.Port != "":
		return alias + "-" + strings.ReplaceAll(d.Port, ".", "_") // Older libvirt drops an alias with a dot.
	case d.SectorSize > spec.SmallSectors:
		return fmt.Sprint(alias, "-", d.SectorSize)
	case d.ReadOnly:
		return alias + "-ro"
	}
	return alias
}

// withOption returns a device with the option that its alias ends with.
func withOption(d spec.Device, alias string) spec.Device {
	switch _, option, _ := strings.Cut(strings.TrimPrefix(alias, deviceAlias), "-"); {
	case d.USB != "":
		d.Port = strings.ReplaceAll(option, "_", ".")
	case d.Disk != "":
		d.SectorSize, _ = strconv.Atoi(option)
	default:
		d.ReadOnly = option != ""
	}
	return d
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
			d.Devices = append(d.Devices, withOption(device, e.Alias.Name))
		} else if device.Source() != "" {
			d.OtherDevices = append(d.OtherDevices, device)
		}
	}
}
