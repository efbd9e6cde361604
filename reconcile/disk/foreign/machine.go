package foreign

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Machine is what a description says of a machine besides its disks. A zero value means that it isn't stated.
type Machine struct {
	Name, System     string // as the description spells them
	Windows          bool
	VCPUs            int64
	CoresPerSocket   int64
	MemoryMiB        int64
	UEFI, SecureBoot bool
	UUID             string // the SMBIOS UUID, in the byte order in which the guest has read it
	Cards            []Card
	WantsCloudInit   bool     // it is a template that waits for its first user data
	Dropped          []string // the devices and settings that an instance doesn't get
	Notes            []string // sentences on losses that need an explanation
	Refusals         []string // why no instance can be made of it, though its disks can be read

	vmware, hasSATA, hasUSB bool
	pciSlots                []int64 // VMware's slot numbers that are taken
	unplacedPCIe            int     // how many SCSI controllers on PCI Express state no slot number
}

// Card is a network card of a machine.
type Card struct {
	Model         string // as the description spells it; an OVF may list several
	Network       string // a name that only the cards on one network share
	Alias         string // another name that the description has for the network, or for its kind
	MAC           string
	Slot          int64 // the number in the card's name under Linux, such as 192 in ens192
	SlotIsGuessed bool
	Disconnected  bool

	link string // what tells apart two networks of one name
}

// unknownLink is the link of a card that may be alone on its network.
const unknownLink = "?"

// models returns the models that the guest can drive, in lower case.
func (c Card) models() []string {
	return strings.FieldsFunc(strings.ToLower(c.Model), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// partNetworks gives different names to the networks of cards that aren't known to share one.
func (m *Machine) partNetworks() {
	stated := slices.Clone(m.Cards)
	for i, c := range stated {
		differs := func(other Card) bool {
			return other.Network == c.Network && (other.link != c.link || c.link == unknownLink)
		}
		if !slices.ContainsFunc(stated[:i], differs) && !slices.ContainsFunc(stated[i+1:], differs) {
			continue
		}
		link := c.link
		if link == unknownLink {
			link = fmt.Sprint("card ", i+1)
		}
		m.Cards[i].Network, m.Cards[i].Alias = strings.TrimSpace(c.Network+" "+link), cmp.Or(c.Alias, c.Network)
	}
}

// These are the kinds of disk controllers that have more than one spelling.
const (
	sata       = "SATA"
	ide        = "IDE"
	lsiSAS     = "LSI Logic SAS"
	pvSCSI     = "VMware Paravirtual SCSI"
	virtio     = "virtio"
	virtioSCSI = "virtio-scsi"
)

// controllerKind names a controller, given VMware's name for its bus and its model in any product's spelling.
func controllerKind(bus, model string) string {
	switch model = strings.ToLower(model); {
	case strings.Contains(model, "virtio") && (bus == "scsi" || strings.Contains(model, "scsi")):
		return virtioSCSI
	case strings.Contains(model, "virtio"):
		return virtio
	case strings.Contains(model, "sas"): // VirtualBox lists it among the SATA controllers.
		return lsiSAS
	case model == "pvscsi", strings.Contains(model, "virtualscsi"): // An OVF may list several.
		return pvSCSI
	case model == "lsilogic":
		return "LSI Logic Parallel"
	case model == "buslogic":
		return "BusLogic"
	}
	return map[string]string{"ide": ide, "sata": sata, "nvme": "NVMe", "scsi": "SCSI"}[bus]
}

// addController records what a controller means for the choice of a bus, and for the slots of the cards.
func (m *Machine) addController(kind string, slot int64) {
	m.hasSATA = m.hasSATA || kind == sata
	if slot == 0 && (kind == lsiSAS || kind == pvSCSI) {
		m.unplacedPCIe++
	}
	m.pciSlots = append(m.pciSlots, slot)
}

// addCard records a card, whose Slot is VMware's slot number.
func (m *Machine) addCard(c Card, mac string) {
	switch address, err := hex.DecodeString(strings.NewReplacer(":", "", "-", "").Replace(mac)); {
	case err == nil && len(address) == 6 && address[0]&1 == 0 && slices.Max(address) > 0:
		c.MAC = net.HardwareAddr(address).String()
	case mac != "":
		m.notef("%.40q is no MAC that a card can have.", mac)
	}
	if c.Slot >= 8<<10 {
		c.Slot = 0
	}
	m.Cards, m.pciSlots = append(m.Cards, c), append(m.pciSlots, c.Slot)
}

// placeCards turns VMware's slot numbers into those that the guest sees. A card without one gets the slot that VMware
// would give it: the next free one of its bus, after the SCSI controllers and before those for NVMe.
func (m *Machine) placeCards() {
	if !m.vmware {
		return
	}
	pcie := []int64{160, 192, 224, 256, 1184, 1216, 1248, 1280, 2208, 2240, 2272, 2304, 3232, 3264}
	pci := []int64{32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42}
	if m.hasUSB {
		pci = pci[1:]
	}
	taken := func(slot int64) bool { return slices.Contains(m.pciSlots, slot) }
	pcie, pci = slices.DeleteFunc(pcie, taken), slices.DeleteFunc(pci, taken)
	pcie = pcie[min(m.unplacedPCIe, len(pcie)):]
	for i := range m.Cards {
		c, free := &m.Cards[i], &pci
		if models := c.models(); len(models) > 0 && (models[0] == "vmxnet3" || models[0] == "e1000e") {
			free = &pcie
		}
		if c.Slot == 0 && len(*free) > 0 {
			c.Slot, c.SlotIsGuessed, *free = (*free)[0], true, (*free)[1:]
		}
		c.Slot = c.Slot&1023 + c.Slot>>10 // The high bits are the function of the card's bridge: 1184 is ens161.
	}
}

var (
	windowsName = lazy.Regexp(`(?i)windows|^win|^longhorn`)
	armName     = lazy.Regexp(`(?i)^arm|[-_]arm(64)?\b|aarch64`)
)

// setSystem records the guest's system, given its names in any product's spelling. The first that is stated counts.
func (m *Machine) setSystem(names ...string) {
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	if len(names) == 0 {
		return
	}
	m.System, m.Windows = phrase.Truncate(names[0], 80), slices.ContainsFunc(names, windowsName().MatchString)
	if armName().MatchString(m.System) {
		m.Refusals = append(m.Refusals, "it is an ARM machine, for which no hardware is chosen: "+
			"make its disks the sources of volumes, and write the instance yourself")
	}
}

// setUUID records the SMBIOS UUID. isSwapped says that the guest has read its first three fields in reverse.
func (m *Machine) setUUID(text string, isSwapped bool) {
	text = strings.Join(strings.Fields(text), "")
	b, err := hex.DecodeString(strings.NewReplacer("-", "", "{", "", "}", "").Replace(text))
	if err != nil || len(b) != 16 || slices.Max(b) == 0 || slices.Min(b) == 0xff {
		return
	}
	if isSwapped {
		slices.Reverse(b[:4])
		slices.Reverse(b[4:6])
		slices.Reverse(b[6:8])
	}
	m.UUID = fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// setVMwareUUID is setUUID for VMware, which puts the bytes into the SMBIOS table as they are written. Windows reads
// the first fields as little-endian, and Linux does from SMBIOS 2.6 on, which a machine has with UEFI, or from
// hardware version 12 on.
func (m *Machine) setVMwareUUID(text string, version int64, smbios27 string) {
	isNew := strings.EqualFold(smbios27, "true") || (m.UEFI || version >= 12) && !strings.EqualFold(smbios27, "false")
	m.setUUID(text, m.Windows || isNew)
}

var cloudInitKey = lazy.Regexp(`(?i)^(guestinfo\.)?(user-?data|metadata|public-keys)$`)

// setProperties records the settings that the guest has read from VMware. Their values may be secrets, and are never
// shown. A guest that cloud-init has set up already would take a config drive for the start of a new life. An
// export may lack the values, but only a machine that was in use has MACs, so the cards must have been read.
func (m *Machine) setProperties(keys []string, valueOf func(key string) string) {
	forCloudInit := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !cloudInitKey().MatchString(k) })
	hasMACs := slices.ContainsFunc(m.Cards, func(c Card) bool { return c.MAC != "" })
	m.WantsCloudInit = len(forCloudInit) > 0 && !hasMACs &&
		!slices.ContainsFunc(forCloudInit, func(key string) bool { return valueOf(key) != "" })
	if len(keys) > 0 {
		m.notef("The guest no longer gets its vApp and guestinfo properties (%.200s). If it reads them at each boot, "+
			"make those settings inside it.", phrase.List(keys, 6))
	}
}

func (m *Machine) drop(what string) {
	if what = phrase.Truncate(what, 80); len(m.Dropped) < maxDevices && !slices.Contains(m.Dropped, what) {
		m.Dropped = append(m.Dropped, what)
	}
}

func (m *Machine) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); len(m.Notes) < maxDevices && !slices.Contains(m.Notes, note) {
		m.Notes = append(m.Notes, note)
	}
}

