package lang

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// propertyRule says what one of Nova's image properties may be.
type propertyRule struct {
	oneOf  []string                  // nil: any text, or a number
	number bool                      // a whole number from 1 on
	wrong  func(value string) string // says why a text is none; nil: any will do
	is     string
}

// values says it to people.
func (r propertyRule) values() string {
	switch {
	case r.number:
		return "a whole number from 1 on"
	case r.oneOf == nil:
		return "text"
	}
	return oneOf(r.oneOf)
}

var yesOrNo = []string{"true", "false"}

// nicModels are the network cards that guests can have.
var nicModels = []string{
	"virtio", "e1000", "e1000e", "igb", "rtl8139", "ne2k_pci", "pcnet", "vmxnet3", "virtio-transitional",
	"virtio-non-transitional", "spapr-vlan", "usb-net", "lan9118",
}

// nearestTo is didYouMean for a word of few, and knows those that only have more to say: virtio-nic for virtio.
func nearestTo(given string, words []string) string {
	given = strings.ToLower(strings.TrimSpace(given))
	if slices.Contains(words, given) {
		return " Did you mean " + given + "?"
	}
	if hint := didYouMean(given, words); hint != "" {
		return hint
	}
	for _, w := range words {
		if strings.HasPrefix(given, w) || strings.HasSuffix(given, w) {
			return " Did you mean " + w + "?"
		}
	}
	return ""
}

// machines are the types that QEMU and its distributors name: an alias, or a family with the release that it came with.
var machines = regexp.MustCompile(
	`^(q35|pc|virt|sbsa-ref|pseries|s390-ccw-virtio|ubuntu|ubuntu-q35|(pc-q35|pc-i440fx|virt|pseries|s390-ccw-virtio)-[a-z0-9][a-z0-9.+_-]*|pc-[01]\.[0-9]+)$`)

// otherMachines are what people write who know them from elsewhere.
var otherMachines = map[string]string{
	"i440fx": "pc", "pc-i440fx": "pc", "440fx": "pc", "i440": "pc", "pc-q35": "q35", "ich9": "q35", "x86_64": "q35",
	"arm": "virt", "aarch64": "virt",
}

func wrongMachine(value string) string {
	if machines.MatchString(value) {
		return ""
	}
	lower := strings.ToLower(strings.TrimSpace(value))
	hint := ""
	switch release := strings.TrimPrefix(strings.TrimPrefix(lower, "pc-"), "q35-"); {
	case machines.MatchString(lower):
		hint = " Did you mean " + lower + "?"
	case otherMachines[lower] != "":
		hint = " Did you mean " + otherMachines[lower] + "?"
	case strings.HasPrefix(lower, "q35-") && release != "":
		hint = " Did you mean pc-" + lower + "?"
	default:
		hint = didYouMean(lower, []string{"q35", "pc", "virt"})
	}
	return "want q35, pc, or a version of them such as pc-q35-8.2." + hint
}

