package xmlpatch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// Tie is something of its host that an edit gives a domain.
type Tie struct {
	Subject string // the target of a disk, the name of another element, or "xml_patch"
	What    string // a noun phrase, such as "the block device /dev/sdb"
	File    string // set for a disk that is a file
	// These are set for a block device, a folder, and a USB device that is given by its IDs.
	Disk, Folder, USB string
}

// devicePath matches a device of the host, and QEMU's own names for one that is passed through.
var devicePath = lazy.Regexp(`(?:^|[\s'"=>:])(/dev/[^\s'",<]+|vfio-pci|usb-host)`)

// everywhere lists the devices that are as good on one host as on another.
var everywhere = []string{"/dev/null", "/dev/zero", "/dev/random", "/dev/urandom", "/dev/hwrng", "/dev/net/tun",
	"/dev/vhost-net"}

// Ties returns what an edit of a domain takes from the host.
func (e Edit) Ties() (all []Tie) {
	search := func(subject, text string) {
		for _, match := range devicePath().FindAllStringSubmatch(text, -1) {
			if name := match[1]; !slices.Contains(everywhere, name) && !strings.HasPrefix(name, "/dev/shm/") {
				all = append(all, Tie{Subject: subject, What: "the device " + name})
			}
		}
	}
	p, err := e.parse()
	if err != nil || strings.HasPrefix(p.names(), "/domain/metadata") {
		return nil
	}
	if !strings.HasPrefix(p.names(), "/domain/os/cmdline") { // That is about the guest's devices.
		search("xml_patch", e.Value)
	}
	var args []*Element // of QEMU's command line
	for _, n := range p.elements {
		if n.Local == "commandline" {
			args = append(args, n.All("*:arg")...)
			continue
		} else if n.Local == "arg" {
			args = append(args, n)
			continue
		}
		devices := []*Element{n}
		if n.Local == "devices" {
			devices = n.Children()
		}
		for _, device := range devices {
			if tie, isTied := tieOf(device); isTied {
				all = append(all, tie)
			} else if !slices.Contains([]string{"title", "description", "metadata", "cmdline"}, device.Local) {
				search(device.Local, device.XML())
			}
		}
	}
	for _, o := range optionsOf(args) {
		if o.IsDisk() || !o.IsPortable() {
			what := "QEMU's " + strings.Join(append([]string{o.Name}, o.Paths()...), " ")
			all = append(all, Tie{Subject: "commandline", What: what})
		}
	}
	return all
}

func tieOf(device *Element) (tie Tie, isTied bool) {
	kind, source := device.Attr("type"), device.Child("source")
	tie = Tie{Subject: device.Local, What: HostResource(device)}
	switch {
	case device.Local == "filesystem":
		tie.Folder = source.Attr("dir")
	case device.Local == "hostdev" && kind == "usb" && source.Has("vendor"):
		tie.USB = strings.ToLower(digits(source.Child("vendor").Attr("id")) + ":" + digits(source.Child("product").Attr("id")))
	case device.Local == "kernel":
		tie.What = "the kernel " + device.Text()
	case device.Local == "tpm" && device.Child("backend").Attr("type") == "passthrough":
		tie.What = "the TPM"
	case device.Local != "disk", source == nil, kind == "network":
	case source.Attr("dev") != "":
		tie.Disk = source.Attr("dev")
		tie.What = "the block device " + tie.Disk
	case device.Attr("device") == "cdrom": // The guest can't write to it, and doesn't start where it is missing.
	default:
		tie.File = source.Attr("file")
		tie.What = "the disk " + cmp.Or(tie.File, source.Attr("volume"), source.Attr("dir"), source.Attr("path"), kind)
	}
	if device.Local == "disk" {
		tie.Subject = cmp.Or(device.Child("target").Attr("dev"), "disk")
	}
	return tie, tie.What != ""
}

// HostResource names the host-specific resource that a device uses, such as a PCI device or a folder, or returns "".
func HostResource(device *Element) string {
	kind, source := device.Attr("type"), device.Child("source")
	switch device.Local {
	case "hostdev":
		return describeHostDevice(kind, source)
	case "filesystem":
		return "the folder " + cmp.Or(source.Attr("dir"), source.Attr("socket"), source.Attr("file"),
			source.Attr("name"))
	case "interface":
		if slices.Contains([]string{"hostdev", "vdpa", "vhostuser"}, kind) {
			return "a network device (" + kind + ")"
		}
	case "serial", "parallel", "console", "channel":
		if kind == "dev" {
			return "the port " + source.Attr("path")
		}
	case "input":
		if kind == "evdev" || kind == "passthrough" {
			return "the input device " + cmp.Or(source.Attr("dev"), source.Attr("evdev"))
		}
	case "memory":
		if source.Has("path") {
			return "the persistent memory " + source.Child("path").Text()
		}
	case "shmem":
		return "the shared memory " + device.Attr("name")
	}
	return ""
}

func describeHostDevice(kind string, source *Element) string {
	at := source.Child("address")
	switch {
	case kind == "pci":
		return fmt.Sprintf("the PCI device %s:%s.%s", digits(at.Attr("bus")), digits(at.Attr("slot")),
			digits(at.Attr("function")))
	case kind == "usb" && source.Has("vendor"):
		return fmt.Sprintf("the USB device %s:%s", digits(source.Child("vendor").Attr("id")),
			digits(source.Child("product").Attr("id")))
	}
	return "a device (" + cmp.Or(kind, "hostdev") + ")"
}

// digits drops the prefix of a hexadecimal number, as lspci and lsusb do.
func digits(hex string) string { return hex[min(2, len(hex)):] }
