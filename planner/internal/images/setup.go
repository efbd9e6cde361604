package images

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// WantedSetup returns the setup that a block asks for. have is the recorded one, or nil for a new instance. The
// flavor's limits and the boot security are those of have.
func WantedSetup(given *input.Given, in *spec.Instance, have *state.Setup) *state.Setup {
	return &state.Setup{
		Drives: wantedDrives(given, in, have.OrNone().Drives),
		Boot:   in.Boots(), Properties: in.Properties, Patch: in.XMLPatch, IO: have.OrNone().IO,
		Tuning: have.OrNone().Tuning, Security: have.OrNone().Security, SMBIOSUUID: in.SMBIOSUUID,
		Devices: in.Devices, VolumeIO: WantedVolumeIO(given, in, have),
	}
}

// WantedVolumeIO returns the limits of the volumes that a block attaches.
func WantedVolumeIO(given *input.Given, in *spec.Instance, have *state.Setup) (all []state.VolumeIO) {
	for _, at := range in.Attach {
		_, isTuned := have.LimitsOf(at.Volume)
		if v := given.Index.Volumes[at.Volume]; v != nil && (isTuned || !v.IOTune.IsZero()) {
			all = append(all, state.VolumeIO{Volume: at.Volume, IO: v.IOTune})
		}
	}
	return all
}

// AsksForSetup reports whether a block, or one of its volumes, asks for something that a state.Setup records.
func AsksForSetup(given *input.Given, in *spec.Instance) bool {
	return in.HasSetup() || WantedVolumeIO(given, in, nil) != nil
}

// wantedDrives returns a drive for each cdrom block. A medium stays in the drive that it is in, so that a running guest
// keeps it when an earlier block is removed. The others take the lowest slots that are left.
func wantedDrives(given *input.Given, in *spec.Instance, have []state.Drive) []state.Drive {
	if len(in.CDROMs) == 0 {
		return nil
	}
	drives, placed := make([]state.Drive, len(in.CDROMs)), make([]bool, len(in.CDROMs))
	taken := map[int]bool{}
	for i, block := range in.CDROMs {
		image := given.Index.Images[block.Image]
		at := slices.IndexFunc(have, func(d state.Drive) bool { return !taken[d.Slot] && given.State.Holds(d, image) })
		if at >= 0 {
			drives[i], placed[i], taken[have[at].Slot] = have[at], true, true
		} else if image != nil {
			var from state.Instance
			from.TakeImage(image)
			drives[i].Medium = from.BuiltFrom()
		}
	}
	// A drive whose medium goes is used before a new one, which a running guest wouldn't have.
	var slots []int
	for _, d := range have {
		slots = append(slots, d.Slot)
	}
	for slot := range len(drives) {
		slots = append(slots, slot)
	}
	for i := range drives {
		if !placed[i] {
			drives[i].Slot = slots[slices.IndexFunc(slots, func(slot int) bool { return !taken[slot] })]
			taken[drives[i].Slot] = true
		}
	}
	return drives
}

// WithWantedSetup returns an instance that is created, undeleted or unshelved with the setup of its block. An
// adopted one comes back as its document has it, and gets new edits from the next plan.
func WithWantedSetup(given *input.Given, in *spec.Instance, b *state.Instance) *state.Instance {
	flavor := given.Index.FlavorOfGuest(in.Address, b.Flavor)
	inherited := b.InheritedProperties(given.Index.Images[b.Image])
	if b.Setup == nil && !AsksForSetup(given, in) && len(flavor.Extras())+len(inherited) == 0 || b.Found != nil {
		return b
	}
	setup := WantedSetup(given, in, b.Setup)
	if flavor != nil {
		setup.IO, setup.Tuning = flavor.IOLimits(), flavor.Tuning()
	}
	if asked, err := in.BootSecurity(flavor, inherited); err == nil {
		setup.Security = KeepingTPM(in, b, asked)
	}
	return b.WithSetup(setup)
}

// KeepingTPM returns what is asked for, but with the TPM that the instance has if its state would be lost otherwise.
// Flavors and images are edited for many instances at once, so only an instance's own block can give that up.
func KeepingTPM(in *spec.Instance, have *state.Instance, asked spec.BootSecurity) spec.BootSecurity {
	if has := have.TPM(); !has.IsZero() && has.Version != asked.TPM.Version && !in.GivesUpTPM() {
		asked.TPM = has
	}
	return asked
}
