package state

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// setInventory records a host's inventory and raises its version if it changed. A host that is new to an incomplete
// record becomes unread, because an inventory does not reveal which guests it holds.
func (t *transition) setInventory(c *SetInventory) *Refusal {
	if c.Host == "" {
		return refuse(Invalid, "an inventory of no host")
	}
	h := t.hostCopy(c.Host)
	if _, known := t.Hosts.Get(string(c.Host)); !known && t.Incomplete {
		h.Unread, h.Outdated = true, true
	}
	inv := c.Inventory
	inv.Version = h.Inventory.Version
	if inv.Version > 0 && !h.Gone && h.Claimed == c.Claimed && h.Name == c.Name && reflect.DeepEqual(inv, h.Inventory) {
		return nil
	}
	if h.Inventory.Verdict != inv.Verdict {
		message := "usable again"
		if inv.Verdict != "" {
			message = inv.Verdict
		}
		t.addEvent(Event{Kind: "host", Address: c.Host, Message: message})
	}
	inv.Version++
	h.Inventory, h.Claimed, h.Gone = inv, c.Claimed, false
	if c.Name != "" {
		h.Name = c.Name
	}
	t.Hosts = t.Hosts.With(string(c.Host), h)
	return nil
}

func (t *transition) recordClaim(address spec.Address) {
	h := t.hostCopy(address)
	h.Claimed, h.Inventory.Owner, h.Gone = true, t.ClusterID, false
	t.Hosts = t.Hosts.With(string(address), h)
}

func (t *transition) recordUnclaim(address spec.Address) {
	h := t.hostCopy(address)
	h.Claimed, h.Inventory.Owner, h.Gone = false, "", false
	t.Hosts = t.Hosts.With(string(address), h)
}

// forgetHost drops a host that left the spec and is known to hold nothing.
func (t *transition) forgetHost(address spec.Address) {
	if h, ok := t.Hosts.Get(string(address)); ok && h.Unread {
		return
	}
	if t.Desired.host(address) == nil && len(t.Residents(address)) == 0 && !t.hasLocalVolumes(address) {
		t.Hosts = t.Hosts.Without(string(address))
	}
}

// pruneHosts drops the empty hosts that left the spec, have no open operation, and are either unclaimed or gone. An
// incomplete record keeps gone hosts, as the only evidence that they are gone.
func (t *transition) pruneHosts() {
	open := map[spec.Address]bool{}
	for _, op := range t.Operations.All() {
		if !op.Phase.Final() {
			open[op.From], open[op.To] = true, true
		}
	}
	for _, h := range t.Hosts.All() {
		over := !h.Claimed
		if h.Gone {
			over = !t.Incomplete
		}
		if over && !open[h.Address] {
			t.forgetHost(h.Address)
		}
	}
}

// purgesSuspended reports whether a clock jumped within the last day, which makes expiry times unreliable.
func (st State) purgesSuspended() bool {
	return !st.ClockJump.IsZero() && st.Time.Before(st.ClockJump.Add(purgeDelayAfterJump))
}

// purge drops trash entries whose files were deleted. An empty list only tests whether expired entries may be deleted
// now. Deletions that a user confirmed do not depend on the clock.
func (t *transition) purge(c *Purge) *Refusal {
	confirmed := len(c.Trash) > 0 && !slices.ContainsFunc(c.Trash, func(id string) bool {
		trash, ok := t.Trash.Get(id)
		return ok && trash.Purged == nil
	})
	if t.purgesSuspended() && !(confirmed && t.Level >= LevelContent) {
		return refuse(NotReady, "a clock jumped at %s: nothing is deleted for %s",
			t.ClockJump.Format("2006-01-02 15:04:05"), purgeDelayAfterJump)
	}
	for _, id := range c.Trash {
		trash, ok := t.Trash.Get(id)
		if ok && !trash.Over(t.Time) {
			return refuse(NotReady, "the disks of %s are kept until %s",
				trash.Instance, trash.Expires.Format("2006-01-02 15:04:05"))
		}
	}
	for _, id := range c.Trash {
		if trash, ok := t.Trash.Get(id); ok {
			t.Trash = t.Trash.Without(id)
			t.addEvent(trash.deletionEvent())
		}
	}
	return nil
}

// restore records instances that were found by their stamps. Each may replace an earlier incarnation whose end the
// record missed.
func (t *transition) restore(c *Restore) *Refusal {
	if c.Known {
		if refused := t.requireLevel(LevelLifecycle); refused != nil {
			return refused
		}
	}
	for i := range c.Instances {
		in := &c.Instances[i]
		if old, ok := t.Instances.Get(string(in.Address)); c.Known && (!ok || old.UUID != in.UUID) {
			return refuse(Unknown, "%s is not %s in the record", in.UUID, in.Address)
		}
		if in.Address == "" || in.UUID == "" || in.Host == "" {
			return refuse(Invalid, "a restored instance needs address, uuid and host, not %q, %q, %q",
				in.Address, in.UUID, in.Host)
		}
		if old, ok := t.Instances.Get(string(in.Address)); ok && !t.isSameOrNewer(old, in) {
			return refuse(Invalid, "%s is in the record as %s, generation %d", in.Address, old.UUID, old.Generation)
		}
		if op := t.Busy(in.Address); op != nil {
			return refuse(WrongPhase, "%s of %s is %s", op.Action, in.Address, op.Phase)
		}
	}
	if refused := t.checkRestoredFiles(c); refused != nil {
		return refused
	}
	for i := range c.Instances {
		in := c.Instances[i]
		if in.Phase == "" {
			in.Phase = Active
		}
		t.dropStaleShelved(&in)
		t.setInstance(&in)
		t.recordAttachedVolumes(&in)
		t.removeFromTrash(in.Host, in.Pool, in.Files())
		t.raiseLives(&in)
	}
	if len(c.Instances) > 0 {
		t.addEvent(Event{
			Kind: "takeover", By: c.By, Request: c.Request, From: c.From,
			Message: fmt.Sprintf("%d instances taken from what is on the hosts", len(c.Instances)),
		})
	}
	t.restoreFiles(c)
	return nil
}

// isSameOrNewer reports whether found is the recorded instance, or a later generation or incarnation of it.
func (t *transition) isSameOrNewer(old, found *Instance) bool {
	if old.UUID == found.UUID {
		return old.Generation <= found.Generation
	}
	return t.Level >= LevelServed && old.Incarnation < found.Incarnation
}
