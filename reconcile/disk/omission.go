package disk

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// Omission is something that a machine had and that the instances of a spec don't get from its image.
type Omission struct {
	Title  string
	Detail string // the omission and its remedy, in full sentences
	Paste  string // the blocks or lines that Detail refers to; may be empty
}

// Omissions lists the parts of an image's source machine that s doesn't import.
func (o Origin) Omissions(s *spec.Spec, image *spec.Image) (all []Omission) {
	if len(o.Newer) > 0 {
		all = append(all, Omission{Title: "Disk has a newer snapshot", Detail: fmt.Sprintf(
			"%s is the disk as it was before %s. What the machine has written since is not imported. Merge the "+
				"snapshots where they come from and copy the disk again, or move them away if the older "+
				"state is meant.",
			image.FileName(), strings.Join(o.Newer[:min(len(o.Newer), 4)], ", "))})
	}
	if o.Appliance == nil || image.IsOfVolume() && len(usersOf(s, image)) == 0 {
		return all
	}
	if disks := o.Appliance.Attached().Disks; len(disks) > 0 && disks[0].Number != 1 && !image.IsOfVolume() {
		all = append(all, Omission{Title: "Another disk boots", Detail: fmt.Sprintf(
			"Instances boot from %.80s, but the machine in %s boots from %.80s. Make that disk's own file the source, "+
				"or let %s write the whole instance.", o.Appliance.Disks[0].Name, image.FileName(), disks[0].Name,
			advise.Command("adopt %s", image.FileName()))})
	}
	if left := leftDisks(o.Appliance, s, image); len(left) > 0 && !image.IsOfVolume() {
		all = append(all, describeDisks(o.Appliance, left, image))
	}
	if missing := missingProperties(o.Appliance, s, image); len(missing) > 0 {
		firmware := "UEFI"
		if o.Appliance.SecureBoot {
			firmware += " and Secure Boot"
		}
		all = append(all, Omission{Title: "Firmware differs", Paste: strings.Join(missing, "\n"),
			Detail: fmt.Sprintf("The machine in %s boots with %s, and its instances would not. "+
				"Add to the properties of %s:", image.FileName(), firmware, holderOf(s, image))})
	}
	return append(all, lostHardware(o.Appliance, s, image)...)
}

// lostHardware returns an omission if an image's instances get other controllers or cards than their system knows. A
// template for cloud-init is made for any hardware.
func lostHardware(a *foreign.Appliance, s *spec.Spec, image *spec.Image) []Omission {
	if len(a.Disks) == 0 || a.WantsCloudInit {
		return nil
	}
	fit := a.Fit(nil)
	lacks := func(name string) bool { return lacksProperty(s, image, name, "") }
	choosesModel := slices.ContainsFunc(usersOf(s, image), func(in *spec.Instance) bool {
		return len(in.NICs) > 0 && in.NICs[0].Model != ""
	})
	needs := map[string]bool{
		"os_type":     a.Windows && lacks("os_type"),
		"hw_disk_bus": (a.Windows || a.Disks[0].Controller != "") && fit.Bus != "virtio" && lacks("hw_disk_bus"),
		"hw_vif_model": a.Windows && len(a.Cards) > 0 && fit.Models[0] != "virtio" && !choosesModel &&
			lacks("hw_vif_model"),
	}
	needs["hw_scsi_model"], needs["hw_machine_type"] = needs["hw_disk_bus"], needs["hw_disk_bus"]
	var sentences, lines []string
	for _, p := range fit.Properties {
		if needs[p[0]] {
			lines = append(lines, fmt.Sprintf("%s = %q", p[0], p[1]))
		}
	}
	if needs["hw_disk_bus"] || needs["hw_vif_model"] {
		sentences = append(sentences, fmt.Sprintf("The machine in %s had other devices than the virtio ones that its "+
			"instances get, and without their drivers it finds no disk or network.", image.FileName()))
	} else if needs["os_type"] {
		sentences = append(sentences, fmt.Sprintf("The machine in %s runs Windows.", image.FileName()))
	}
	if lost := lostCards(a, s, image); lost != "" {
		sentences = append(sentences, lost)
	}
	if len(sentences) == 0 {
		return nil
	}
	file := image.FileName()
	if platform.Rooted(image.Location) {
		file = image.Location
	}
	sentences = append(sentences, advise.Command("adopt %s", file)+" writes the whole instance anew.")
	if len(lines) > 0 {
		sentences = append(sentences, fmt.Sprintf("Or add to the properties of %s:", holderOf(s, image)))
	}
	return []Omission{{
		Title: "Hardware differs", Detail: strings.Join(sentences, " "), Paste: strings.Join(lines, "\n"),
	}}
}

