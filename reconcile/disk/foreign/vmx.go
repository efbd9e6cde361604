package foreign

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/text/encoding"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// vmx holds the settings of a VMX file by their keys in lower case.
type vmx map[string]string

var (
	vmxEscape = lazy.Regexp(`\|[0-9a-fA-F]{2}`)
	vmxDevice = lazy.Regexp(`^([a-z_]+?)(\d{0,3})(?::(\d{1,3}))?$`)
)

// parseSettings reads lines of the form key = "value". Of two with the same key, the last counts.
func parseSettings(document []byte) (vmx, error) {
	if len(document) > MaxDescription {
		return nil, fmt.Errorf("it is larger than the limit of %d MiB", MaxDescription>>20)
	}
	if _, err := readText(document); err != nil {
		return nil, err
	}
	// Each value is decoded by itself, because its escapes may stand for a part of a character.
	v, number, declared := vmx{}, 0, encodingOf(document)
	for line := range strings.Lines(string(textfile.ToUTF8(document, encoding.Nop))) {
		number++
		if line = strings.Trim(line, " \t\r\n\x00"); line == "" || line[0] == '#' {
			continue
		}
		key, value, found := strings.Cut(line, "=")
		value, quoted := strings.CutPrefix(strings.TrimLeft(value, " \t\u00a0"), `"`)
		end := "#"
		if quoted {
			end = `"`
		}
		value, _, ended := strings.Cut(value, end)
		if !found || quoted && !ended {
			return nil, fmt.Errorf(`line %d is not of the form key = "value"; is it a whole VMX file?`, number)
		}
		value = vmxEscape().ReplaceAllStringFunc(value, func(escape string) string {
			b, _ := hex.DecodeString(escape[1:]) // The pattern has checked it.
			return string(b)
		})
		v[strings.ToLower(strings.TrimSpace(key))] = strings.TrimSpace(string(textfile.ToUTF8([]byte(value), declared)))
	}
	return v, nil
}

func (v vmx) is(key, value string) bool { return strings.EqualFold(v[key], value) }

// ParseVMX reads VMware's file of a machine's settings. The Name of each disk is its path as VMware knew it, and its
// Capacity is unknown. The machine may have no disk.
func ParseVMX(document []byte) (*Appliance, error) {
	v, err := parseSettings(document)
	switch {
	case err != nil:
		return nil, err
	case v["encryption.keysafe"] != "" || v["encryption.data"] != "":
		return nil, errors.New("the machine is encrypted: remove its TPM and its encryption in VMware first")
	}
	a := &Appliance{Machine: Machine{
		Name: v["displayname"], VCPUs: max(1, number(v["numvcpus"])), MemoryMiB: number(v["memsize"]),
		CoresPerSocket: number(v["cpuid.corespersocket"]), UEFI: v.is("firmware", "efi"), vmware: true,
	}}
	a.SecureBoot = a.UEFI && v.is("uefi.secureboot.enabled", "true")
	a.setSystem(v["guestos"])
	a.setVMwareUUID(v["uuid.bios"], number(v["virtualhw.version"]), v["acpi.smbiosversion2.7"])
	if v["checkpoint.vmstate"] != "" {
		a.Refusals = append(a.Refusals, "the machine is suspended: resume it, shut it down, and copy it again")
	}
	if v.is("cleanshutdown", "false") {
		a.notef("VMware didn't see it shut down. If it still ran when it was copied, its disks may be damaged.")
	}
	a.dropSettings(v)
	var properties []string
	var devices [][]string
	for _, key := range slices.Sorted(maps.Keys(v)) {
		if isGuestInfo(key) {
			properties = append(properties, key)
		} else if device, is := strings.CutSuffix(key, ".present"); is && v.is(key, "true") {
			parts := vmxDevice().FindStringSubmatch(device)
			if parts == nil {
				parts = []string{device, device, "", ""}
			}
			devices = append(devices, parts)
		}
	}
	if len(devices) > 4*maxDisks {
		return nil, fmt.Errorf("it has more than the limit of %d devices", 4*maxDisks)
	}
	slices.SortStableFunc(devices, func(x, y []string) int { // ethernet10 follows ethernet9.
		return cmp.Or(cmp.Compare(x[1], y[1]), cmp.Compare(number(x[2]), number(y[2])))
	})
	for _, d := range devices {
		a.readDevice(v, d[0], d[1], d[2], d[3])
	}
	slices.SortStableFunc(a.Disks, func(x, y Disk) int { return slices.Compare(x.rank, y.rank) })
	a.placeCards()
	a.partNetworks()
	a.setProperties(properties, func(key string) string { return v[key] })
	return a, nil
}

// vmxBuses are the kinds of disk controllers, in the order in which their disks are taken to boot.
var vmxBuses = []string{"scsi", "nvme", "sata", "ide"}

// readDevice reads a device that is present, such as scsi0:1, which has the kind scsi, the index 0 and the unit 1.
func (a *Appliance) readDevice(v vmx, device, kind, index, unit string) {
	slot := number(v[device+".pcislotnumber"])
	switch {
	case slices.Contains(vmxBuses, kind) && unit != "":
		if !v.is(kind+index+".present", "false") {
			a.readDrive(v, device, kind, index, unit)
		}
	case slices.Contains(vmxBuses, kind):
		a.addController(controllerKind(kind, v[device+".virtualdev"]), slot)
	case kind == "ethernet":
		mac := cmp.Or(v[device+".generatedaddress"], v[device+".address"])
		if v.is(device+".addresstype", "static") {
			mac = v[device+".address"]
		}
		c := v.connectionOf(device)
		c.Model, c.Slot, c.Disconnected = v[device+".virtualdev"], slot, v.is(device+".startconnected", "false")
		a.addCard(c, mac)
	case kind == "vtpm":
		a.notef(lostTPM)
	case slices.Contains([]string{"pcibridge", "vmci", "hpet", "svga"}, kind): // These belong to the hypervisor.
	default:
		what := map[string]string{
			"usb": "USB", "usb_xhci": "USB", "ehci": "USB", "sound": "the sound card", "floppy": "the floppy drive",
			"serial": "the serial port " + device, "parallel": "the parallel port " + device,
			"pcipassthru": "the passed-through device " + device, "sharedfolder": "shared folders",
		}[kind]
		a.hasUSB, a.pciSlots = a.hasUSB || what == "USB", append(a.pciSlots, slot)
		a.drop(cmp.Or(what, "the device "+device))
	}
}

