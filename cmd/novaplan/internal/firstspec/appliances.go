package firstspec

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Appliance is a machine that another hypervisor has exported.
type Appliance struct {
	*foreign.Appliance
	File    string    // as the user has named it
	Sources []Content // of its disks
}

// Content is where a volume gets its data. The zero value stands for a blank disk.
type Content struct {
	Source   string // a path from the folder
	Location string // the absolute path
	Disk     int    // its number in an OVA or OVF, or 0
	Format   string // "" if the name says it
}

// Appliances holds the machines to import, and the user's choice of their networks.
type Appliances struct {
	Machines []Appliance
	Networks map[string]string // names of network blocks, by the names that the machines know
	// Reported has the capabilities of the folder's hosts that have answered, by the hosts' names.
	Reported map[string]map[string]string
}

// lacksOfHosts returns the hardware that each host lacks, as far as it or its block says.
func (w *writer) lacksOfHosts(appliances Appliances) (hosts foreign.Hosts) {
	for i, h := range w.spec.Hosts {
		reported, isKnown := appliances.Reported[h.Name]
		if w.fleet != nil {
			reported, isKnown = w.fleet.Hosts[i].Info.Capabilities, true
		}
		if lacks, isWritten := h.Capabilities[compat.CapabilityUnsupported]; isWritten || isKnown || w.spec.Simulated() {
			if !isWritten {
				lacks = reported[compat.CapabilityUnsupported]
			}
			hosts = append(hosts, strings.Split(strings.ReplaceAll(lacks, " ", ""), ","))
		}
	}
	return hosts
}

// Import is an appliance that has got its blocks.
type Import struct {
	Address       spec.Address
	File, Summary string
	Notes         []string // what is dropped or changed
}

// AddAppliances returns one more file for a folder, with the blocks of machines. There is no file if the folder has
// them all already.
func AddAppliances(to Folder, appliances Appliances) (*Draft, error) {
	w := &writer{spec: *to.Spec, labels: usedLabels(to)}
	w.spec.Flavors, w.spec.Networks = slices.Clone(w.spec.Flavors), slices.Clone(w.spec.Networks)
	w.spec.Instances, w.spec.Volumes = slices.Clone(w.spec.Instances), slices.Clone(w.spec.Volumes)
	if err := w.writeAppliances(appliances); err != nil || len(w.Imports) == 0 {
		return &w.Draft, err
	}
	added, err := file(to.File, &w.networks, &w.flavors, &w.instances)
	w.Files = []File{added}
	return &w.Draft, err
}

func (w *writer) writeAppliances(appliances Appliances) error {
	networks, err := w.mapNetworks(appliances)
	if err != nil {
		return err
	}
	w.cardNetworks, w.lacks = appliances.networkNames(), w.lacksOfHosts(appliances)
	for _, a := range appliances.Machines {
		if why := w.findTwin(a); why != "" {
			w.LeftAlone = append(w.LeftAlone, a.File+": "+why)
		} else {
			w.writeAppliance(a, networks)
		}
	}
	return nil
}

// findTwin says which block stands for a machine already, or returns "".
func (w *writer) findTwin(a Appliance) string {
	for _, v := range w.spec.Volumes {
		if v.Location == a.Sources[0].Location {
			return "it is the source of " + string(v.Address) + " already"
		}
	}
	for i := range w.spec.Instances {
		in := &w.spec.Instances[i]
		has := func(c foreign.Card) bool { return hasMAC(in, c.MAC) }
		lacks := func(c foreign.Card) bool { return c.MAC != "" && !has(c) }
		if strings.EqualFold(in.SMBIOSUUID, a.UUID) && !slices.ContainsFunc(a.Cards, lacks) &&
			slices.ContainsFunc(a.Cards, has) {
			return string(in.Address) + " has its MACs and UUID, and so is taken for the same machine; " +
				"to import a copy, give one of them another MAC"
		}
	}
	return ""
}

