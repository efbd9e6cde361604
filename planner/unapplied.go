package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// CodeUnapplied marks a warning that an instance which is to reboot or migrate is edited in the proposal.
const CodeUnapplied = "unapplied"

// tellUnapplied names the edits of instances that are to reboot or migrate. People expect a reboot to bring them.
func (c *computation) tellUnapplied() {
	if c.desired.Base == nil || len(c.options.Asks) == 0 {
		return
	}
	var edited []spec.Address
	var names []string
	for i := range c.spec.Instances {
		want := &c.spec.Instances[i]
		ask, was := c.askFor(want.Address), c.desired.Base.Index.Instances[want.Address]
		if ask == nil || was == nil || ask.Action != AskReboot && ask.Action != AskMigrate {
			continue
		}
		if edits := c.guestEdits(was, want); len(edits) > 0 {
			edited, names = append(edited, want.Address), append(names, edits...)
		}
	}
	if len(edited) > 0 {
		slices.Sort(names)
		c.warn(Message{Code: CodeUnapplied, Address: edited[0], Summary: fmt.Sprintf(
			"edits of %s are not applied yet (%s)", some(edited), strings.Join(slices.Compact(names), ", "))})
	}
}

// guestEdits names the differences that a guest would notice, in its own block, its flavor and its image.
func (c *computation) guestEdits(was, want *spec.Instance) []string {
	names, base := c.firstBoot(was, want), c.desired.Base.Index
	if a, b := base.Flavors[was.Flavor], c.index.Flavors[want.Flavor]; a != nil && b != nil && !equalFlavors(a, b) {
		names = append(names, "flavor")
	}
	if a, b := base.Images[was.Image], c.index.Images[want.Image]; a != nil && b != nil {
		names = append(names, changedKeys(a.Properties, b.Properties)...)
		if !spec.SameWording(a.Wording(), b.Wording()) {
			names = append(names, "image")
		}
	}
	if !slices.EqualFunc(was.NICs, want.NICs, func(a, b spec.NIC) bool {
		return a.Network == b.Network && a.Model == b.Model && a.MAC == b.MAC && a.FixedIP == b.FixedIP
	}) {
		names = append(names, "nic")
	}
	return slices.DeleteFunc(names, want.Ignores)
}

func equalFlavors(a, b *spec.Flavor) bool {
	return a.VCPUs == b.VCPUs && a.RAM == b.RAM && a.Disk == b.Disk && a.Ephemeral == b.Ephemeral && a.Swap == b.Swap &&
		maps.Equal(a.ExtraSpecs, b.ExtraSpecs)
}
