package lang

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// maxDeviceName is the length of a virtio disk's serial number.
const maxDeviceName = 20

var deviceTable = newBodyTable("device block",
	textField("usb", func(d *spec.Device) *string { return &d.USB }).
		withDoc("the vendor and product ID of a USB device, as `lsusb` shows them: `\"046d:c52b\"`").withCheck(checkUSB),
	textField("port", func(d *spec.Device) *string { return &d.Port }).withDefaultDoc("any").
		withDoc("which of several equal USB devices, by its name in `/sys/bus/usb/devices`: `\"1-2.3\"`").
		withCheck(func(a *arg, d *spec.Device) {
			if !usbPort().MatchString(d.Port) {
				a.invalid(`%q isn't a bus and port such as "1-2" or "1-2.3". The host lists them in /sys/bus/usb/devices.`,
					d.Port)
			}
		}),
	textField("disk", func(d *spec.Device) *string { return &d.Disk }).
		withDoc("a lasting name of a block device, such as one in `/dev/disk/by-id`").withCheck(checkHostDisk),
	intField("sector_size", spec.SmallSectors, spec.LargeSectors, func(d *spec.Device) *int { return &d.SectorSize }).
		withDefaultDoc("what the guest has had, else that of the partition table, else the disk's own").
		withDoc("the bytes of a sector that the guest is told: 512 or 4096").
		withCheck(func(a *arg, d *spec.Device) {
			if d.SectorSize != spec.SmallSectors && d.SectorSize != spec.LargeSectors {
				a.invalid("A sector has 512 or 4096 bytes, not %d.", d.SectorSize)
			}
		}),
	textField("folder", func(d *spec.Device) *string { return &d.Folder }).
		withDoc("a folder, which the guest mounts by virtiofs").
		withCheck(func(a *arg, d *spec.Device) { d.Folder, _ = a.hostPath(d.Folder) }),
	boolField("read_only", func(d *spec.Device) *bool { return &d.ReadOnly }).withDefaultDoc("false").
		withDoc("the guest can't write to the folder"),
	boolField("allow_setuid", func(d *spec.Device) *bool { return &d.AllowSetuid }).withDefaultDoc("false").
		withDoc("accepts a folder that isn't mounted `nosuid`, through which the guest's root can take over the host"),
)

var deviceBlock = nestBlock(blockInfo{name: "device", labelled: true,
	doc: "gives the guest a USB device, a disk or a folder of its host, from its next start; named by its label or " +
		"else device0, device1 and so on"},
	deviceTable, nil, func(i *spec.Instance) { i.Devices = nil }, addDevice)

var usbID = lazy.Regexp(`^(?:0x)?([0-9a-f]{4}):(?:0x)?([0-9a-f]{4})$`)

var usbPort = lazy.Regexp(`^[1-9]\d{0,2}-[1-9]\d{0,2}(\.[1-9]\d{0,2}){0,6}$`)

func checkUSB(a *arg, d *spec.Device) {
	id := usbID().FindStringSubmatch(strings.ToLower(strings.TrimSpace(d.USB)))
	if id == nil {
		a.invalid(`%q isn't a vendor and product ID such as "046d:c52b". lsusb on the host shows them after "ID".`, d.USB)
		return
	}
	d.USB = id[1] + ":" + id[2]
}

// hostPath returns the clean form of an absolute path on a host.
func (a *arg) hostPath(text string) (_ string, ok bool) {
	if !path.IsAbs(text) || strings.ContainsFunc(text, unicode.IsControl) {
		a.invalid("%q isn't an absolute path on the host.", text)
		return text, false
	}
	return path.Clean(text), true
}

func checkHostDisk(a *arg, d *spec.Device) {
	name, ok := a.hostPath(d.Disk)
	d.Disk = name
	switch dir := path.Dir(name); {
	case !ok:
	case !strings.HasPrefix(name, "/dev/"):
		a.invalid("%s isn't a block device in /dev. For a file, declare a volume with that source.", name)
	case dir == "/dev", dir == "/dev/block", dir == "/dev/disk/by-diskseq":
		a.invalid("%s may be another disk after the host's next boot. Use its name in /dev/disk/by-id, which "+
			"`udevadm info -q symlink %[1]s` shows on the host.", name)
	}
}

