package images

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Diff lists how an instance's wanted image differs from its source image. New content behind an unchanged source is
// not a difference: it causes a warning, never a rebuild.
func Diff(given *input.Given, inst *fleet.Instance) []plan.AttributeChange {
	have, image := inst.Have, given.Index.Images[inst.Want.Image]
	if inst.Want.Ignores("image") {
		return nil
	}
	if image == nil {
		if have.Image == inst.Want.Image {
			return nil
		}
		return []plan.AttributeChange{{Name: "image", Old: have.Image.Short(), New: inst.Want.Image.Short()}}
	}
	if given.State.Compare(have, image) != state.OtherImage {
		return nil
	}
	was, now := have.Wording(), image.Wording()
	switch {
	case have.Image != image.Address:
		return []plan.AttributeChange{{Name: "image", Old: have.Image.Short(), New: image.Address.Short()}}
	case spec.SameSource(was, now):
		return []plan.AttributeChange{
			{Name: "image content", Old: shortDigest(comparableChecksum(have, image.Checksum)),
				New: shortDigest(image.Checksum)},
		}
	}
	return []plan.AttributeChange{{Name: "image source", Old: was, New: now}}
}

// comparableChecksum returns the checksum of an instance's image in the algorithm of the given checksum.
func comparableChecksum(in *state.Instance, checksum string) string {
	if spec.SameAlgorithm(in.ImageChecksum, checksum) {
		return in.ImageChecksum
	}
	return in.ImageDigest
}

func shortDigest(d string) string {
	if head, sum, ok := strings.Cut(d, ":"); ok && len(sum) > 12 {
		return head + ":" + sum[:12]
	}
	return d
}

// Same reports whether an image of the base spec and one of the proposal are the same, whatever their addresses.
func Same(given *input.Given, was, now spec.Address) bool {
	if was == now {
		return true
	}
	before, after := given.Base().Index.Images[was], given.Index.Images[now]
	switch {
	case before == nil || after == nil:
		return false
	case before.Content() != "" && after.Content() != "":
		return before.Content() == after.Content()
	}
	return spec.SameWording(before.Wording(), after.Wording())
}
