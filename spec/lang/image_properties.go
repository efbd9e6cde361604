package lang

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// propertyRule describes the valid values of one of Nova's image properties.
type propertyRule struct {
	oneOf   []string                  // nil: any text, or a number
	number  bool                      // the value must be a positive integer
	problem func(value string) string // explains why a value is invalid; nil accepts any value
	doc     string
}

// describeValues describes the valid values for messages and documentation.
func (r propertyRule) describeValues() string {
	switch {
	case r.number:
		return "a whole number from 1 on"
	case r.oneOf == nil:
		return "text"
	}
	return joinOr(r.oneOf)
}

var boolValues = []string{"true", "false"}

// nicModels are the network cards that guests can have.
var nicModels = []string{
	"virtio", "e1000", "e1000e", "igb", "rtl8139", "ne2k_pci", "pcnet", "vmxnet3", "virtio-transitional",
	"virtio-non-transitional", "spapr-vlan", "usb-net", "lan9118",
}

// suggestWord is didYouMean for a short list of words. It also matches by prefix and suffix, and suggests virtio for
// virtio-nic.
func suggestWord(given string, words []string) string {
	given = strings.ToLower(strings.TrimSpace(given))
	if slices.Contains(words, given) {
		return " Did you mean " + given + "?"
	}
	if hint := didYouMean(given, words); hint != "" {
		return hint
	}
	for _, w := range words {
		if (strings.HasPrefix(given, w) || strings.HasSuffix(given, w)) && !meansOtherwise(given, w) {
			return " Did you mean " + w + "?"
		}
	}
	return ""
}

// machineTypePattern matches the machine types of QEMU and its distributors: an alias, or a family with a release.
var machineTypePattern = lazy.Regexp(
	`^(q35|pc|virt|sbsa-ref|pseries|s390-ccw-virtio|ubuntu|ubuntu-q35|` +
		`(pc-q35|pc-i440fx|virt|pseries|s390-ccw-virtio)-[a-z0-9][a-z0-9.+_-]*|pc-[01]\.[0-9]+)$`)

// machineSynonyms maps names that users know from other tools to QEMU's machine types.
var machineSynonyms = map[string]string{
	"i440fx": "pc", "pc-i440fx": "pc", "440fx": "pc", "i440": "pc", "pc-q35": "q35", "ich9": "q35", "x86_64": "q35",
	"arm": "virt", "aarch64": "virt",
}

func machineTypeProblem(value string) string {
	if machineTypePattern().MatchString(value) {
		return ""
	}
	lower := strings.ToLower(strings.TrimSpace(value))
	hint := ""
	switch release := strings.TrimPrefix(strings.TrimPrefix(lower, "pc-"), "q35-"); {
	case machineTypePattern().MatchString(lower):
		hint = " Did you mean " + lower + "?"
	case machineSynonyms[lower] != "":
		hint = " Did you mean " + machineSynonyms[lower] + "?"
	case strings.HasPrefix(lower, "q35-") && release != "":
		hint = " Did you mean pc-" + lower + "?"
	default:
		hint = didYouMean(lower, []string{"q35", "pc", "virt"})
	}
	return "want q35, pc, or a version of them such as pc-q35-8.2." + hint
}

// imageProperties lists the properties that affect a guest's hardware or placement. See checkOtherProperties for the
// rest.
var imageProperties = map[string]propertyRule{
	"hw_architecture": {doc: "architecture that the host must support"},
	"hw_boot_menu":    {oneOf: boolValues, doc: "whether the firmware shows a boot menu"},
	"hw_cdrom_bus": {oneOf: []string{"sata", "ide", "scsi", "usb"}, doc: "bus of CD-ROMs; by default " +
		"that of the disks, or scsi if they are virtio (sata or ide for Windows, and for drives that a PC boots from)"},
	"hw_cpu_cores":   {number: true, doc: "cores per socket"},
	"hw_cpu_sockets": {number: true, doc: "number of CPU sockets"},
	"hw_cpu_threads": {number: true, doc: "threads per core"},
	"hw_disk_bus": {oneOf: controllerValues(func(c spec.Controller) string { return c.Bus }),
		doc: "bus of the instance's own disks and its boot volume; other volumes have `disk_bus`"},
	"hw_firmware_type": {oneOf: []string{"bios", "uefi"}, doc: "boot firmware"},
	"hw_input_bus": {oneOf: []string{"usb", "virtio"},
		doc: "bus of the tablet pointer"},
	"hw_machine_type": {problem: machineTypeProblem,
		doc: "QEMU machine type, instead of the host's default: `q35`, `pc`, or a version of either"},
	"hw_scsi_model": {oneOf: controllerValues(func(c spec.Controller) string { return c.Model }),
		doc: "SCSI controller; virtio-scsi by default"},
	"hw_time_hpet":              {oneOf: boolValues, doc: "whether the guest has an HPET timer"},
	"hw_vif_model":              {oneOf: nicModels, doc: "model of network cards, unless a `nic` block sets one"},
	"hw_vif_multiqueue_enabled": {oneOf: boolValues, doc: "gives virtio network cards one queue per vCPU"},
	"hw_tpm_model": {oneOf: []string{"tpm-tis", "tpm-crb"},
		doc: "interface of the TPM; tpm-tis by default"},
	"hw_tpm_version": {oneOf: []string{"1.2", "2.0", spec.NoTPM},
		doc: "gives the guest [an emulated TPM](../guests/hardware.md#add-a-tpm)"},
	"hw_video_model": {oneOf: []string{"vga", "virtio", "qxl", "cirrus", "vmvga", "bochs", "none"},
		doc: "video card; qxl adds SPICE, unless the instance sets `display`"},
	"hw_vm_mode": {doc: "must be `hvm`; no host matches any other value"},
	"hw_watchdog_action": {oneOf: []string{"disabled", "none", "pause", "poweroff", "reset"},
		doc: "action when the guest's watchdog expires"},
	"img_hv_requested_version": {doc: "hypervisor version that the host must have"},
	"img_hv_type":              {doc: "hypervisor that the host must have: `kvm` or `qemu`"},
	"os_secure_boot": {oneOf: []string{"disabled", "optional", "required"},
		doc: "Secure Boot, for UEFI guests"},
	"os_type": {oneOf: []string{"linux", "windows"},
		doc: "windows gives the guest [a machine for Windows](../guests/systems.md#run-windows-from-a-cloud-image)"},
}