// maxDevices is the most dropped devices, and the most notes, that are kept of a machine.
const maxDevices = 100

// These are the words for losses that all kinds of description can have.
const (
	lostReservations = "reservations and limits of CPU and memory"
	lostDiskLimits   = "the limits of its disks' IOPS and throughput"
	lostNesting      = "nested virtualisation"
	lostIOMMU        = "the IOMMU"
	lostGeneration   = "the generation ID"
	lostVBS          = "virtualisation-based security"
	lostCounters     = "the CPU's performance counters"
	lost3D           = "3D graphics"
	lostNetworkBoot  = "booting from the network first"
	lostTPM          = "Its TPM is not imported. Before the export, suspend BitLocker or whatever else keeps keys in " +
		`it. For a new and empty TPM, add hw_tpm_version = "2.0" to the properties.`
	lostSharing = "The disk %.80q may be shared with other machines. The guest gets a copy that no other can use."
)

// BareDisk returns the machine of a disk that came without a description. KVM's formats get KVM's devices.
func BareDisk(d Disk) *Appliance {
	card := Card{Network: "default"}
	if d.Format == "qcow2" || d.Format == "raw" {
		d.Controller, card.Model = virtio, virtio
	}
	return &Appliance{Disks: []Disk{d}, Machine: Machine{Cards: []Card{card}, Notes: []string{
		`A disk doesn't say what its machine was. If that booted by UEFI, add hw_firmware_type = "uefi" to the ` +
			`properties, and for Windows os_type = "windows". A cloud image belongs in an image block instead.`,
	}}}
}
