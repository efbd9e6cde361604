package survey

import (
	"fmt"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// editedURI returns the URI in force of a host whose URI the proposal changes, and otherwise "".
func editedURI(given *input.Given, h *fleet.Host) string {
	if was := given.Base().Index.Hosts[h.Address()]; was != nil && was.URI != h.Spec.URI {
		return spec.WithoutLogins(was.URI)
	}
	return ""
}

// adviseOnNewAddress returns the advice for a host that hasn't answered since its URI changed, or nil.
func adviseOnNewAddress(given *input.Given, h *fleet.Host) []string {
	former := given.State.FormerURI(h.Spec)
	if h.Recorded != nil && h.Recorded.AnsweredAt == "" {
		former = editedURI(given, h)
	}
	if former == "" {
		return nil
	}
	return []string{
		fmt.Sprintf("Its address has changed from %s to %s.", former, spec.WithoutLogins(h.Spec.URI)),
		"Correct the uri, or put the former one back. Its guests are left alone.",
	}
}

// isSpareBlock reports whether a host without instances leads to the machine of an earlier block, and not by this edit.
func isSpareBlock(given *input.Given, h *fleet.Host, byUUID map[string]*fleet.Host) bool {
	return byUUID[h.Observed.Inventory.UUID] != nil && len(given.InstancesOn(h.Address())) == 0 &&
		editedURI(given, h) == ""
}

// refuseReplaced reports a host whose URI leads to another machine than the recorded one. A proposal with such a URI
// is blocked, because approved operations would follow it.
func refuseReplaced(given *input.Given, out *draft.Draft, h *fleet.Host) {
	h.Refusal = "answers as another machine"
	m := plan.Message{Code: plan.CodeHostReplaced, Address: h.Address(), Source: h.Spec.Source,
		Blocks: editedURI(given, h) != "", Detail: adviseOnNewAddress(given, h),
		Summary: fmt.Sprintf("%s answers as another machine: its UUID was %s and is %s",
			h.Name(), h.Recorded.Inventory.UUID, h.Observed.Inventory.UUID)}
	if other := fleet.FindMachine(given.State, h.Observed.Inventory); other != nil {
		m.Detail = append(m.Detail,
			fmt.Sprintf("That machine is %s. Give each host the uri at which its own machine answers.", other.Name))
		out.Fail(m)
		return
	}
	held := "Volumes, snapshots or shelved instances are recorded on the previous machine."
	if n := len(given.InstancesOn(h.Address())); n > 0 {
		held = phrase.Count(n, "instance is", "instances are") +
			" recorded on the previous machine, and may still run there; nothing is done about them."
	} else if h.Recorded.Unread || len(given.State.Blocklisted(h.Address())) > 0 {
		held = "The previous machine may still run guests that the record doesn't have there."
	}
	m.Detail = append(m.Detail, held,
		"If the uri is right, and that machine is permanently off or has a new host_uuid, run `novaplan takeover`.")
	out.Fail(m)
}