func hasMAC(in *spec.Instance, mac string) bool {
	return mac != "" && slices.ContainsFunc(in.NICs, func(nic spec.NIC) bool { return strings.EqualFold(nic.MAC, mac) })
}

// importer writes the blocks of one appliance.
type importer struct {
	*writer
	Appliance
	fit      foreign.Fit
	instance *spec.Instance // in writer.spec, with what the next machines must not repeat
	body     text
	notes    []string
}

func (im *importer) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(im.notes, note) {
		im.notes = append(im.notes, note)
	}
}

// warnf says something that needs a decision, both in the block and as a warning.
func (im *importer) warnf(format string, args ...any) {
	warning := fmt.Sprintf(format, args...)
	im.body.comment(warning)
	if !slices.Contains(im.Warnings, warning) {
		im.Warnings = append(im.Warnings, warning)
	}
}

func (w *writer) writeAppliance(a Appliance, networks map[string]spec.Network) {
	stem, _, _ := strings.Cut(path.Base(a.Sources[0].Source), ".")
	label := slug(a.Name, "vm")
	if label == "vm" { // It has no name, or none in Latin letters.
		label = slug(stem, "vm")
	}
	address := w.labels.take("instance", label)
	w.spec.Instances = append(w.spec.Instances, spec.Instance{Address: address})
	im := &importer{writer: w, Appliance: a, instance: &w.spec.Instances[len(w.spec.Instances)-1]}
	im.fit = a.Fit(w.lacks)
	im.notes = slices.Clone(im.fit.Notes)

	size := im.writeSize()
	im.writeIdentity()
	im.writeProperties(size)
	volumes := im.writeVolumes()
	im.writeCards(networks)
	im.noteLosses()

	firmware := "BIOS"
	if a.UEFI {
		firmware = "UEFI"
	}
	summary := fmt.Sprintf("%s, %s, %s, %s on %s, %s", phrase.Count(size.VCPUs, "vCPU", "vCPUs"),
		phrase.Size(int64(size.RAM)), firmware, phrase.Count(len(a.Disks), "disk", "disks"), im.fit.Bus,
		phrase.Count(len(a.Cards), "card", "cards"))
	w.Imports = append(w.Imports, Import{Address: address, File: a.File, Summary: summary, Notes: im.notes})
	w.instances.comment(fmt.Sprintf("The machine %.80q from %s. Its system is %s.",
		cmp.Or(a.Name, stem), a.File, cmp.Or(a.System, "not stated")))
	for _, note := range im.notes {
		w.instances.comment(note)
	}
	w.instances.linef("%s\n%s%s\n}\n\n%s", header(address), im.body.String(), keepForever, volumes)
}

// keepForever goes on the instance alone. An attached volume isn't deleted, and a restore has to lift each such line.
const keepForever = "lifecycle { prevent_destroy = true }"

func (im *importer) writeSize() spec.Flavor {
	const mostVCPUs, usualMiB = 4096, 2048
	size := spec.Flavor{VCPUs: int(min(max(im.VCPUs, 1), mostVCPUs)), RAM: spec.MiB(cmp.Or(im.MemoryMiB, usualMiB))}
	if im.VCPUs <= 0 || im.MemoryMiB == 0 {
		im.notef("Its size is not fully stated, so check the flavor.")
	}
	im.body.linef("flavor = %s", im.flavorOfSize(size, ""))
	return size
}

const getsDrive = "It looks like a template for cloud-init, so it gets a config drive. If it has been in use, " +
	`write config_drive { type = "none" }, or it gets new host keys and network settings.`

