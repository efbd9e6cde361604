package main

import (
	"cmp"
	"fmt"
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
	// Unplugged gives the NICs no link, so that the guest can be started beside its original.
	Unplugged bool
}

// declareInstance returns the blocks of an instance that can take the disks of a backup: stopped, with empty disks of
// the right sizes. Further disks become volumes.
func declareInstance(b wire.Backup, at restoreTarget) (string, error) {
	elsewhere := adviseRestore(unusedAddress(at, "instance", "restored"), b)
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
	label, g, like := at.Address.Label(), b.Guest, at.likenessOf(b)
	pool, err := at.poolLine()
	if err != nil {
		return "", err
	}
	flavor := spec.NewAddress("flavor", label+"-restored")
	sizes := fmt.Sprintf("vcpus = %d\nram = %s\n", g.VCPUs, sizeLiteral(g.MemoryMiB<<20))
	for _, d := range b.Disks {
		switch d.Name {
		case "root":
			sizes += "disk = " + sizeLiteral(d.Bytes) + "\n"
		case "ephemeral":
			sizes += "ephemeral = " + sizeLiteral(d.Bytes) + "\n"
		}
	}
	volumes, attach := declareVolumes(b, like, label, pool)
	if g.SwapMiB > 0 {
		sizes += "swap = " + sizeLiteral(g.SwapMiB<<20) + "\n"
	}
	instance := "flavor = " + hcltext.Reference(flavor) + "\n" + pool + "boot_order = [\"disk\"]\nstate = \"stopped\""
	if !at.Unplugged {
		instance += " # remove this line to start it"
	}
	instance += "\n"
	if at.Address.Local() == spec.Address(b.Instance).Local() && g.Name != spec.GuestName(label) && !g.Adopted {
		instance += "name = " + hcltext.Quote(g.Name) + "\n"
	}
	instance += at.securityLines(b) + like.instanceLines() + at.identityLines(b) + at.nics(g.NICs) + attach
	instance += at.keyLines(b)
	if at.Address != spec.Address(b.Instance).Local() {
		instance += noBackups
	}
	heading := fmt.Sprintf("Written by novaplan restore for the %s %s.", sourceNoun(b), hcltext.Quote(b.ID))
	return fmt.Sprintf("# %s\n\nflavor %s {\n%s}\n\n%sinstance %s {\n%s}\n",
		strings.Join(append([]string{heading}, like.notes(b)...), "\n# "), hcltext.Quote(flavor.Label()),
		sizes+like.flavorLines(g), volumes, hcltext.Quote(label), instance), nil
}

// declareVolumes returns the volume blocks for the further disks of a backup, and their attach blocks. The names of the
// volumes are the serial numbers by which the guest finds them.
func declareVolumes(b wire.Backup, like *likeness, label, pool string) (volumes, attach string) {
	attachments := make([]string, len(like.Disks))
	isRoot := func(d wire.BackupDisk) bool { return d.Name == "root" }
	needsBoot := !b.Guest.Adopted && !slices.ContainsFunc(b.Disks, isRoot)
	for n, d := range b.Disks {
		at := like.placeOf(d)
		if at < 0 {
			continue
		}
		volume := spec.NewAddress("volume", label+state.DeclaredVolumeSuffix(n))
		volumes += fmt.Sprintf("volume %s { # was %s\n%ssize = %s\n%s}\n\n", hcltext.Quote(volume.Label()),
			hcltext.Quote(d.Name), textAttribute("name", like.Disks[at].Serial), sizeLiteral(d.Bytes), pool)
		line, bus := "volume = "+hcltext.Reference(volume), textAttribute("disk_bus", like.Disks[at].Bus)
		switch {
		case needsBoot: // The boot volume is the first.
			attach, needsBoot = "attach {\n"+line+"\nboot = true\n}\n", false
		case bus != "":
			attachments[at] = "attach {\n" + line + "\n" + bus + "}\n"
		default:
			attachments[at] = "attach { " + line + " }\n"
		}
	}
	return volumes, attach + strings.Join(attachments, "")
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

// volumeName keeps the serial number of a volume that is restored alone, unless the stack has a volume with it. The two
// may then be attached to one guest.
func (at restoreTarget) volumeName(d wire.BackupDisk) string {
	if d.Serial == "" || slices.ContainsFunc(at.Spec.Volumes, func(v spec.Volume) bool { return v.Name == d.Serial }) {
		return ""
	}
	return "name = " + hcltext.Quote(d.Serial) + "\n"
}

// networkFor returns the network that a declared NIC is connected to.
func (at restoreTarget) networkFor(n wire.BackupNIC) spec.Address {
	network := spec.Address(n.Network).Local().Relative()
	if own := at.Spec.Networks; len(own) == 1 && !at.Spec.Tenant {
		network = own[0].Address
	}
	return cmp.Or(at.Network, network)
}

// keepsVLAN reports whether a declared NIC is on the network on which its tag had its meaning.
func (at restoreTarget) keepsVLAN(n wire.BackupNIC) bool {
	return at.Network == "" && at.networkFor(n) == spec.Address(n.Network)
}

// noBackups exempts a copy from the folder's backup block.
const noBackups = "backup { enabled = false } # it is a copy; remove this line to have it backed up\n"

func (at restoreTarget) nics(all []wire.BackupNIC) string {
	var text strings.Builder
	for i, n := range all {
		label := ""
		if n.Name != "" && n.Name != fmt.Sprint("nic", i) {
			label = hcltext.Quote(n.Name) + " "
		}
		fmt.Fprintf(&text, "nic %s{ # was on %s\nnetwork = %s\n", label,
			hcltext.Quote(strings.TrimSpace(n.Network+" "+n.IP)), hcltext.Reference(at.networkFor(n)))
		if n.MAC != "" && !slices.ContainsFunc(at.Status.Instances, func(in wire.Instance) bool {
			return slices.ContainsFunc(in.NICs, func(other wire.NIC) bool { return other.MAC == n.MAC })
		}) {
			text.WriteString("mac = " + hcltext.Quote(n.MAC) + "\n")
		}
		if at.Unplugged {
			text.WriteString("connected = false # remove this line to plug it in\n")
		}
		if n.Model != "" {
			text.WriteString("model = " + hcltext.Quote(n.Model) + "\n")
		}
		if n.Slot != 0 {
			fmt.Fprintf(&text, "slot = %d\n", n.Slot)
		}
		if n.VLAN != 0 && at.keepsVLAN(n) {
			fmt.Fprintf(&text, "vlan = %d\n", n.VLAN)
		}
		text.WriteString("}\n")
	}
	return text.String()
}

// unusedAddress returns an address that neither the folder nor the fleet has, so that a restore to it replaces nothing.
// Its label begins with stem.
func unusedAddress(at restoreTarget, kind, stem string) spec.Address {
	taken := map[spec.Address]bool{}
	for i := range at.Spec.Instances {
		taken[at.Spec.Instances[i].Address.Local().Block()] = true
	}
	for i := range at.Status.Instances {
		taken[spec.Address(at.Status.Instances[i].Address).Local().Block()] = true
	}
	for i := range at.Spec.Volumes {
		taken[at.Spec.Volumes[i].Address.Local().Block()] = true
	}
	for i := range at.Status.Volumes {
		taken[spec.Address(at.Status.Volumes[i].Address).Local().Block()] = true
	}
	a := spec.NewAddress(kind, stem)
	for n := 2; taken[a]; n++ {
		a = spec.NewAddress(kind, fmt.Sprint(stem, n))
	}
	return a
}
