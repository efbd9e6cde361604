package state

import (
	"cmp"
	"reflect"

	"github.com/novaplan/novaplan/spec"
)

// HostMode returns the mode of a host of st.Desired, or "" if it has no such host. In the state that a plan is computed
// from, that includes the proposal and the assumptions of a what-if plan.
func (st State) HostMode(address spec.Address) spec.Mode { return st.ModeOf(st.Desired.host(address)) }

// ModeOf is HostMode for a block, which may be nil or belong to a proposed spec. All decisions about a host's mode go
// through it, so that the planner, the record and the executor agree.
//
// A client's override (Disabled), a roll (Roll.StageOf) and the other stages of fencing (FencingOf) also keep instances
// off a host, but don't change its mode.
func (st State) ModeOf(h *spec.Host) spec.Mode {
	if h == nil {
		return ""
	}
	if st.FencingOf(h).Stage == HostFenced {
		return spec.ModeFenced
	}
	return cmp.Or(h.Mode, spec.ModeActive)
}

// IsDeclaredFenced reports whether a block has mode = "fenced", which only an edit takes back.
func IsDeclaredFenced(h *spec.Host) bool { return h.Mode == spec.ModeFenced }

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
	if t.Level >= levelRealSize && c.URI != "" && c.URI != h.AnsweredAt {
		h.AnsweredAt = c.URI
		t.Hosts = t.Hosts.With(string(c.Host), h)
	}
	if t.IsNewBoot(h, c.Boot) {
		t.noteBoot(h, c.Boot)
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
		t.addEvent(Event{Kind: "host", Address: c.Host, Message: message, Routine: Notable})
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
	t.countDeparture()
}

func (t *transition) countDeparture() {
	if t.Level >= levelDefaults {
		t.Departures++
	}
}

// forgetHost drops a host that left the spec and is known to hold nothing. One that a pool awaits stays, because only
// its entry can show that it is gone, or where to see that it was rebooted.
func (t *transition) forgetHost(address spec.Address) {
	h, ok := t.Hosts.Get(string(address))
	if ok && h.Unread || len(t.PoolsAwaiting(address)) > 0 || len(t.KeptOn(address)) > 0 {
		return
	}
	if t.Desired.host(address) == nil && len(t.Residents(address)) == 0 && !t.hasLocalVolumes(address) &&
		len(t.ReplicasOn(address)) == 0 {
		t.Hosts = t.Hosts.Without(string(address))
		if ok && h.Claimed { // It is gone, and was never released.
			t.countDeparture()
		}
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
