package images

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// WantedSetup returns the setup that a block asks for. have is the recorded one, or nil for a new instance. The
// I/O limits are those of have.
func WantedSetup(given *input.Given, in *spec.Instance, have *state.Setup) *state.Setup {
	return &state.Setup{
		Drives: wantedDrives(given, in, have.OrNone().Drives),
		Boot:   in.Boots(), Properties: in.Properties, Patch: in.XMLPatch, IO: have.OrNone().IO,
	}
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
			from.TakeImage(image, state.LevelAdoption)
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
	limits := b.Setup.OrNone().IO
	if flavor := given.Index.Flavors[b.Flavor]; flavor != nil {
		limits = flavor.IOLimits()
	}
	if b.Setup == nil && !in.HasSetup() && limits.IsZero() || b.Found != nil {
		return b
	}
	setup := WantedSetup(given, in, b.Setup)
	setup.IO = limits
	return b.WithSetup(setup)
}
