package edits

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// Other phases show many edits together with their consequences. This file recognises their lines. An edit that it
// fails to recognise is shown twice, never hidden.

// linesOf returns the lines that other phases have for an address.
func (r *review) linesOf(a spec.Address) []*plan.Change {
	if r.lines != nil {
		return r.lines[a]
	}
	r.lines = map[spec.Address][]*plan.Change{}
	for _, u := range r.plan.Unplaced {
		r.lines[u.Address] = []*plan.Change{}
	}
	for _, m := range r.plan.Errors {
		r.lines[m.Address] = []*plan.Change{}
	}
	for i := range r.plan.Changes {
		ch := &r.plan.Changes[i]
		r.lines[ch.Address] = append(r.lines[ch.Address], ch)
	}
	return r.lines[a]
}

// isMentioned reports whether the plan has a line for an address, or says why it has none.
func (r *review) isMentioned(a spec.Address) bool { return r.linesOf(a) != nil }

// FromNextStart ends the name of an attribute whose edit a running guest doesn't get at once.
const FromNextStart = ", from its next start"

// lineShowing returns the line that shows the edit of an attribute, or nil.
func (r *review) lineShowing(b specdiff.Block, path string) *plan.Change {
	address, name := shownAs(b, path)
	for _, ch := range r.linesOf(address) {
		if path == "flavor" && ch.Reason.Code == plan.ReasonResize { // It names the flavors if they matter.
			return ch
		}
		if name == "" || slices.Contains(actionsFor[path], ch.Action) ||
			slices.ContainsFunc(ch.Attributes, func(a plan.AttributeChange) bool {
				shown := strings.TrimSuffix(a.Name, FromNextStart)
				return shown == name || name == "update" && strings.HasPrefix(shown, "update.")
			}) {
			return ch
		}
	}
	return nil
}

// actionsFor has the actions that say by themselves how an attribute changes.
var actionsFor = map[string][]plan.ChangeAction{
	"attach": {plan.ActAttach, plan.ActDetach}, "attach.volume": {plan.ActAttach},
	"state": {
		plan.ActStart, plan.ActStop, plan.ActPause, plan.ActResume, plan.ActSuspend, plan.ActShelve, plan.ActRescue,
		plan.ActUnrescue, plan.ActCreate,
	},
	"rescue_image": {plan.ActRescue},
}

// shownAs returns the address and the name under which other phases show an attribute. The name is "" if the whole line
// is about it.
func shownAs(b specdiff.Block, path string) (_ spec.Address, name string) {
	root, rest, _ := strings.Cut(path, ".")
	label, leaf, _ := strings.Cut(rest, ".")
	switch b.Address.Kind() + "." + root {
	case "scheduler.external", "scheduler.external_timeout":
		return "scheduler.external", root
	case "scheduler.make_room", "scheduler.survive", "scheduler.rebalance":
		return spec.NewAddress("scheduler", root), rest
	case "scheduler.filter", "scheduler.weigher", "scheduler.pci_alias":
		return spec.NewAddress(root, label), ""
	case "host.fence":
		return spec.NewAddress("fence", b.New.(*spec.Host).Name), ""
	case "pool.ceph", "instance.properties":
		return b.Address, cmp.Or(rest, root)
	case "instance.backup", "instance.cdrom", "instance.xml_patch", "network.route", "host.device_spec",
		"host.reserved_huge_pages":
		return b.Address, root
	case "instance.nic":
		return b.Address, strings.TrimSpace(label + " " + cmp.Or(nicWords[leaf], leaf))
	}
	if b.Address == "fencing" {
		return "fencing.policy", path
	}
	return b.Address, path
}

var nicWords = map[string]string{"fixed_ip": "address", "fixed_ipv6": "IPv6 address"}

// isIgnored reports whether an instance's ignore_changes names an attribute, or the edit isn't the user's.
func (r *review) isIgnored(b specdiff.Block, path string) bool {
	if path == "content" && b.Address.Kind() == "image" { // Its file was overwritten, and a warning may say so already.
		return slices.ContainsFunc(r.plan.Warnings, func(m plan.Message) bool { return m.Address == b.Address })
	}
	if v, isVolume := b.New.(*spec.Volume); isVolume && !v.IsImported() && v.CopyOf() == "" &&
		b.Old.(*spec.Volume).Image+b.Old.(*spec.Volume).CopyOf() == "" { // Nothing depends on the source that it had.
		return slices.Contains([]string{"source", "checksum", "format", "compression", "disk"}, path)
	}
	in, isInstance := b.New.(*spec.Instance)
	root, _, _ := strings.Cut(path, ".")
	if isInstance && path == "lifecycle.ignore_changes" {
		return r.isShield(b.Old.(*spec.Instance), in)
	}
	return isInstance && root != "lifecycle" && root != "adopt" && in.Ignores(root)
}

// isShield reports whether ignore_changes differs only because a limited plan holds a new image or flavor back from an
// instance that it doesn't select, or because this plan makes up for that.
func (r *review) isShield(was, in *spec.Instance) bool {
	old, now := was.Lifecycle.IgnoreChanges, in.Lifecycle.IgnoreChanges
	if o := &r.given.Options; len(now) > len(old) {
		if r.targets == nil {
			r.targets, r.excluded = refs.Select(o.Target), refs.Select(o.Exclude)
		}
		names := []spec.Address{in.Address}
		return len(o.Asks) > 0 || len(o.Target) > 0 && !r.targets.HasAny(names) || r.excluded.HasAny(names)
	}
	return slices.Equal(old[:len(now)], now) &&
		!slices.ContainsFunc(old[len(now):], func(name string) bool { return name != "image" && name != "flavor" }) &&
		slices.ContainsFunc(r.linesOf(in.Address), func(ch *plan.Change) bool {
			return ch.Action == plan.ActRebuild || ch.Reason.Code == plan.ReasonResize
		})
}