// connectionOf returns a card with its network. VMware leaves the keys of earlier connections in the file, so only
// those count that the present kind of connection uses.
func (v vmx) connectionOf(device string) Card {
	of := func(key string) string { return v[device+"."+key] }
	kind := of("connectiontype")
	c := Card{Alias: cmp.Or(of("networkname"), of("dvs.portgroupid"), of("opaquenetwork.id"), of("vnet"), kind)}
	switch strings.ToLower(kind) {
	case "nat", "hostonly":
		c.Network = kind
	case "pvn":
		if id := of("pvnid"); id != "" {
			c.Network = "LAN segment " + id
		}
	case "custom":
		c.Network = cmp.Or(of("vnet"), of("networkname"))
	default: // It is bridged, as all cards of ESXi are.
		c.Network = cmp.Or(of("dvs.portgroupid"), of("opaquenetwork.id"), of("networkname"), of("bsdname"),
			of("vnet"), kind)
		return c
	}
	if c.Network == "" {
		c.Network, c.link = kind, unknownLink
	}
	return c
}

// dropSettings names the settings of VMware that an instance doesn't get. An OVF has other keys for some of them.
func (m *Machine) dropSettings(v vmx) {
	for _, key := range slices.Sorted(maps.Keys(v)) {
		value := strings.ToLower(v[key])
		isSet := !slices.Contains([]string{"", "0", "-1", "false", "off", "all", "normal", "unlimited"}, value)
		what := lostSettings[key]
		switch {
		case strings.HasSuffix(key, ".throughputcap"), strings.HasSuffix(key, ".bandwidthcap"):
			what = lostDiskLimits
		case key == "bios.bootorder":
			order := strings.Split(strings.ReplaceAll(value, " ", ""), ",")
			order = slices.DeleteFunc(order, func(device string) bool { return device == "cdrom" || device == "floppy" })
			what, isSet = lostNetworkBoot, len(order) > 0 && strings.HasPrefix(order[0], "ethernet")
		}
		if what != "" && isSet {
			m.drop(what)
		}
	}
}

var lostSettings = map[string]string{
	"sched.cpu.min": lostReservations, "sched.cpu.max": lostReservations,
	"sched.mem.min": lostReservations, "sched.mem.max": lostReservations,
	"vhv.enable": lostNesting, "nestedhvenabled": lostNesting,
	"vvtd.enable": lostIOMMU, "flags.vvtdenabled": lostIOMMU,
	"vm.genid": lostGeneration, "vm.genidx": lostGeneration, "vmgencounter.enable": lostGeneration,
	"windows.vbs.enabled": lostVBS, "flags.vbsenabled": lostVBS,
	"vpmc.enable": lostCounters, "vpmcenabled": lostCounters,
	"mks.enable3d": lost3D, "enable3dsupport": lost3D,
	"sched.cpu.affinity": "the pinning of its vCPUs", "sched.cpu.latencysensitivity": "its latency sensitivity",
}

func (a *Appliance) readDrive(v vmx, device, bus, index, unit string) {
	name, kind := v[device+".filename"], strings.ToLower(v[device+".devicetype"])
	format, _ := spec.FormatOfName(name)
	switch {
	case strings.Contains(kind, "cdrom"), format == spec.FormatISO:
		if a.drop("the CD-ROM drive " + device); format == spec.FormatISO {
			a.Media = append(a.Media, name)
		}
		return
	case strings.Contains(kind, "passthru"):
		a.drop("the passed-through device " + device)
		return
	case v.is(device+".sharing", "multi-writer"), v.is(bus+index+".sharedbus", "virtual"),
		v.is(bus+index+".sharedbus", "physical"):
		a.notef(lostSharing, name)
	}
	if strings.HasSuffix(strings.ToLower(v[device+".mode"]), "nonpersistent") {
		a.notef("VMware discarded the changes to %.80q at each power-off. From now on they stay.", name)
	}
	order := strings.Split(strings.ToLower(strings.ReplaceAll(v["bios.hddorder"], " ", "")), ",")
	a.Disks = append(a.Disks, Disk{
		ID: device, Name: name, Format: cmp.Or(format, "vmdk"),
		Controller: controllerKind(bus, v[bus+index+".virtualdev"]),
		rank:       []int64{placeIn(order, device), placeIn(vmxBuses, bus), number(index), number(unit)},
	})
	if v["bios.hddorder"] == "" && !strings.HasPrefix(a.Disks[0].ID, bus) {
		a.notef("It has disks on several kinds of controllers, and doesn't say which boots. " +
			"If that isn't the first volume, move boot = true.")
	}
}

var rawDevice = lazy.Regexp(`(?i)createType\s*=\s*"(vmfs(Passthrough)?RawDeviceMap|vmfsRaw|\w+Device)"`)

// IsRawDevice reports whether the descriptor of a vmdk stands for a LUN or a disk of the host, such as an RDM.
func IsRawDevice(descriptor string) bool { return rawDevice().MatchString(descriptor) }
