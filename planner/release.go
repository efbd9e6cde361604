package planner

import (
	"fmt"
	"maps"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// unclaimRemovedHosts lets go of hosts that left the spec, and refuses while they hold instances.
func (c *computation) unclaimRemovedHosts() {
	var kept []*host
	waste, renamed := map[spec.Address]bool{}, renames{}
	for _, h := range c.hosts {
		switch {
		case h.spec == nil:
			if left := c.letGo(h, renamed); len(left) > 0 {
				kept = append(kept, h)
				maps.Copy(waste, left)
			}
		case h.mode() == spec.ModeFenced:
			c.tellFenced(h)
		}
	}
	c.renamedHosts(renamed)
	if len(kept) > 0 {
		c.warnTrash(kept, waste)
	}
}

// letGo releases a host, after what is terminated there. It returns what has disks in its trash: then the host is kept,
// because who gives it back can't delete anything on it any more. A host that seems to be in the spec under another
// address is noted in renamed instead.
func (c *computation) letGo(h *host, renamed renames) map[spec.Address]bool {
	var held []string
	var leaving []*job
	waste := c.trashOn(h)
	for _, in := range c.st.Instances.All() {
		if in.Host != h.address() {
			continue
		}
		if j := c.gone[in.Address]; j == nil {
			held = append(held, string(in.Address))
		} else if leaving = append(leaving, j); c.onlyHere(in.Pool) && len(in.Disks) > 0 {
			waste[in.Address] = true
		}
	}
	for _, v := range c.st.Volumes.All() {
		if v.Host == h.address() && !v.Pool.Shared && c.index.Volumes[v.Address] != nil {
			held = append(held, string(v.Address))
		} else if (v.Host == h.address() || v.Pool.Shared && c.reaching(v) == h) && c.onlyHere(v.Pool) {
			waste[v.Address] = true // it goes to the trash first
		}
	}
	switch {
	case len(held) > 0 && c.options.Destroy && h.reachable:
		return nil // what keeps them was said of each
	case len(held) > 0:
		if now := c.renamedTo(h); now != nil && !c.options.Destroy {
			renamed[h] = now
		} else {
			c.refuseRelease(h, held)
		}
		return nil
	}
	if !h.record.Claimed || h.record.Gone && !h.reachable || h.claim != nil || c.holds(h.address()) {
		return nil
	}
	if now := c.sameMachine(h); now != nil {
		renamed[h] = now
		return nil
	}
	if c.holdsSnapshots(h) {
		return nil
	}
	for _, a := range c.discardedOn(h) {
		waste[a] = true
	}
	if len(waste) > 0 {
		return waste
	}
	reason := state.Reason{Code: ReasonHostRemoved, Message: "it left the spec and is empty"}
	c.add(&job{
		op:   state.Operation{Action: state.Unclaim, From: h.address(), Reason: reason},
		from: -1, to: -1, after: leaving,
	}, &Change{Address: h.address(), Name: h.name(), Action: ActUnclaim, From: h.address(), Reason: reason})
	return nil
}

// refuseRelease: a host left the spec with instances on it that stay. A destroy goes on elsewhere: what can't be
// reached now is terminated when it can.
func (c *computation) refuseRelease(h *host, held []string) {
	c.fail(Message{
		Code: CodeHostHoldsGuests, Address: h.address(),
		Blocks: !c.options.Destroy && c.base().Index.Hosts[h.address()] != nil,
		Summary: fmt.Sprintf("%s left the spec and still holds %s",
			h.name(), counted(len(held), "instance", "instances")),
		Detail: []string{joinNames(held, 8),
			"Put the block back with mode = \"drain\" and apply; remove it when the host is empty."},
	})
}

// onlyHere: disks in this pool can be deleted through no host that stays in the spec.
func (c *computation) onlyHere(p state.Pool) bool { return !p.Shared || len(c.spec.Hosts) == 0 }

// trashOn returns what has disks in the trash that only this host can delete.
func (c *computation) trashOn(h *host) map[spec.Address]bool {
	waste := map[spec.Address]bool{}
	for _, trash := range c.st.Trash.All() {
		if trash.Host == h.address() && c.onlyHere(trash.Pool) {
			waste[trash.Instance] = true
		}
	}
	return waste
}

// warnTrash says once which hosts stay claimed for their trash, and until when.
func (c *computation) warnTrash(kept []*host, waste map[spec.Address]bool) {
	last := c.now
	for _, trash := range c.st.Trash.All() {
		if h := c.hostAt[trash.Host]; h != nil && h.spec == nil && trash.Expires.After(last) {
			last = trash.Expires
		}
	}
	for _, j := range c.gone {
		in, ok := c.st.Instances.Get(string(j.op.Instance))
		if ok && c.hostAt[in.Host].spec == nil && c.now.Add(in.TrashRetention).After(last) {
			last = c.now.Add(in.TrashRetention)
		}
	}
	names := make([]string, len(kept))
	for i, h := range kept {
		names[i] = h.name()
	}
	m := Message{Code: CodeHostHoldsTrash,
		Summary: fmt.Sprintf("%s left the spec with %s in the trash", joinNames(names, 8), countWaste(waste)),
		Detail: []string{
			fmt.Sprintf("%s claimed till these are deleted, from %s on: an apply or destroy after that deletes them,",
				stays(len(kept)), moment(last)), "and the one after it gives the " + hosts(len(kept)) + " back.",
			"To have the " + hosts(len(kept)) + " back now: `novaplan trash purge -all` deletes them at once, " +
				"then destroy again; `novaplan destroy -purge` does both.",
		}}
	if len(kept) == 1 {
		m.Address = kept[0].address()
	}
	c.warn(m)
}

func stays(n int) string {
	if n == 1 {
		return "It stays"
	}
	return "They stay"
}

func hosts(n int) string {
	if n == 1 {
		return "host"
	}
	return "hosts"
}

// countWaste counts what has disks in the trash: "the disks of 3 instances and 1 snapshot".
func countWaste(waste map[spec.Address]bool) string {
	of := map[string]int{}
	for a := range waste {
		of[a.Kind()]++
	}
	var parts []string
	if n := of["instance"]; n > 0 {
		parts = append(parts, "the disks of "+counted(n, "instance", "instances"))
	}
	if n := of["snapshot"]; n > 0 {
		parts = append(parts, counted(n, "snapshot", "snapshots"))
	}
	if n := of["volume"]; n > 0 {
		parts = append(parts, counted(n, "volume", "volumes"))
	}
	return strings.Join(parts, " and ")
}
