package export

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// A takeover finds guests and volumes, but no objects. Their blocks are reconstructed from their records.

// addFound adds blocks for the instances and volumes that have none.
func (f *Folder) addFound() error {
	index, prefix, before := f.st.Desired.Index, f.tenant+"/", len(f.Spec.Instances)
	for _, v := range f.st.Volumes.Prefix(prefix) {
		if index.Volumes[v.Address] == nil {
			var limits spec.IOLimits
			if in, ok := f.st.Instances.Get(string(v.Instance)); ok {
				limits, _ = in.Setup.LimitsOf(v.Address)
			}
			f.Spec.Volumes = append(f.Spec.Volumes, spec.Volume{
				Address: v.Address, Name: v.Serial, Size: spec.MiB(v.Bytes >> 20), Pool: f.poolAt(v.Pool),
				TrashRetention: v.TrashRetention, IOTune: limits,
			})
		}
	}
	for _, have := range f.st.Instances.Prefix(prefix) {
		if err := f.addGuest(have, f.powerOf(have)); err != nil {
			return err
		}
	}
	for _, s := range f.st.Shelved.Prefix(prefix) {
		if err := f.addGuest(&s.Instance, spec.Shelved); err != nil {
			return err
		}
	}
	if n := len(f.Spec.Instances) - before; n > 0 {
		f.note("A takeover found %d of the guests. Their key pairs, user data, metadata, zones, server groups "+
			"and locks are not known: add them before a rebuild or a move.", n)
	}
	return nil
}

func (f *Folder) powerOf(have *state.Instance) spec.Power {
	switch power, seen := f.domains[have.UUID]; {
	case have.Rescued():
		return spec.Rescued
	case power == observed.PowerPaused:
		return spec.Paused
	case power == observed.PowerSaved:
		return spec.Suspended
	case power == observed.PowerOff, !seen && have.Stopped:
		return spec.Stopped
	}
	return spec.Running
}

// addGuest adds the block of an instance, unless it has one.
func (f *Folder) addGuest(have *state.Instance, power spec.Power) error {
	if f.st.Desired.Index.Instances[have.Address] != nil {
		return nil
	}
	in := spec.Instance{
		Address: have.Address, Name: have.Name, State: power, Flavor: f.flavorOf(have), Pool: f.poolAt(have.Pool),
		ShutdownTimeout: have.ShutdownTimeout, TrashRetention: have.TrashRetention,
	}
	if same := false; !have.IsBlank() && !have.IsVolumeBacked() {
		in.Image, same = f.imageOf(have)
		if !same {
			in.Lifecycle.IgnoreChanges = []string{"image"}
		}
	}
	// A tenant has no patch. Its media are left out, because their images may be in no stack any more.
	in.BootOrder, in.Properties = have.Setup.OrNone().Boot, have.Setup.OrNone().Properties
	in.SMBIOSUUID = have.Setup.OrNone().SMBIOSUUID
	for _, n := range have.NICs {
		if f.st.Desired.Index.Networks[n.Network] == nil && !f.addSegment(n) {
			return &wire.Error{
				Code:    wire.CodeRefused,
				Message: fmt.Sprintf("%s is on %s, which no stack has", have.Address, n.Network),
				Detail:  []string{"Apply the folder with that network, or with the grant of its VLAN, first."},
			}
		}
		nic := spec.NIC{Name: n.Name, Network: n.Network, Model: n.Model, AllowedAddresses: strings.Fields(n.Allowed)}
		if len(nic.AllowedAddresses) == 0 {
			nic.AllowedAddresses = nil
		}
		nic.VLAN, nic.Slot, nic.Disconnected = n.VLAN, n.Slot, n.Disconnected
		if n.Extra != "" {
			nic.ExtraIPs = strings.Fields(n.Extra)
		}
		nic.Allow = slices.Collect(strings.FieldsSeq(n.Allow))
		if n.Open {
			nic.PortSecurity = spec.PortSecurityOff
		}
		in.NICs = append(in.NICs, nic)
	}
	for _, d := range have.AttachedVolumes() {
		in.Attach = append(in.Attach, d.Volume.Block())
	}
	if have.Found == nil && power != spec.Shelved { // The record of a shelved guest has no disks.
		in.ConfigDrive.Type = spec.NoConfigDrive // unless it has one
	}
	for _, d := range have.Disks {
		if d.Role == "config" {
			in.ConfigDrive = spec.ConfigDrive{Type: d.Layout}
		}
		if d.Role == "config" && d.CDROM {
			in.ConfigDrive.Format = spec.ISO9660
		}
	}
	var err error
	if have.Security != nil && have.Security.Closed {
		in.SecurityGroups, err = f.groupsOf(have)
	}
	f.comment(have.Address, "Found by a takeover, id %s", have.UUID)
	f.Spec.Instances = append(f.Spec.Instances, in)
	return err
}

// addSegment gives a block to the network of a NIC, and reports whether it could: that takes a VLAN of the tenant.
func (f *Folder) addSegment(nic state.NIC) bool {
	if nic.SegmentationID == 0 || nic.Network.Tenant() != f.tenant {
		return false
	}
	if slices.ContainsFunc(f.Spec.Networks, func(n spec.Network) bool { return n.Address == nic.Network }) {
		return true
	}
	for _, r := range f.st.QuotaOf(f.tenant).Over(nil).VLANRanges {
		if r.Contains(nic.SegmentationID) {
			f.Spec.Networks = append(f.Spec.Networks, spec.Network{
				Address: nic.Network, Name: nic.Network.Label(), PhysicalNetwork: r.PhysicalNetwork,
				SegmentationID: nic.SegmentationID,
			})
			f.note("The subnets of %s are not known: write them before you apply.", nic.Network.Local())
			return true
		}
	}
	return false
}

