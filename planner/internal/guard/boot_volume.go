package guard

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// checkBootVolume reports whether the boot volume of a new instance may have a system on it, or can get one.
// A refusal blocks the plan, which would otherwise make the volume as it is.
func checkBootVolume(given *input.Given, out *draft.Draft, in *spec.Instance) bool {
	v := given.Index.Volumes[in.BootVolume()]
	if _, exists := given.State.Volumes.Get(string(in.BootVolume())); exists || v == nil {
		return true
	}
	m := plan.Message{Code: plan.CodeVolume, Address: in.Address, Source: v.Source, Blocks: true}
	switch image := given.Index.Images[v.Image]; {
	case image != nil && v.Size < image.MinDisk:
		m.Summary = fmt.Sprintf("%s can't boot from %s: that has %d MiB, and min_disk of %s is %d MiB",
			in.Address, v.Address, v.Size, v.Image, image.MinDisk)
	case given.AwaitsRestore(v.Address), given.Options.RestoreAll != nil && given.FormerAt(v.Address) != nil:
		return true // A backup has its system.
	case cmp.Or(v.Image, v.Snapshot, v.SourceVolume) == "" && !v.HasFile() && !in.HasInstaller() &&
		len(in.BootOrder) == 0:
		m.Summary = fmt.Sprintf("%s has nothing to boot: %s would be empty", in.Address, v.Address)
		m.Detail = []string{
			"Give the volume a source, an image, a snapshot or a source_volume, or the instance a cdrom.",
			`If the empty disk is meant, such as to restore a backup onto it, write boot_order = ["disk"].`,
		}
	default:
		return true
	}
	out.Fail(m)
	return false
}

// RefuseOtherBootDisk refuses a block that boots from another disk than its instance does, and reports whether it did.
// An instance that is shelved or in the trash has released its boot volume, and may come back with any.
func RefuseOtherBootDisk(out *draft.Draft, want *spec.Instance, have *state.Instance) bool {
	m := plan.Message{Code: plan.CodeVolume, Address: want.Address, Source: want.Source}
	switch was, now := have.BootVolume(), want.BootVolume(); {
	case !have.IsVolumeBacked() && now != "":
		m.Summary = fmt.Sprintf("%s has a root disk, and can't boot from %s instead", want.Address, now)
		m.Detail = []string{"Take the change back, and add an instance under another name for that volume."}
	case have.IsVolumeBacked() && now == "":
		m.Summary = fmt.Sprintf("%s has no root disk, and can't do without %s", want.Address,
			cmp.Or(was, "a boot volume"))
		m.Detail = []string{"Put the attach block with boot = true back. To free the volume, remove the instance."}
	case was != "" && was != now:
		m.Summary = fmt.Sprintf("%s boots from %s, and can't exchange that for %s now", want.Address, was, now)
		m.Detail = []string{`Apply state = "shelved" first. It comes back with the boot volume that its block names.`}
	default:
		return false
	}
	out.Fail(m)
	return true
}
