package input

import (
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Holds is the set of instances, volumes and hosts about which the plan decides nothing. It is immutable.
type Holds struct {
	given  *Given
	listed map[spec.Address]bool
}

// NewHolds returns the holds that the options ask for.
func NewHolds(given *Given) Holds {
	o := &given.Options
	listed := make(map[spec.Address]bool, len(o.Hold))
	for _, a := range o.Hold {
		listed[a] = true
	}
	if given.IsLimited() {
		holdUnchosen(given, listed)
	}
	holdUnaskedObjects(given, listed)
	for i := 0; given.State.Roll != nil && o.Roll == nil && i < len(given.Spec.Hosts); i++ {
		if h := &given.Spec.Hosts[i]; given.State.ModeOf(h) != spec.ModeFenced && given.LeavesToRoll(h.Address) {
			listed[h.Address] = true
		}
	}
	return Holds{given, listed}
}

// holdUnaskedObjects protects the stacks that the API owns. There, only a client's deletion ends an instance or a
// volume: a takeover may have found ones that the record has no object for. The drift controller leaves outstanding
// changes to the loop that reports their outcome to the client. And nothing comes before a change's one-off command,
// or a server that is to be restored would be created anew. Only an evacuation does: the command needs a host.
func holdUnaskedObjects(given *Given, listed map[spec.Address]bool) {
	st := given.State
	for tenant, head := range given.heads() {
		if rev, ok := st.RevisionByNumber(head); !ok || !rev.API {
			continue
		}
		holdStrays(st, st.Instances, tenant, listed)
		holdStrays(st, st.Shelved, tenant, listed)
		holdStrays(st, st.Volumes, tenant, listed)
		holdStrays(st, st.Snapshots, tenant, listed)
		for o := range st.ObjectsOf(tenant, "") {
			if o.Change != nil && !given.Evacuates(o.Address) &&
				(given.Options.Unasked || o.Change.Ask != "" && given.AskFor(o.Address) == nil) {
				listed[o.Address] = true
			}
		}
	}
}

// holdStrays holds a tenant's rows of a table that no object stands for. Snapshots that a command made need none.
func holdStrays[T any](st state.State, table state.Map[T], tenant string, listed map[spec.Address]bool) {
	for a, row := range table.Prefix(tenant + "/") {
		if s, ok := any(row).(*state.DiskSnapshot); ok && (s.Asked || s.ScheduledFor != "") {
			continue
		}
		if o, ok := st.Objects.Get(a); !ok || !o.Deleted && (o.Dormant || o.Block == (state.Block{})) {
			listed[spec.Address(a)] = true
		}
	}
}

// With returns the holds extended by more addresses.
func (h Holds) With(more []spec.Address) Holds {
	if len(more) > 0 {
		h.listed = maps.Clone(h.listed)
	}
	for _, a := range more {
		h.listed[a] = true
	}
	return h
}

// Has reports whether an address is on hold. A plan for one-off commands holds every instance that they do not name.
// Other stacks' objects are held too, except their guests on hosts that must be emptied.
func (h Holds) Has(a spec.Address) bool {
	if h.given.PassesOver(a) && a.Kind() == "instance" {
		return true
	}
	return h.Lists(a) || !h.given.Owns(a) && a.Kind() != "host" && !h.given.Evicts(a)
}

// Lists reports whether an address was put on hold explicitly.
func (h Holds) Lists(a spec.Address) bool { return h.listed[a] }