// checkImageProperties refuses invalid property values at their source position, rather than later when a domain is
// defined.
func (a *arg) checkImageProperties(i *spec.Image) {
	if problems := ImagePropertyProblems(i.Properties); len(problems) > 0 {
		a.invalid("%s", strings.Join(problems, "\n"))
		return
	}
	a.warnOfUnusedProperties(i)
}

// ImagePropertyCounts reports whether an image property has an effect on the guests that are built from the image.
func ImagePropertyCounts(name string) bool {
	_, counts := imageProperties[name]
	return counts || hardware.IsProperty(name) || strings.HasPrefix(name, spec.TraitPrefix)
}

// ImagePropertyProblems returns the reasons why an image can't have these properties, each in whole sentences.
func ImagePropertyProblems(properties map[string]string) (problems []string) {
	for _, name := range sortedKeys(properties) {
		rule, value := imageProperties[name], properties[name]
		n, err := strconv.Atoi(value)
		switch invalid := hardware.CheckValue(name, value); {
		case invalid != nil && hardware.IsProperty(name):
			problems = append(problems, fmt.Sprintf("%s.", invalid))
		case rule.number && (err != nil || n < 1):
			problems = append(problems, fmt.Sprintf("%s = %q: want %s.", name, value, rule.describeValues()))
		case rule.oneOf != nil && !slices.Contains(rule.oneOf, strings.ToLower(value)):
			problems = append(problems,
				fmt.Sprintf("%s = %q: want %s.%s", name, value, rule.describeValues(), suggestWord(value, rule.oneOf)))
		case rule.problem != nil && rule.problem(value) != "":
			problems = append(problems, fmt.Sprintf("%s = %q: %s", name, value, rule.problem(value)))
		}
	}
	problems = append(problems, traitProblems(properties)...)
	if problems = append(problems, propertyConflicts(properties)...); len(problems) > 0 {
		return problems
	}
	return unsupportedProperties(properties)
}

// propertyConflicts describes the properties that are valid individually but can't be combined.
func propertyConflicts(p map[string]string) []string {
	is := func(name, value string) bool { return strings.EqualFold(p[name], value) }
	var problems []string
	machine := p["hw_machine_type"]
	old := IsOlderPC(machine)
	arm := is("hw_architecture", "aarch64") || is("hw_architecture", "arm64") // ARM always uses UEFI.
	if is("os_secure_boot", "required") {
		switch {
		case !is("hw_firmware_type", "uefi") && !arm:
			problems = append(problems,
				`os_secure_boot = "required": a BIOS starts whatever is on the disk. Add hw_firmware_type = "uefi".`)
		case old:
			problems = append(problems,
				fmt.Sprintf("os_secure_boot = \"required\": hw_machine_type = %q has no Secure Boot. Write q35, "+
					"or leave it out.", machine))
		}
	}
	if _, err := spec.ParseTPM(nil, p); err != nil {
		problems = append(problems, fmt.Sprintf("hw_tpm_model: %s.", err))
	}
	for _, bus := range []string{"hw_disk_bus", "hw_cdrom_bus"} {
		if is(bus, "ide") && !old {
			problems = append(problems,
				fmt.Sprintf("%s = \"ide\": machines have had SATA instead since q35, the default. "+
					"Write sata, or add hw_machine_type = \"pc\".", bus))
		}
	}
	return problems
}
