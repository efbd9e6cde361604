package remove

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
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
	writeOff(given, holds, out, h, c)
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
	if refuseIfHoldsImages(given, out, h, c.images) || warnIfHoldsReplicas(out, h, c.replicas) {
		return false
	}
	if len(c.trashed) > 0 && (h.Reachable || h.Observed == nil || !h.Observed.Reachable) { // Otherwise it isn't ours.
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
	}, &plan.Change{Address: h.Address(), Name: h.Name(), Action: plan.ActUnclaim, From: h.Address(), Reason: reason,
		Details: []string{describeClearing(given)}})
	return false
}

// describeClearing says what a release removes from the host.
func describeClearing(given *input.Given) string {
	const removed = "novaplan's unused images and libvirt pools are removed"
	isShared := func(p spec.Pool) bool { return p.Shared }
	if len(given.Spec.Hosts) > 0 && slices.ContainsFunc(given.Spec.Pools, isShared) {
		return removed + "; files in shared pools stay for the other hosts"
	}
	return removed
}

// refuseRelease reports a host that left the spec while instances stay on it. This does not block a destroy, which
// continues on the other hosts and terminates these instances when it can.
func refuseRelease(given *input.Given, out *draft.Draft, h *fleet.Host, held []string) {
	var counts []string
	for _, kind := range []string{"instance", "volume"} {
		isOther := func(a string) bool { return spec.Address(a).Kind() != kind }
		if n := len(slices.DeleteFunc(slices.Clone(held), isOther)); n > 0 {
			counts = append(counts, phrase.Count(n, kind, kind+"s"))
		}
	}
	out.Fail(plan.Message{
		Code: plan.CodeHostHoldsGuests, Address: h.Address(),
		Blocks:  !given.Options.Destroy && given.Base().Index.Hosts[h.Address()] != nil,
		Summary: fmt.Sprintf("%s left the spec and still holds %s", h.Name(), strings.Join(counts, " and ")),
		Detail:  append([]string{phrase.List(held, 8)}, adviseOnHeld(given, h, held)...),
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
			Detail: append(adviseOnImages(given, h, held), "Destroy again after that.")})
	case len(held) > 0:
		out.Fail(plan.Message{
			Code: plan.CodeHoldsSnapshots, Address: h.Address(), Blocks: given.Base().Index.Hosts[h.Address()] != nil,
			Summary: fmt.Sprintf("%s left the spec and still holds images of %s", h.Name(), phrase.List(held, 8)),
			Detail:  adviseOnImages(given, h, held),
		})
	}
	return len(held) > 0
}

// adviseOnImages says how to free a host of the first few snapshots and shelved instances.
func adviseOnImages(given *input.Given, h *fleet.Host, held []string) (advice []string) {
	for _, name := range held[:min(len(held), phrase.MaxNames)] {
		switch s, isSnapshot := given.State.Snapshots.Get(name); {
		case !isSnapshot:
			advice = append(advice, `Put the host's block back and apply mode = "drain", which copies the images of `+
				"shelved instances to another host.")
		case s.Asked || s.ScheduledFor != "":
			advice = append(advice, advise.Command("snapshot delete %s", s.Address)+" gives that snapshot up.")
		default:
			advice = append(advice, "To give "+name+" up, remove its block.")
		}
	}
	if i := slices.IndexFunc(held, func(a string) bool { return spec.Address(a).Kind() == "snapshot" }); i >= 0 &&
		!given.Options.Destroy && len(given.Spec.Hosts) > 0 {
		advice = slices.Insert(advice, 0, fmt.Sprintf(`To keep a snapshot, first put the host back with `+
			`mode = "drain", and run %s.`,
			advise.Command("snapshot move -to %s %s", given.Spec.Hosts[0].Name, held[i])))
	}
	if isSilent(h) {
		advice = slices.Insert(advice, 0, h.Name()+" doesn't answer, and nothing can be saved from it until it does.")
	}
	return slices.Compact(advice)
}

// warnTrash reports in one warning which hosts stay claimed because of their trash, and until when.
func warnTrash(
	given *input.Given, hosts *fleet.Hosts, out *draft.Draft, kept []*fleet.Host, trashed map[spec.Address]bool,
) {
	last, held := given.Now, 0
	for _, trash := range given.State.Trash.All() {
		switch h := hosts.Get(trash.Host); {
		case h == nil || h.Spec != nil:
		case trash.IsHeld() && trash.Purged == nil:
			held++
		case trash.Expires.After(last):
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
	command := "an apply"
	if given.Options.Destroy {
		command = "a destroy"
	}
	m := plan.Message{Code: plan.CodeHostHoldsTrash,
		Summary: fmt.Sprintf("%s left the spec with %s in the trash", phrase.List(names, 8), describeTrash(trashed)),
		Detail: []string{
			fmt.Sprintf("%s claimed till these are deleted, from %s on: %s after that deletes them,",
				phrase.Plural(len(kept), "It stays", "They stay"), phrase.Time(last), command),
			"and the one after it gives the " + noun + " back.",
		}}
	if given.Options.Destroy {
		m.Detail = append(m.Detail, "To have the "+noun+" back now, `novaplan destroy -purge` deletes them at once.")
	}
	if held > 0 {
		m.Detail = append(m.Detail, fmt.Sprintf("%s may have data that exists nowhere else, and no apply deletes that.",
			phrase.Count(held, "entry without an expiry", "entries without an expiry")))
	}
	for _, h := range kept[:min(len(kept), phrase.MaxNames)] {
		if isSilent(h) {
			m.Detail = append(m.Detail, adviseGone(h))
		} else if !given.Options.Destroy {
			purge := advise.Command("trash delete -host %s", h.Name())
			if len(given.Spec.Hosts) == 0 { // The last hosts also stay for the trash in shared pools.
				purge = "`novaplan trash delete -all`"
			}
			m.Detail = append(m.Detail, fmt.Sprintf("To release %s now, delete its trash with %s, and apply again.",
				h.Name(), purge))
		}
	}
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
