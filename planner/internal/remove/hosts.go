package remove

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Hosts releases the hosts that left the spec, and refuses to while they hold instances. The draft must already hold
// the terminations.
func Hosts(given *input.Given, holds input.Holds, hosts *fleet.Hosts, volumes *volume.Ledger, out *draft.Draft) {
	if len(given.Options.Asks) > 0 || given.IsTenant() || len(hosts.All) == len(given.Spec.Hosts) {
		return
	}
	contentsOf := listContents(given, hosts, volumes, out)
	var kept []*fleet.Host
	trashed, renamed := map[spec.Address]bool{}, renames{}
	for _, h := range hosts.All {
		if h.Spec != nil {
			continue
		}
		if c := contentsOf[h.Address()]; releaseHost(given, holds, hosts, out, h, c, renamed) {
			kept = append(kept, h)
			for _, a := range c.trashed {
				trashed[a] = true
			}
		}
	}
	refuseRenamed(hosts, out, renamed)
	if len(kept) > 0 {
		warnTrash(given, hosts, out, kept, trashed)
	}
}

// releaseHost plans to unclaim a host after the terminations on it. If disks are or will be in its trash, it returns
// true instead and the host stays claimed, because nothing can be deleted on a released host. A host that seems
// to be in the spec under another address is added to renamed.
func releaseHost(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft, h *fleet.Host, c *contents,
	renamed renames,
) (keptForTrash bool) {
	switch {
	case len(c.staying) > 0 && given.Options.Destroy && h.Reachable:
		return false // Each of them already has an error that explains why it stays.
	case len(c.staying) > 0:
		if now := findRenamed(given, hosts, h); now != nil && !given.Options.Destroy {
			renamed[h] = now
		} else {
			refuseRelease(given, out, h, c.staying)
		}
		return false
	}
	if !h.Recorded.Claimed || h.Recorded.Gone && !h.Reachable || out.Claims[h] != nil || holds.Has(h.Address()) {
		return false
	}
	if now := hosts.SameMachine(h); now != nil {
		renamed[h] = now
		return false
	}
	if refuseIfHoldsImages(given, out, h, c.images) {
		return false
	}
	if len(c.trashed) > 0 {
		return true
	}
	for _, pool := range given.State.PoolsAwaiting(h.Address()) {
		out.Warn(plan.Message{Code: plan.CodeHostVerdict, Address: h.Address(),
			Summary: fmt.Sprintf("%s left the spec with an unanswered change of pool %s", h.Name(), pool),
			Detail: []string{
				"No disk is created or deleted there until you " + state.AdviseLeftManager(h.Address()) + ".",
			}})
	}
	reason := state.Reason{Code: plan.ReasonHostRemoved, Message: "it left the spec and is empty"}
	out.Add(&draft.Job{
		Op:   state.Operation{Action: state.Unclaim, From: h.Address(), Reason: reason},
		From: -1, To: -1, After: c.terminations,
	}, &plan.Change{Address: h.Address(), Name: h.Name(), Action: plan.ActUnclaim, From: h.Address(), Reason: reason})
	return false
}

// refuseRelease reports a host that left the spec while instances stay on it. This does not block a destroy, which
// continues on the other hosts and terminates these instances when it can.
func refuseRelease(given *input.Given, out *draft.Draft, h *fleet.Host, held []string) {
	out.Fail(plan.Message{
		Code: plan.CodeHostHoldsGuests, Address: h.Address(),
		Blocks: !given.Options.Destroy && given.Base().Index.Hosts[h.Address()] != nil,
		Summary: fmt.Sprintf("%s left the spec and still holds %s",
			h.Name(), phrase.Count(len(held), "instance", "instances")),
		Detail: []string{phrase.List(held, 8),
			"Put the block back with mode = \"drain\" and apply; remove it when the host is empty."},
	})
}

// refuseIfHoldsImages refuses to release a host that has the only copy of a wanted snapshot or shelved instance.
func refuseIfHoldsImages(given *input.Given, out *draft.Draft, h *fleet.Host, held []string) bool {
	switch {
	case len(held) > 0 && given.Options.Destroy:
		// A destroy ends instances, but requested snapshots and backups outlive them.
		out.Warn(plan.Message{Code: plan.CodeHoldsSnapshots, Address: h.Address(),
			Summary: fmt.Sprintf("%s stays claimed: it has %s, which %s instances",
				h.Name(), phrase.List(held, 8), phrase.Plural(len(held), "outlives", "outlive")),
			Detail: []string{"`novaplan snapshot -discard NAME` gives one up; destroy again after that."}})
	case len(held) > 0:
		out.Fail(plan.Message{
			Code: plan.CodeHoldsSnapshots, Address: h.Address(), Blocks: given.Base().Index.Hosts[h.Address()] != nil,
			Summary: fmt.Sprintf("%s left the spec and still holds images of %s", h.Name(), phrase.List(held, 8)),
			Detail: []string{
				"Put the host's block back. Then discard snapshots (remove their blocks, " +
					"or `novaplan snapshot -discard NAME`),",
				`and apply mode = "drain", which copies the images of shelved instances to another host.`,
			},
		})
	}
	return len(held) > 0
}

// warnTrash reports in one warning which hosts stay claimed because of their trash, and until when.
func warnTrash(
	given *input.Given, hosts *fleet.Hosts, out *draft.Draft, kept []*fleet.Host, trashed map[spec.Address]bool,
) {
	last := given.Now
	for _, trash := range given.State.Trash.All() {
		if h := hosts.Get(trash.Host); h != nil && h.Spec == nil && trash.Expires.After(last) {
			last = trash.Expires
		}
	}
	for _, j := range out.Terminations {
		in, ok := given.State.Instances.Get(string(j.Op.Instance))
		if ok && hosts.Get(in.Host).Spec == nil && given.Now.Add(in.TrashRetention).After(last) {
			last = given.Now.Add(in.TrashRetention)
		}
	}
	names := make([]string, len(kept))
	for i, h := range kept {
		names[i] = h.Name()
	}
	noun := phrase.Plural(len(kept), "host", "hosts")
	m := plan.Message{Code: plan.CodeHostHoldsTrash,
		Summary: fmt.Sprintf("%s left the spec with %s in the trash", phrase.List(names, 8), describeTrash(trashed)),
		Detail: []string{
			fmt.Sprintf("%s claimed till these are deleted, from %s on: an apply or destroy after that deletes them,",
				phrase.Plural(len(kept), "It stays", "They stay"), phrase.Time(last)),
			"and the one after it gives the " + noun + " back.",
			"To have the " + noun + " back now: `novaplan trash purge -all` deletes them at once, " +
				"then destroy again; `novaplan destroy -purge` does both.",
		}}
	if len(kept) == 1 {
		m.Address = kept[0].Address()
	}
	out.Warn(m)
}

// describeTrash counts the owners of trashed disks: "the disks of 3 instances and 1 snapshot".
func describeTrash(trashed map[spec.Address]bool) string {
	of := map[string]int{}
	for a := range trashed {
		of[a.Kind()]++
	}
	var parts []string
	if n := of["instance"]; n > 0 {
		parts = append(parts, "the disks of "+phrase.Count(n, "instance", "instances"))
	}
	if n := of["snapshot"]; n > 0 {
		parts = append(parts, phrase.Count(n, "snapshot", "snapshots"))
	}
	if n := of["volume"]; n > 0 {
		parts = append(parts, phrase.Count(n, "volume", "volumes"))
	}
	return strings.Join(parts, " and ")
}