func addDevice(a *arg, i *spec.Instance, label string, d spec.Device) {
	fail := func(summary, detail string) { a.ev.errorOnce(a.rng, summary, detail) }
	d.Name = cmp.Or(label, "device"+strconv.Itoa(len(i.Devices)))
	same, source := slices.IndexFunc(i.Devices, d.Overlaps), cmp.Or(d.USB, d.Disk, d.Folder)
	switch {
	case a.ev.tenant != "":
		fail("Block of the host stack", "Only the host stack, \""+a.ev.catalog.spec.Stack+
			"\", can give a guest a device of its host.")
	case a.broken:
	case source == "" || source != d.USB+d.Disk+d.Folder:
		fail("Invalid device block", "A device block has one of usb, disk and folder. Write a block for each device.")
	case d.AllowSetuid && d.Folder == "":
		fail("Invalid device block", "allow_setuid is about a folder. Remove it from this block.")
	case d.ReadOnly && d.Folder == "":
		fail("Invalid device block", "read_only is about a folder. Remove it from this block.")
	case d.Port != "" && d.USB == "":
		fail("Invalid device block", "port is about a USB device. Remove it from this block.")
	case d.SectorSize != 0 && d.Disk == "":
		fail("Invalid device block", "sector_size is about a disk. Remove it from this block.")
	case !isWord(d.Name) || len(d.Name) > maxDeviceName:
		fail("Invalid device name", fmt.Sprintf("%q can't name a device: up to %d letters, digits, - and _ can.",
			d.Name, maxDeviceName))
	case slices.ContainsFunc(i.Devices, func(other spec.Device) bool { return other.Name == d.Name }):
		fail("Duplicate device", fmt.Sprintf("There are two device blocks called %q.", d.Name))
	case same >= 0:
		fail("Duplicate device", fmt.Sprintf("The guest has %s already. Remove one of the blocks.", i.Devices[same]))
	case len(i.Devices) == spec.MaxDevices:
		fail("Too many devices", fmt.Sprintf("An instance can have %d device blocks.", spec.MaxDevices))
	default:
		i.Devices = append(i.Devices, d)
	}
}

// checkHostDevices refuses what would take a guest with devices from its host, or would save their state.
func (c *checker) checkHostDevices(i *spec.Instance) {
	if len(i.Devices) == 0 {
		return
	}
	const summary = "Not for a guest with a device"
	switch {
	case i.OnHostLoss == spec.LossRebuild || i.OnHostLoss == spec.LossRestore:
		c.fail("on_host_loss", summary, "No other host has %s, so the guest waits for its own. Remove on_host_loss.",
			i.Devices[0])
	case i.Autostart && slices.ContainsFunc(i.Devices, func(d spec.Device) bool { return d.Port != "" }):
		c.fail("autostart", summary, "novaplan looks up the USB device in a port before each start, which libvirt's "+
			"autostart doesn't. Remove autostart, and let a server start the guest.")
	case i.State == spec.Shelved:
		c.fail("state", summary, "A shelved guest may return on any host, but it needs %s. Stop it instead.", i.Devices[0])
	case i.State == spec.Suspended && slices.ContainsFunc(i.Devices, func(d spec.Device) bool { return d.Disk == "" }):
		c.fail("state", summary, "The state of a USB device or a folder can't be saved. Pause or stop the guest instead.")
	}
}

var keypairUserField = textField("keypair_user", func(i *spec.Instance) *string { return &i.KeypairUser }).
	withDefaultDoc("the guest gets its key at its first boot only").
	withDoc("the user to whom an apply gives an edited `keypair`, through the guest agent").
	withCheck(func(a *arg, i *spec.Instance) {
		if !spec.IsUserName(i.KeypairUser) {
			a.invalid("%q can't be the name of a user.", i.KeypairUser)
		} else if at := strings.IndexAny(i.KeypairUser, `@/,;|=+*?<>[]"`); at >= 0 {
			a.invalid("%q can't be the name of a user, because it has %q. Write the name alone, such as \"debian\".",
				i.KeypairUser, i.KeypairUser[at:at+1])
		}
	})