// lostCards returns a sentence if the only instance of an image has fewer cards, or fewer MACs of its own choice, than
// the machine had. Several instances are copies, which must not share a MAC.
func lostCards(a *foreign.Appliance, s *spec.Spec, image *spec.Image) string {
	users := usersOf(s, image)
	if len(users) != 1 {
		return ""
	}
	var cards []string
	isLost, nics := false, users[0].NICs
	for i, c := range a.Cards {
		isLost = isLost || i >= len(nics) || c.MAC != "" && nics[i].MAC == ""
		cards = append(cards, strings.TrimSpace(fmt.Sprintf("%s on %.40q", c.MAC, c.Network)))
	}
	if !isLost {
		return ""
	}
	return fmt.Sprintf("%s lacks network cards or MACs that the machine had (%s), so its network settings may "+
		"match nothing.", users[0].Address.Local(), phrase.List(cards, 4))
}

// leftDisks returns the indexes of the machine's disks that are neither the root disk nor in a volume.
func leftDisks(a *foreign.Appliance, s *spec.Spec, image *spec.Image) (left []int) {
	for _, d := range a.Attached().Disks {
		if n := d.Number - 1; n > 0 && !slices.Contains(left, n) && !slices.ContainsFunc(s.Volumes, func(v spec.Volume) bool {
			at, err := a.Find(v.Disk)
			return v.Image == image.Address && err == nil && at == n
		}) {
			left = append(left, n)
		}
	}
	return left
}

func describeDisks(a *foreign.Appliance, left []int, image *spec.Image) Omission {
	var names, volumes, attachments []string
	for _, n := range left {
		d := a.Disks[n]
		label := fmt.Sprintf("%s_disk%d", strings.Map(identifierRune, image.Address.Relative().DefaultName()), n+1)
		size := spec.MiB(max(1, (d.Capacity+mib-1)/mib))
		names = append(names, fmt.Sprintf("disk %d (%.80s)", n+1, cmp.Or(d.Name, "blank")))
		volumes = append(volumes, fmt.Sprintf("volume %q {\n  image = %s\n  disk  = %d\n  size  = %q\n}\n",
			label, image.Address.Relative(), n+1, size.Written()))
		attachments = append(attachments, fmt.Sprintf("# in the instance: attach { volume = volume.%s }", label))
	}
	return Omission{Title: "Disk is not imported", Paste: strings.Join(volumes, "") + strings.Join(attachments, "\n"),
		Detail: fmt.Sprintf("%s has %d disks. Instances boot from %.80s, and no volume has %s. "+
			"To import the data, add:",
			image.FileName(), len(a.Disks), a.Disks[0].Name, strings.Join(names, " or "))}
}

func identifierRune(r rune) rune {
	if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
		return r
	}
	return '_'
}

// missingProperties returns the lines for the firmware that the image or one of its instances should have. Whoever
// has written another value has decided.
func missingProperties(a *foreign.Appliance, s *spec.Spec, image *spec.Image) (lines []string) {
	lacks := func(name, value string) bool { return lacksProperty(s, image, name, value) }
	if a.UEFI && lacks("hw_firmware_type", "") {
		lines = append(lines, `hw_firmware_type = "uefi"`)
	}
	if a.SecureBoot && lacks("os_secure_boot", "") && lacks("hw_firmware_type", "bios") {
		lines = append(lines, `os_secure_boot = "required"`)
	}
	return lines
}

// lacksProperty reports whether an image, and one of its instances if it has any, has no such property that begins
// with value.
func lacksProperty(s *spec.Spec, image *spec.Image, name, value string) bool {
	lacks := func(properties map[string]string) bool {
		return properties[name] == "" || !strings.HasPrefix(properties[name], value)
	}
	users := usersOf(s, image)
	return lacks(image.Properties) &&
		(len(users) == 0 || slices.ContainsFunc(users, func(in *spec.Instance) bool { return lacks(in.Properties) }))
}

// usersOf returns the instances that boot from an image, or from the source of a volume.
func usersOf(s *spec.Spec, image *spec.Image) (users []*spec.Instance) {
	for i := range s.Instances {
		if in := &s.Instances[i]; in.BootVolume() == image.Address || s.SystemImage(in) == image.Address {
			users = append(users, in)
		}
	}
	return users
}

// holderOf returns the block that has the properties for an image. A volume has none, so that is its instance.
func holderOf(s *spec.Spec, image *spec.Image) spec.Address {
	if users := usersOf(s, image); image.IsOfVolume() && len(users) > 0 {
		return users[0].Address.Local()
	}
	return image.Address.Local()
}
