package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// restoreTarget is the fleet that the instance of a backup is declared in, and the user's choices there.
type restoreTarget struct {
	Spec    *spec.Spec   // of the folder
	Status  *wire.Status // tells which MAC addresses and serial numbers are taken
	Address spec.Address // the instance gets
	Pool    spec.Address // for all disks; may be "" unless the folder has several
	Network spec.Address // for all NICs; "" keeps their original networks
}

// declareInstance returns the blocks of an instance that can take the disks of a backup: stopped, with empty disks of
// the right sizes. Further disks become volumes.
func declareInstance(b wire.Backup, at restoreTarget) (string, error) {
	elsewhere := adviseRestore(unusedAddress(at), b)
	switch {
	case at.Address.Module() != "":
		return "", fmt.Errorf("%s is not in the spec, and only its module can declare it; put that back, or "+
			"choose a new address: %s", at.Address, elsewhere)
	case slices.ContainsFunc(at.Spec.Instances, func(in spec.Instance) bool {
		return in.Address.Local().Block() == at.Address
	}):
		return "", fmt.Errorf("%s has count or for_each; say which of its instances gets the backup", at.Address)
	case at.Address != at.Address.Block():
		return "", fmt.Errorf("%s is not in the spec, and one element of a block can't be declared by itself; "+
			"choose a new address: %s", at.Address, elsewhere)
	case spec.Address(b.Instance).Kind() == "volume":
		return "", fmt.Errorf("%s holds no guest, but %s: restore it to the address of a volume", b.ID, b.Instance)
	}
	label, g := at.Address.Label(), b.Guest
	pool, err := at.poolLine()
	if err != nil {
		return "", err
	}
	flavor := spec.NewAddress("flavor", label+"-restored")
	sizes := fmt.Sprintf("vcpus = %d\nram = %s\n", g.VCPUs, sizeLiteral(g.MemoryMiB<<20))
	var volumes, attach string
	hasRoot := slices.ContainsFunc(b.Disks, func(d wire.BackupDisk) bool { return d.Name == "root" })
	for n, d := range b.Disks {
		switch d.Name {
		case "root":
			sizes += "disk = " + sizeLiteral(d.Bytes) + "\n"
		case "ephemeral":
			sizes += "ephemeral = " + sizeLiteral(d.Bytes) + "\n"
		default:
			volume := spec.NewAddress("volume", label+state.DeclaredVolumeSuffix(n))
			volumes += fmt.Sprintf("volume %s { # was %s\n%ssize = %s\n%s}\n\n", hcltext.Quote(volume.Label()),
				hcltext.Quote(d.Name), at.volumeName(d), sizeLiteral(d.Bytes), pool)
			if attach == "" && !hasRoot && !g.Adopted { // The boot volume is the first.
				attach = "attach {\nvolume = " + hcltext.Reference(volume) + "\nboot = true\n}\n"
				continue
			}
			if bus := g.DiskBuses[d.Serial]; bus != "" {
				attach += "attach {\nvolume = " + hcltext.Reference(volume) + "\ndisk_bus = " + hcltext.Quote(bus) + "\n}\n"
				continue
			}
			attach += "attach { volume = " + hcltext.Reference(volume) + " }\n"
		}
	}
	if g.SwapMiB > 0 {
		sizes += "swap = " + sizeLiteral(g.SwapMiB<<20) + "\n"
	}
	instance := "flavor = " + hcltext.Reference(flavor) + "\n" + pool +
		"boot_order = [\"disk\"]\nstate = \"stopped\" # remove this line to start it\n"
	if at.Address.Local() == spec.Address(b.Instance).Local() && g.Name != spec.GuestName(label) && !g.Adopted {
		instance += "name = " + hcltext.Quote(g.Name) + "\n"
	}
	instance += at.securityLines(b) + propertiesLiteral(g.Properties) + at.identityLines(b) + at.nics(g.NICs) + attach
	instance += at.keyLines(b)
	if at.Address != spec.Address(b.Instance).Local() {
		instance += noBackups
	}
	return fmt.Sprintf("# Written by novaplan restore for the %s %s.\n\nflavor %s {\n%s}\n\n%sinstance %s {\n%s}\n",
		sourceNoun(b), hcltext.Quote(b.ID), hcltext.Quote(flavor.Label()), sizes, volumes,
		hcltext.Quote(label), instance), nil
}