// writeIdentity writes what decides whether the guest takes itself for the same machine.
func (im *importer) writeIdentity() {
	other := slices.IndexFunc(im.spec.Instances, func(in spec.Instance) bool {
		return strings.EqualFold(in.SMBIOSUUID, im.UUID)
	})
	switch {
	case im.UUID == "" && im.WantsCloudInit:
	case im.UUID == "":
		im.notef("Its SMBIOS UUID is not stated, so it gets a new one. If a licence depends on the old one, " +
			"write that as smbios_uuid.")
	case other >= 0:
		im.notef("It gets a new SMBIOS UUID, because %s has %s already.", im.spec.Instances[other].Address, im.UUID)
	default:
		im.instance.SMBIOSUUID = im.UUID
		im.body.linef("smbios_uuid = %s", quote(im.UUID))
	}
	switch {
	case !im.WantsCloudInit:
		im.body.linef(`config_drive { type = "none" }%s`, remark("with a drive, cloud-init would renew its host keys"))
	case len(im.spec.Keypairs) == 1:
		im.body.linef("keypair = %s", hcltext.Reference(im.spec.Keypairs[0].Address))
		im.notef(getsDrive)
	default:
		im.notef(getsDrive + " Otherwise add a keypair or user_data to log in.")
	}
}

func (im *importer) writeProperties(size spec.Flavor) {
	im.body.linef("properties = {")
	for _, p := range im.fit.Properties {
		im.body.linef("%s = %s", p[0], quote(p[1]))
	}
	// By default, each vCPU is a socket, and for Windows a core.
	cores, vcpus := im.CoresPerSocket, int64(size.VCPUs)
	if cores > 0 && vcpus > 1 && vcpus%cores == 0 && (cores > 1 || im.Windows) {
		im.body.linef("hw_cpu_sockets = \"%d\"\nhw_cpu_cores = \"%d\"", vcpus/cores, cores)
	}
	im.body.linef("}")
}

// writeVolumes writes the attach blocks, and returns the volume blocks.
func (im *importer) writeVolumes() string {
	var t text
	for n, d := range im.Disks {
		address := im.labels.take("volume", fmt.Sprintf("%.38s-disk%d", im.instance.Address.Label(), n+1))
		t.linef("%s", header(address))
		from := im.Sources[n]
		if from.Source != "" {
			t.linef("source = %s", quote(from.Source))
			im.spec.Volumes = append(im.spec.Volumes, spec.Volume{Address: address, Location: from.Location})
		}
		if from.Format != "" {
			t.linef("format = %s", quote(from.Format))
		}
		if from.Disk > 0 {
			t.linef("disk = %d", from.Disk)
		}
		capacity, _ := size((d.Capacity + 1<<20 - 1) >> 20)
		t.linef("size = %s\n}\n", capacity)
		switch {
		case n == 0:
			im.body.linef("attach {\nvolume = %s\nboot = true\n}", address)
		case im.fit.Bus == "virtio":
			im.body.linef("attach { volume = %s }", address)
		default:
			im.body.linef("attach {\nvolume = %s\ndisk_bus = %s\n}", address, quote(im.fit.Bus))
		}
	}
	return t.String()
}

func (im *importer) noteLosses() {
	if im.UEFI && !im.Windows && !im.WantsCloudInit {
		im.notef("Its UEFI variables (NVRAM) and boot entries are not imported. If it ends in the UEFI shell, see " +
			`"Mend a lost boot entry" in docs/moving-in/importing.md.`)
	} else if im.UEFI {
		im.notef("Its UEFI variables (NVRAM) and boot entries are not imported, so it starts the disk's default loader.")
	}
	if im.Windows && len(im.Disks) > 1 {
		im.notef("Windows may take its other disks for new ones and keep them offline. Bring them online in its " +
			"Disk Management.")
	}
	im.notes = append(im.notes, im.Notes...)
	if len(im.Media) > 0 {
		im.notef("It had %.200s in a drive. If that is needed, make it an image, and add a cdrom block.",
			list(im.Media))
	}
	if len(im.Dropped) > 0 {
		im.notef("These are dropped: %s.", strings.Join(im.Dropped, "; "))
	}
	for _, image := range im.spec.Images {
		if image.Location == im.Sources[0].Location {
			im.warnf("%s has the same source. If a guest of that image is this machine, remove one of the two "+
				"before you apply.", image.Address)
		}
	}
}
