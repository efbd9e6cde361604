package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// This file holds the attributes and checks for instances that are installed rather than built from an image.

var cdromTable = newBodyTable("cdrom block",
	refField("image", "image", func(c *spec.CDROM) *spec.Address { return &c.Image }).
		withDefaultDoc("an empty drive").withDoc("the ISO in the drive").withCheck(checkMedium),
)

func checkMedium(a *arg, c *spec.CDROM) {
	image := lookupElement[spec.Image](a.ev, c.Image)
	if c.Image.Kind() == "snapshot" || image != nil && image.Format != spec.FormatISO {
		a.invalid("%s is a disk. A drive takes an image with format = \"iso\".", c.Image.Local())
	}
}

func addCDROM(a *arg, i *spec.Instance, _ string, c spec.CDROM) {
	if len(i.CDROMs) == spec.MaxCDROMs {
		a.ev.errorOnce(a.rng, "Too many drives", fmt.Sprintf("An instance can have %d cdrom blocks.", spec.MaxCDROMs))
		return
	}
	i.CDROMs = append(i.CDROMs, c)
}

var bootDevices = []string{string(spec.BootDisk), string(spec.BootCDROM), string(spec.BootNetwork)}

// bootSynonyms maps other tools' names for boot devices to ours.
var bootSynonyms = map[string]string{"hd": "disk", "pxe": "network", "dvd": "cdrom", "iso": "cdrom", "net": "network"}

var bootOrderField = newField("boot_order", `list of "disk", "cdrom" and "network"`, setBootOrder).
	withDefaultDoc("the disk; without `image`, then the CD-ROMs").
	withDoc("what the firmware tries to boot, in order; applies from the next start")

func setBootOrder(a *arg, i *spec.Instance) {
	list, ok := a.textList()
	if !ok {
		return
	}
	if len(list) == 0 {
		a.invalid("An empty boot_order would boot nothing. Leave it out for the default.")
	}
	i.BootOrder = nil
	for n, device := range list {
		switch {
		case !slices.Contains(bootDevices, device):
			a.invalid("A guest boots from %s, not from %q.%s", joinOr(bootDevices), device,
				suggestWord(orDefault(bootSynonyms[device], device), bootDevices))
			return
		case slices.Contains(list[:n], device):
			a.invalid("boot_order has %q twice.", device)
			return
		}
		i.BootOrder = append(i.BootOrder, spec.BootDevice(device))
	}
}

var propertiesField = textMapField("properties", func(i *spec.Instance) *map[string]string { return &i.Properties }).
	withDoc("image properties, such as the firmware, for this instance; they override those of its image").
	withCheck(func(a *arg, i *spec.Instance) { a.warnOfUnusedProperties(&spec.Image{Properties: i.Properties}) })

// checkISO refuses properties of an ISO. If they applied, a guest would lose its firmware along with its installer.
func (c *checker) checkISO(i *spec.Image) {
	if i.Format == spec.FormatISO && len(i.Properties) > 0 {
		c.fail("properties", "Invalid value for properties",
			"A guest keeps its hardware when the ISO is gone. Move properties into the instance's block.")
	}
}

// blockRange returns where the n-th nested block of a kind is written. A dynamic block stands for all from it on.
func (c *checker) blockRange(name string, n int) hcl.Range {
	for _, it := range c.block.content.blocks {
		if c.block.kind.schema().blocks[it.nested].name != name {
			continue
		}
		if n--; n < 0 || it.dynamic != nil {
			return it.def
		}
	}
	return c.block.def
}

// checkInstallation checks what an instance boots, and the hardware that its own block asks for.
func (c *checker) checkInstallation(i *spec.Instance) {
	c.checkXMLPatch(i)
	c.checkHostDevices(i)
	c.checkBootVolume(i)
	if i.Adopt != nil {
		c.checkAdoptedSetup(i)
		return
	}
	image := lookupElement[spec.Image](c.ev, i.Image)
	if image != nil && image.Format == spec.FormatISO {
		c.fail("image", "Invalid value for image", "%s is an ISO, not a disk. To install from it, leave image out "+
			"and write: cdrom { image = %[1]s }", i.Image.Local())
	}
	if rescue := lookupElement[spec.Image](c.ev, i.RescueImage); rescue != nil && rescue.Format == spec.FormatISO {
		c.fail("rescue_image", "Invalid value for rescue_image", "%s is an ISO, not a disk. To boot it, write "+
			"boot_order = [\"cdrom\", \"disk\"] and: cdrom { image = %[1]s }", i.RescueImage.Local())
	}
	boots := c.bootImage(i)
	c.checkConfigDrive(i, boots)
	c.checkDevices(i, boots)
	if !i.IsBlank() && !i.HasSetup() {
		return
	}
	flavor := lookupElement[spec.Flavor](c.ev, i.Flavor)
	if i.IsBlank() {
		c.checkBlank(i, flavor)
	}
	c.checkBootOrder(i)
	c.checkOwnProperties(i, image, flavor)
	c.checkMediaFit(i, flavor)
}