// standIn returns the address under which a made-up block is known until it gets its label, and whether it is new.
// Equal contents get one block.
func (f *Folder) standIn(kind, name string, content ...any) (a spec.Address, isNew bool) {
	a = spec.NewAddress(kind, fmt.Sprintln(content...)).In(f.tenant)
	if _, known := f.names[a]; known {
		return a, false
	}
	f.names[a] = name
	return a, true
}

func (f *Folder) poolAt(p state.Pool) spec.Address {
	for _, pool := range f.st.Whole().Pools {
		if spec.CanonicalPath(pool.Path) == spec.CanonicalPath(p.Dir()) {
			return pool.Address
		}
	}
	return ""
}

func (f *Folder) mayUse(a spec.Address, sharing spec.Sharing) bool {
	return a.Tenant() == f.tenant || sharing.Shares(a)
}

func (f *Folder) flavorOf(have *state.Instance) spec.Address {
	size := have.Nominal()
	if flavor := f.st.Desired.Index.Flavors[have.Flavor]; flavor != nil && have.IsSizeOf(size, flavor) &&
		f.mayUse(have.Flavor, flavor.Sharing) {
		return have.Flavor
	}
	extras := f.extraSpecsOf(have)
	a, isNew := f.standIn("flavor", have.Flavor.Short(), size, extras)
	if isNew {
		f.Spec.Flavors = append(f.Spec.Flavors, spec.Flavor{
			Address: a, VCPUs: size.VCPUs, RAM: spec.MiB(size.MemoryMiB), Disk: spec.MiB(size.DiskMiB),
			Ephemeral: spec.MiB(size.EphemeralMiB), Swap: spec.MiB(size.SwapMiB), ExtraSpecs: extras,
		})
	}
	return a
}

// extraSpecsOf returns the extra specs with which a flavor leaves a guest its limits, secure boot and TPM, or nil.
func (f *Folder) extraSpecsOf(have *state.Instance) map[string]string {
	setup := have.Setup.OrNone()
	extras := spec.LimitSpecs(setup.IO, setup.Tuning)
	if setup.Security.SecureBoot {
		extras["os:secure_boot"] = "required"
	}
	// If the properties ask for a TPM, the flavor needn't, and must not contradict them.
	properties := spec.MergeProperties(have.InheritedProperties(f.st.WantedImage(have.Image)), setup.Properties)
	if tpm := have.TPM(); !tpm.IsZero() && properties[spec.PropertyTPMVersion]+properties[spec.PropertyTPMModel] == "" {
		extras["hw:tpm_version"], extras["hw:tpm_model"] = tpm.Version, tpm.Model
	}
	if len(extras) == 0 {
		return nil
	}
	return extras
}

// imageOf returns an image for a guest, and whether it is known to be the guest's source image.
func (f *Folder) imageOf(have *state.Instance) (a spec.Address, same bool) {
	if image := f.st.WantedImage(have.Image); image != nil && f.mayUse(have.Image, image.Sharing) {
		return have.Image, f.st.Compare(have, image) == state.SameImage
	}
	image := spec.Image{
		Location: spec.WithoutLogins(have.ImageSource), Checksum: cmp.Or(have.ImageChecksum, have.ImageDigest),
		Properties: have.ImageProperties,
	}
	var isNew bool
	image.Address, isNew = f.standIn("image", have.Image.Short(), image.Location, image.Checksum)
	if !isNew {
		return image.Address, false
	}
	if !spec.IsURL(image.Location) && !image.IsUpload() {
		image.Location = "https://unknown.invalid/image"
	}
	f.comment(image.Address, "Check source, format and properties before an instance is built from it.")
	f.Spec.Images = append(f.Spec.Images, image)
	return image.Address, false
}

// groupsOf returns a security group with the rules that a guest has.
func (f *Folder) groupsOf(have *state.Instance) ([]spec.Address, error) {
	rules := slices.Concat(have.Security.Rules, have.Security.MemberRules)
	if len(rules) > spec.MaxRules {
		rules = have.Security.Rules
	}
	if len(have.Security.MemberRules) > 0 {
		f.warn(have.Address, "Its rules named security groups, which are lost. Their members' addresses stand in "+
			"for them, unless there are too many.")
	}
	a, isNew := f.standIn("security_group", have.Name, rules)
	if isNew {
		group := spec.SecurityGroup{Address: a}
		for _, text := range rules {
			rule, err := spec.ParseSecurityRule(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", have.Address, err)
			}
			group.Rules = append(group.Rules, rule)
		}
		f.Spec.SecurityGroups = append(f.Spec.SecurityGroups, group)
	}
	return []spec.Address{a}, nil
}

// addSnapshots adds blocks for snapshots that are an instance's image, or that a plan would discard for lack of a
// block.
func (f *Folder) addSnapshots() {
	used := map[spec.Address]bool{}
	for i := range f.Spec.Instances {
		used[f.Spec.Instances[i].Image], used[f.Spec.Instances[i].RescueImage] = true, true
	}
	for _, s := range f.st.Snapshots.Prefix(f.tenant + "/") {
		if f.st.Desired.Index.Images[s.Address] == nil &&
			(used[s.Address] || !s.Asked && !s.Temporary && s.ScheduledFor == "") {
			f.Spec.Snapshots = append(f.Spec.Snapshots,
				spec.Snapshot{
					Address: s.Address, Name: s.Address.Label(), Instance: s.Instance,
					AllDisks: s.AllDisks, Volume: s.Volume,
				})
		}
	}
}
