package oneoff

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// warnUnapplied names the unapplied edits of instances that are to reboot or migrate, because users expect a reboot to
// apply them.
func warnUnapplied(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || len(given.Options.Asks) == 0 {
		return
	}
	var edited []spec.Address
	var names []string
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		ask, was := given.AskFor(want.Address), given.Desired.Base.Index.Instances[want.Address]
		if ask == nil || was == nil || ask.Action != plan.AskReboot && ask.Action != plan.AskMigrate {
			continue
		}
		if edits := guestEdits(given, was, want); len(edits) > 0 {
			edited, names = append(edited, want.Address), append(names, edits...)
		}
	}
	if len(edited) > 0 {
		slices.Sort(names)
		out.Warn(plan.Message{Code: plan.CodeUnapplied, Address: edited[0], Summary: fmt.Sprintf(
			"edits of %s are not applied yet (%s)",
			phrase.Addresses(edited), strings.Join(slices.Compact(names), ", "))})
	}
}

// guestEdits names the differences that a guest would notice, in its own block, its flavor and its image.
func guestEdits(given *input.Given, was, want *spec.Instance) []string {
	names, base := edits.FirstBoot(given, was, want), given.Desired.Base.Index
	if a, b := base.Flavors[was.Flavor], given.Index.Flavors[want.Flavor]; a != nil && b != nil && !equalFlavors(a, b) {
		names = append(names, "flavor")
	}
	if a, b := base.Images[was.Image], given.Index.Images[want.Image]; a != nil && b != nil {
		names = append(names, edits.ChangedKeys(a.Properties, b.Properties)...)
		if !spec.SameWording(a.Wording(), b.Wording()) {
			names = append(names, "image")
		}
	}
	return append(slices.DeleteFunc(names, want.Ignores), attribute.Edited(attribute.Hardware, was, want)...)
}

func equalFlavors(a, b *spec.Flavor) bool {
	return a.VCPUs == b.VCPUs && a.RAM == b.RAM && a.Disk == b.Disk && a.Ephemeral == b.Ephemeral && a.Swap == b.Swap &&
		maps.Equal(a.ExtraSpecs, b.ExtraSpecs)
}