// identityLines keep what the guest knows itself by. Only the original gets its SMBIOS UUID back.
func (at restoreTarget) identityLines(b wire.Backup) (text string) {
	if id := b.Guest.SMBIOSUUID; id != "" {
		line := "smbios_uuid = " + hcltext.Quote(id)
		text = line + " # remove this line if the original still runs\n"
		if at.Address != spec.Address(b.Instance).Local() ||
			slices.ContainsFunc(at.Spec.Instances, func(in spec.Instance) bool { return in.SMBIOSUUID == id }) {
			text = "# It is a copy, with a UUID of its own. If it replaces the original, write: " + line + "\n"
		}
	}
	if b.Guest.NoConfigDrive {
		text += "config_drive { type = " + hcltext.Quote(string(spec.NoConfigDrive)) + " }\n"
	}
	return text
}

// poolLine returns the attribute that puts a declared disk into its pool, or "" if none is needed.
func (at restoreTarget) poolLine() (string, error) {
	switch {
	case at.Pool != "":
		return "pool = " + hcltext.Reference(at.Pool) + "\n", nil
	case len(at.Spec.Pools) > 1:
		return "", fmt.Errorf("there are several pools; say which gets the disks, as in -pool %s",
			at.Spec.Pools[0].Address.Local())
	}
	return "", nil
}

// sizeLiteral rounds up to whole MiB.
func sizeLiteral(bytes int64) string {
	return hcltext.Quote(spec.MiB((bytes + 1<<20 - 1) >> 20).Written())
}

// volumeName keeps the serial number by which the guest finds a volume, unless the stack has a volume with it.
func (at restoreTarget) volumeName(d wire.BackupDisk) string {
	if d.Serial == "" || slices.ContainsFunc(at.Spec.Volumes, func(v spec.Volume) bool { return v.Name == d.Serial }) {
		return ""
	}
	return "name = " + hcltext.Quote(d.Serial) + "\n"
}

func propertiesLiteral(all map[string]string) string {
	if len(all) == 0 {
		return ""
	}
	text := "properties = {\n"
	for _, key := range slices.Sorted(maps.Keys(all)) {
		text += hcltext.Quote(key) + " = " + hcltext.Quote(all[key]) + "\n"
	}
	return text + "}\n"
}

// networkFor returns the network that a declared NIC is connected to.
func (at restoreTarget) networkFor(n wire.BackupNIC) spec.Address {
	network := spec.Address(n.Network).Local().Relative()
	if own := at.Spec.Networks; len(own) == 1 && !at.Spec.Tenant {
		network = own[0].Address
	}
	return cmp.Or(at.Network, network)
}

// noBackups exempts a copy from the folder's backup block.
const noBackups = "backup { enabled = false } # it is a copy; remove this line to have it backed up\n"

func (at restoreTarget) nics(all []wire.BackupNIC) string {
	var text strings.Builder
	for _, n := range all {
		network := at.networkFor(n)
		fmt.Fprintf(&text, "nic { # was on %s\nnetwork = %s\n", hcltext.Quote(strings.TrimSpace(n.Network+" "+n.IP)),
			hcltext.Reference(network))
		if n.MAC != "" && !slices.ContainsFunc(at.Status.Instances, func(in wire.Instance) bool {
			return slices.ContainsFunc(in.NICs, func(other wire.NIC) bool { return other.MAC == n.MAC })
		}) {
			text.WriteString("mac = " + hcltext.Quote(n.MAC) + "\n")
		}
		if n.Model != "" {
			text.WriteString("model = " + hcltext.Quote(n.Model) + "\n")
		}
		if n.Slot != 0 {
			fmt.Fprintf(&text, "slot = %d\n", n.Slot)
		}
		if n.VLAN != 0 && at.Network == "" && network == spec.Address(n.Network) {
			fmt.Fprintf(&text, "vlan = %d\n", n.VLAN)
		}
		text.WriteString("}\n")
	}
	return text.String()
}

// unusedAddress returns an address that neither the folder nor the fleet has, so that a restore to it replaces nothing.
func unusedAddress(at restoreTarget) spec.Address {
	taken := map[spec.Address]bool{}
	for i := range at.Spec.Instances {
		taken[at.Spec.Instances[i].Address.Local().Block()] = true
	}
	for i := range at.Status.Instances {
		taken[spec.Address(at.Status.Instances[i].Address).Local().Block()] = true
	}
	a := spec.NewAddress("instance", "restored")
	for n := 2; taken[a]; n++ {
		a = spec.NewAddress("instance", fmt.Sprint("restored", n))
	}
	return a
}
