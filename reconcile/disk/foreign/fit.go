package foreign

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
)

// Fit is the hardware of QEMU on which the guest of an appliance most likely boots without new drivers.
type Fit struct {
	Properties [][2]string // Nova's image properties, by name and value
	Bus        string      // of all disks, so that they keep their order
	Models     []string    // of the cards
	Notes      []string    // sentences on what differs from the machine's own hardware
}

// Hosts has for each host of a fleet the hardware that it lacks, such as "hw_vif_model=vmxnet3".
type Hosts [][]string

// lacking returns how many hosts lack some hardware.
func (hosts Hosts) lacking(entry string) (n int) {
	for _, lacks := range hosts {
		if slices.Contains(lacks, entry) {
			n++
		}
	}
	return n
}

// AllLack reports whether no host is known to be able to run a guest with some hardware.
func (hosts Hosts) AllLack(entry string) bool {
	return len(hosts) > 0 && hosts.lacking(entry) == len(hosts)
}

// Fit chooses the hardware for an appliance that has a disk.
func (a *Appliance) Fit(hosts Hosts) (f Fit) {
	set := func(name, value string) { f.Properties = append(f.Properties, [2]string{name, value}) }
	if a.Windows {
		set("os_type", "windows")
	}
	if a.UEFI {
		set("hw_firmware_type", "uefi")
	}
	if a.SecureBoot {
		set("os_secure_boot", "required")
	}
	var scsiModel string
	f.Bus, scsiModel = a.chooseBus()
	if hosts.AllLack("hw_scsi_model=" + scsiModel) {
		f.Bus, scsiModel = "sata", ""
	}
	set("hw_disk_bus", f.Bus)
	if scsiModel != "" {
		set("hw_scsi_model", scsiModel)
	}
	if f.Bus == "ide" {
		set("hw_machine_type", "pc")
	}
	if had := a.Disks[0].Controller; f.Bus == "sata" && had != sata {
		f.Notes = append(f.Notes, a.explainSATA(had))
	}
	for i, c := range a.Cards {
		model, why := c.chooseModel(hosts), ""
		if model == "" {
			why = "its model is " + phrase.Truncate(cmp.Or(c.Model, "not stated"), 40)
		} else if hosts.AllLack("hw_vif_model=" + model) {
			why = "no host has its model, " + model
		}
		if why != "" {
			model = "e1000"
			f.Notes = append(f.Notes, fmt.Sprintf("Card %d becomes an e1000, which most systems can drive, because %s.",
				i+1, why))
		}
		f.Models = append(f.Models, model)
	}
	if len(f.Models) > 0 {
		set("hw_vif_model", f.Models[0])
	}
	return f
}

// chooseModel returns the card's model that the most hosts have, or "" if QEMU has none. Among equals that is virtio,
// or else the first.
func (c Card) chooseModel(hosts Hosts) (best string) {
	cost := func(model string) []int64 {
		return []int64{lastIf(model == ""), int64(hosts.lacking("hw_vif_model=" + model)), lastIf(model != "virtio")}
	}
	for _, name := range c.models() {
		if model := cardModels[name]; model != "" && slices.Compare(cost(model), cost(best)) < 0 {
			best = model
		}
	}
	return best
}

// cardModels maps the names of VMware and VirtualBox, and oVirt's numbers, to QEMU's cards.
var cardModels = map[string]string{
	"vmxnet3": "vmxnet3", "e1000": "e1000", "e1000e": "e1000e", "rtl8139": "rtl8139",
	"virtio": "virtio", "virtio-net": "virtio", "82540em": "e1000", "82543gc": "e1000", "82545em": "e1000",
	"vlance": "pcnet", "pcnet32": "pcnet", "am79c970a": "pcnet", "am79c973": "pcnet",
	"0": "virtio", "1": "rtl8139", "2": "e1000", "3": "virtio",
}

// chooseBus keeps the boot disk's controller if QEMU has it and the firmware can read it, because the driver of no
// other is sure to be loaded at boot. QEMU's "lsilogic" is another chip than VMware's, and needs another driver.
func (a *Appliance) chooseBus() (bus, scsiModel string) {
	const ideDrives = 4
	// OVMF has no driver for VMware's controllers. A Windows that had SATA has loaded that driver too.
	keepsSCSI := !a.UEFI && !(a.Windows && a.hasSATA)
	switch had := a.Disks[0].Controller; {
	case had == virtio:
		return "virtio", ""
	case had == virtioSCSI:
		return "scsi", ""
	case had == pvSCSI && keepsSCSI:
		return "scsi", "vmpvscsi"
	case had == lsiSAS && keepsSCSI:
		return "scsi", "lsisas1068"
	case had == ide && !a.UEFI && len(a.Disks) <= ideDrives && (a.Windows || !a.hasSATA):
		return "ide", "" // It needs the older machine, on which Linux renames its cards.
	}
	return "sata", ""
}

func (a *Appliance) explainSATA(had string) string {
	change := "Its disks move from " + had + " to SATA, from which it can boot here."
	if had == "" {
		change = "Its disk controller is not stated, so it gets SATA."
	}
	if a.Windows {
		return change + " If Windows stops with INACCESSIBLE_BOOT_DEVICE, start it once in safe mode, " +
			"or convert it with virt-v2v."
	}
	return change + " If Linux then finds no root disk, add the module ahci to its initramfs and export it again, " +
		"or convert it with virt-v2v."
}