// checkBootVolume refuses settings that need a root disk.
func (c *checker) checkBootVolume(i *spec.Instance) {
	switch boot := i.BootVolume(); {
	case boot == "":
	case i.Adopt != nil:
		c.ev.errorOnce(c.blockRange("attach", 0), "Not for an adopted guest",
			"An adopted guest boots from the disk that it was found with. Remove boot.")
	case i.Image != "":
		c.fail("image", "Invalid value for image",
			"The instance boots from %s and has no root disk. Move image into the volume's block.", boot.Local())
	case i.Backup != nil && !i.Backup.HasPlace():
		c.ev.errorOnce(c.blockRange("backup", 0), "Missing argument", fmt.Sprintf("Without folder or pool, only "+
			"the root disk is copied, and an instance that boots from %s has none. Add one of them.", boot.Local()))
	}
}

func (c *checker) checkAdoptedSetup(i *spec.Instance) {
	const advice = "An adopted guest keeps the %s that it was found with. Change that with xml_patch, or with virsh."
	if len(i.CDROMs) > 0 {
		c.ev.errorOnce(c.blockRange("cdrom", 0), "Not for an adopted guest",
			"An adopted guest keeps the drives and media that it was found with. Change them with virsh.")
	}
	if len(i.BootOrder) > 0 {
		c.fail("boot_order", "Not for an adopted guest", advice, "boot order")
	}
	if len(i.Properties) > 0 {
		c.fail("properties", "Not for an adopted guest", advice, "hardware")
	}
}

// checkBlank refuses settings that need an image. Whether the instance has something to boot is for the plan to say,
// because one that is installed needs nothing but its disk.
func (c *checker) checkBlank(i *spec.Instance, flavor *spec.Flavor) {
	if flavor != nil && flavor.Disk == 0 && i.Flavor.IsDerived() {
		c.fail("disk", "Missing image or disk size", "This instance has no image. Add one, or give its empty root "+
			"disk a size, such as disk = \"20GiB\".")
	} else if flavor != nil && flavor.Disk == 0 {
		c.fail("flavor", "Missing image or disk size", "Without image, the root disk is empty and has the size that "+
			"the flavor gives it, but %s sets no disk.", i.Flavor.Local())
	}
	if i.OnHostLoss == spec.LossRebuild {
		c.fail("on_host_loss", "Invalid value for on_host_loss", "An instance without image can't be rebuilt.")
	}
	if i.State == spec.Rescued && i.RescueImage == "" {
		c.fail("state", "Missing argument", "An instance without image needs a rescue_image to be rescued.")
	}
}

// checkBootOrder refuses an order in which nothing can boot. A single device may be missing: the order needn't be
// edited when the installer goes.
func (c *checker) checkBootOrder(i *spec.Instance) {
	has := map[spec.BootDevice]bool{
		spec.BootDisk: true, spec.BootCDROM: len(i.CDROMs) > 0, spec.BootNetwork: len(i.NICs) > 0,
	}
	switch {
	case slices.Contains(i.BootOrder, spec.BootNetwork) && !has[spec.BootNetwork]:
		c.fail("boot_order", "Invalid value for boot_order", "To boot from the network, the instance needs a nic.")
	case len(i.BootOrder) > 0 && !slices.ContainsFunc(i.BootOrder, func(d spec.BootDevice) bool { return has[d] }):
		c.fail("boot_order", "Invalid value for boot_order",
			"The instance has no cdrom, so it would boot nothing. Add \"disk\", or remove boot_order.")
	}
}

// checkOwnProperties checks an instance's properties, merged over its image's.
func (c *checker) checkOwnProperties(i *spec.Instance, image *spec.Image, flavor *spec.Flavor) {
	all := i.Properties
	if len(all) == 0 {
		return
	}
	if image != nil {
		all = spec.MergeProperties(image.Properties, all)
	}
	problems := ImagePropertyProblems(all)
	if len(problems) > 0 {
		c.fail("properties", "Invalid value for properties", "%s", strings.Join(problems, "\n"))
	} else if flavor != nil {
		if _, err := spec.TopologyOf(all, flavor.VCPUs); err != nil {
			c.fail("properties", "Flavor doesn't fit the properties", "%s: %s.", describeFlavor(flavor.Address), err)
		}
	}
}

// checkMediaFit refuses a flavor that is smaller than an ISO asks for.
func (c *checker) checkMediaFit(i *spec.Instance, flavor *spec.Flavor) {
	for _, drive := range i.CDROMs {
		switch iso := lookupElement[spec.Image](c.ev, drive.Image); {
		case iso == nil || flavor == nil:
		case flavor.RAM < iso.MinRAM:
			c.fail("ram", "Flavor too small", "%s needs %d MiB of memory, %s has %d MiB.",
				iso.Address, iso.MinRAM, describeFlavor(flavor.Address), flavor.RAM)
		case flavor.Disk > 0 && flavor.Disk < iso.MinDisk && i.BootVolume() == "":
			c.fail("disk", "Flavor too small", "%s needs a root disk of %d MiB, %s has %d MiB.",
				iso.Address, iso.MinDisk, describeFlavor(flavor.Address), flavor.Disk)
		}
	}
}
