package status

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Explain converts the planner's explanation and adds host names, the lock and the origin of the placement.
func Explain(found *planner.Explanation, st state.State, desired *spec.Spec) *wire.Explanation {
	e := &wire.Explanation{
		FormatVersion: wire.ExplainFormat, Address: string(found.Address), Host: string(found.Host),
		Since: placementReason(st, found.Address), Locked: lockReason(st, found.Address),
		Placement: convert.FromPlacement(found.Placement),
		Messages:  convert.Each(found.Messages, convert.FromMessage), Names: map[string]string{}, Limits: found.Limits,
		Outdated: found.Outdated,
	}
	for address, h := range st.Hosts.All() {
		e.Names[address] = h.Name
	}
	for i := range desired.Hosts {
		e.Names[string(desired.Hosts[i].Address)] = desired.Hosts[i].Name
	}
	e.HostName = e.Names[e.Host]
	if in, ok := st.Instances.Get(string(found.Address)); ok {
		e.Hardware = describeHardware(in.Assignment)
		if p, ok := st.Placements.Get(in.UUID); ok {
			e.Since, e.Placed = string(p.Action)+": "+p.Reason.Message, convert.FromPlaced(p)
		}
	}
	noteChoice(e.Placement, e.Names)
	if e.Placed != nil {
		noteChoice(e.Placed.Placement, e.Names)
	}
	if found.Change != nil {
		change := convert.FromChange(found.Change)
		e.Change = &change
	}
	if found.Unplaced != nil {
		unplaced := convert.FromUnplaced(found.Unplaced)
		e.Unplaced = &unplaced
	}
	return e
}

// noteChoice says so if the host of a placement, which may be nil, isn't the one with the best weight.
func noteChoice(p *wire.Placement, names map[string]string) {
	if p != nil && p.Host != "" && (len(p.Ranked) == 0 || p.Ranked[0].Host != p.Host) {
		p.Note = cmp.Or(names[p.Host], p.Host) +
			" wasn't chosen by weight: the instance was placed together with others, or for the reason above."
	}
}

// placementReason returns the reason of the last operation that created or moved the instance.
func placementReason(st state.State, address spec.Address) string {
	var last *state.Operation
	for _, o := range st.Operations.All() {
		moves := o.Brings() || o.Action == state.Migrate
		if o.Instance == address && (moves && o.Phase == state.Done || o.Moved()) &&
			(last == nil || o.Ended.After(last.Ended)) {
			last = o
		}
	}
	if last == nil {
		return ""
	}
	return string(last.Action) + ": " + last.Reason.Message
}