// imageProperties are those that decide what machine a guest gets, or where. Others are kept, and are no errors: images
// come with many.
var imageProperties = map[string]propertyRule{
	"hw_architecture": {is: "hosts that have it"},
	"hw_boot_menu":    {oneOf: yesOrNo, is: "whether the firmware offers a choice of disks"},
	"hw_cdrom_bus": {oneOf: []string{"sata", "ide", "scsi", "usb"}, is: "how a config drive on a CD-ROM " +
		"is attached; without it like the disks, or scsi when these are virtio (sata or ide for Windows)"},
	"hw_cpu_cores":   {number: true, is: "cores of a socket"},
	"hw_cpu_sockets": {number: true, is: "sockets that the vCPUs are spread over"},
	"hw_cpu_threads": {number: true, is: "threads of a core"},
	"hw_disk_bus": {oneOf: []string{"virtio", "scsi", "sata", "ide", "usb"},
		is: "how its own disks are attached; volumes are virtio"},
	"hw_firmware_type": {oneOf: []string{"bios", "uefi"}, is: "what it boots with"},
	"hw_input_bus": {oneOf: []string{"usb", "virtio"},
		is: "how the tablet is attached that is its pointer"},
	"hw_machine_type": {wrong: wrongMachine,
		is: "QEMU's machine, where the host's default isn't wanted: `q35`, `pc`, or a version of them"},
	"hw_scsi_model": {oneOf: []string{"virtio-scsi", "lsilogic", "lsisas1068", "lsisas1078", "vmpvscsi"},
		is: "the controller of scsi disks; virtio-scsi without it"},
	"hw_time_hpet":              {oneOf: yesOrNo, is: "whether it has that timer"},
	"hw_vif_model":              {oneOf: nicModels, is: "its network cards, unless a `nic` says more"},
	"hw_vif_multiqueue_enabled": {oneOf: yesOrNo, is: "a queue for each vCPU in virtio network cards"},
	"hw_video_model": {oneOf: []string{"vga", "virtio", "qxl", "cirrus", "vmvga", "bochs", "none"},
		is: "its display"},
	"hw_vm_mode": {is: "`hvm`, or no host will do"},
	"hw_watchdog_action": {oneOf: []string{"disabled", "none", "pause", "poweroff", "reset"},
		is: "what is done when the guest stops feeding its watchdog"},
	"img_hv_requested_version": {is: "hosts whose hypervisor's version suits"},
	"img_hv_type":              {is: "hosts that have it: `kvm`, `qemu`"},
	"os_secure_boot": {oneOf: []string{"disabled", "optional", "required"},
		is: "with uefi, whether it starts nothing but what is signed"},
	"os_type": {oneOf: []string{"linux", "windows"},
		is: "windows: a clock of local time, and with KVM what Hyper-V offers its guests"},
}

// checkImageProperties finds values that no machine can be made from, where they are written and not when a guest is to
// be defined.
func (a *arg) checkImageProperties(i *spec.Image) {
	var wrong []string
	for _, name := range sortedKeys(i.Properties) {
		rule, value := imageProperties[name], i.Properties[name]
		n, err := strconv.Atoi(value)
		switch {
		case rule.number && (err != nil || n < 1):
			wrong = append(wrong, fmt.Sprintf("%s = %q: want %s.", name, value, rule.values()))
		case rule.oneOf != nil && !slices.Contains(rule.oneOf, strings.ToLower(value)):
			wrong = append(wrong,
				fmt.Sprintf("%s = %q: want %s.%s", name, value, rule.values(), nearestTo(value, rule.oneOf)))
		case rule.wrong != nil && rule.wrong(value) != "":
			wrong = append(wrong, fmt.Sprintf("%s = %q: %s", name, value, rule.wrong(value)))
		}
	}
	if wrong = append(wrong, contradictions(i.Properties)...); len(wrong) > 0 {
		a.invalid("%s", strings.Join(wrong, "\n"))
		return
	}
	a.checkOtherProperties(i)
}

// contradictions finds properties that each are right and that no machine has together.
func contradictions(p map[string]string) []string {
	is := func(name, value string) bool { return strings.EqualFold(p[name], value) }
	var wrong []string
	machine := p["hw_machine_type"]
	old := machine == "pc" || machine == "ubuntu" ||
		strings.HasPrefix(machine, "pc-") && !strings.HasPrefix(machine, "pc-q35-")
	arm := is("hw_architecture", "aarch64") || is("hw_architecture", "arm64") // which has nothing but UEFI
	if is("os_secure_boot", "required") {
		switch {
		case !is("hw_firmware_type", "uefi") && !arm:
			wrong = append(wrong,
				`os_secure_boot = "required": a BIOS starts whatever is on the disk. Add hw_firmware_type = "uefi".`)
		case old:
			wrong = append(wrong,
				fmt.Sprintf("os_secure_boot = \"required\": hw_machine_type = %q has no Secure Boot. Write q35, "+
					"or leave it out.", machine))
		}
	}
	for _, bus := range []string{"hw_disk_bus", "hw_cdrom_bus"} {
		if is(bus, "ide") && !old {
			wrong = append(wrong, fmt.Sprintf("%s = \"ide\": machines have had SATA instead since q35, the default. "+
				"Write sata, or add hw_machine_type = \"pc\".", bus))
		}
	}
	return wrong
}
