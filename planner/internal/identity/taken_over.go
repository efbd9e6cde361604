package identity

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A takeover records what no applied spec declares, under the addresses that stamps and labels have. These may be from
// before a rename. There is no earlier block to compare a new one with, so this file goes by the record.

// strongClues recognize a new block as something that a takeover has found. The first is enough at any later time.
var strongClues = []clue{
	{key: func(e *element, _ bool) string { return keyIf(e.owner != "", e.owner+" "+e.shape) }, defersTies: true},
	{key: func(e *element, _ bool) string { return e.name }, defersTies: true},
	{key: func(e *element, _ bool) string { return e.owner }, defersTies: true},
}

// likenessClues follow those. The last takes any new volume for a found one, since a volume is nothing but its data.
var likenessClues = []clue{
	{key: func(e *element, _ bool) string { return keyIf(e.shape != "", refs.Key(e.address)+" "+e.shape) },
		defersTies: true},
	{key: func(e *element, _ bool) string { return e.shape }},
	{key: func(e *element, _ bool) string { return keyIf(e.address.Kind() == "volume", "any") }},
}

// checkTakenOver refuses to replace what a takeover has found by something new and empty, and to repeat a swap.
func (c *checker) checkTakenOver(ed *edit) {
	c.refuseUncertainSwaps()
	fresh := c.newElements()
	if len(fresh) == 0 {
		return
	}
	old := c.undeclaredElements()
	if len(old) == 0 {
		return
	}
	at, wasTakenOver := lastTakeover(c.given.State)
	if !wasTakenOver {
		return
	}
	for _, kind := range []string{"instance", "volume", "snapshot"} {
		m := ed.newMatch(old[kind], fresh[kind])
		m.pairRenamed(c.cluesFor(kind, at))
		_, renames := m.shuffles()
		c.holdRenamed(m, renames)
		for _, one := range m.condense(renames) {
			one.equal = false // The record doesn't have the whole body.
			c.refuseRename(one)
		}
		for _, d := range m.ambiguities {
			c.refuseAmbiguity(m, d)
		}
	}
}

// cluesFor returns the clues that count for a kind. Mere likeness stops counting once a spec has been applied after the
// takeover, when an undeclared guest is one whose termination has failed. With the spec of an archive, it is most
// likely one that was made and removed since.
func (c *checker) cluesFor(kind string, takenOver time.Time) []clue {
	st := c.given.State
	switch head, hasSpec := st.RevisionByNumber(st.Head(c.given.Options.Tenant)); {
	case hasSpec && head.At.After(takenOver):
		return strongClues[:1]
	case hasSpec && kind == "instance":
		return strongClues
	}
	return slices.Concat(strongClues, likenessClues)
}

func lastTakeover(st state.State) (at time.Time, found bool) {
	for e := range st.EventsAfter(0) {
		if e.Kind == "takeover" {
			at, found = e.At, true
		}
	}
	return at, found
}

// newElements returns, by kind, the blocks that the proposal adds and that would start out empty.
func (c *checker) newElements() map[string][]element {
	g, all := c.given, map[string][]element{}
	base, exists := g.Desired.Base.Index, existsIn(g.State)
	isNew := func(a spec.Address) bool {
		return a.Tenant() == g.Options.Tenant && !exists(a) && !g.WantsEmpty(a) && g.Missed(a) == nil
	}
	for i := range g.Spec.Instances {
		if in := &g.Spec.Instances[i]; base.Instances[in.Address] == nil && isNew(in.Address) {
			all["instance"] = append(all["instance"],
				element{address: in.Address, name: in.Name, source: in.Source, shape: shapeOf(g.SizeOf(in))})
		}
	}
	var owners map[spec.Address]spec.Address
	for i := range g.Spec.Volumes {
		if v := &g.Spec.Volumes[i]; base.Volumes[v.Address] == nil && isNew(v.Address) {
			if owners == nil {
				owners = volumeOwners(g.Spec)
			}
			all["volume"] = append(all["volume"], element{
				address: v.Address, source: v.Source, owner: string(owners[v.Address]), shape: fmt.Sprint(int64(v.Size)),
			})
		}
	}
	for _, s := range g.Spec.Snapshots {
		if base.Images[s.Address] == nil && isNew(s.Address) {
			all["snapshot"] = append(all["snapshot"],
				element{address: s.Address, source: s.Source, owner: string(s.Of())})
		}
	}
	return all
}

func shapeOf(s state.Size) string { return fmt.Sprint(s.VCPUs, " ", s.MemoryMiB) }

// undeclaredElements returns, by kind, what the plan would remove although the applied spec has no block for it.
func (c *checker) undeclaredElements() map[string][]element {
	g, all := c.given, map[string][]element{}
	had, wanted := refs.Declared(g.Desired.Base.Spec), refs.Declared(g.Spec)
	add := func(e element) {
		// What -target leaves out stays, unless it is the volume of a guest that is chosen.
		isChosen := g.Chooses(e.address) || e.address.Kind() == "volume" && wanted[spec.Address(e.owner)]
		if a := e.address; a.Tenant() == g.Options.Tenant && !had[a] && !wanted[a] && isChosen {
			all[a.Kind()] = append(all[a.Kind()], e)
		}
	}
	for _, in := range g.State.Instances.All() {
		add(element{address: in.Address, name: in.Name, shape: shapeOf(in.Nominal())})
	}
	for _, s := range g.State.Shelved.All() {
		add(element{address: s.Instance.Address, name: s.Instance.Name, shape: shapeOf(s.Instance.Nominal())})
	}
	for _, v := range g.State.Volumes.All() {
		add(element{address: v.Address, owner: string(v.Instance), shape: fmt.Sprint(v.MiB())})
	}
	for _, s := range g.State.Snapshots.All() {
		if !s.Asked && !s.Temporary && s.ScheduledFor == "" {
			add(element{address: s.Address, owner: string(s.Instance + s.Volume)})
		}
	}
	return all
}

// refuseUncertainSwaps refuses moved blocks that pass addresses round in a circle, if no applied spec declares those.
// The record looks the same before and after a swap, so only the lost spec could tell whether it was applied.
func (c *checker) refuseUncertainSwaps() {
	to := map[spec.Address]spec.Address{}
	for _, m := range c.given.Spec.Moved {
		if m.Shift == spec.ShiftNow {
			to[m.From] = m.To
		}
	}
	if len(to) == 0 {
		return
	}
	had := refs.Declared(c.given.Desired.Base.Spec)
	var swapped []string
	msg := plan.Message{Code: plan.CodeLikelyRename, Blocks: true, Detail: []string{
		"If they were applied before the takeover, delete these moved blocks.",
		"If not, take the swap out of the files, apply, and then make it again.",
	}}
	for _, m := range c.given.Spec.Moved {
		a := m.To
		for n := 0; n < len(to) && a != m.From && a != ""; n++ {
			a = to[a]
		}
		if m.Shift == spec.ShiftNow && a == m.From && !had[m.To] {
			c.hold(m.To)
			swapped, msg.Address, msg.Source = append(swapped, string(m.From)), m.From, m.Source
		}
	}
	if len(swapped) > 0 {
		msg.Summary = fmt.Sprintf("moved blocks swap %s, and after the takeover nothing tells whether they already have",
			phrase.List(swapped, 12))
		c.draft.Fail(msg)
	}
}

// foundNetworkMoves returns the moves of networks that only recorded NICs name. A stamp keeps the address of a renamed
// network, and without the move its guests would be replugged and get other IP addresses. The network's successor is
// the one new network that fits all those NICs.
func foundNetworkMoves(st state.State, base, proposed *spec.Spec) (moves []spec.Moved) {
	had := refs.Declared(&spec.Spec{Networks: base.Networks})
	added := slices.DeleteFunc(slices.Clone(proposed.Networks), func(n spec.Network) bool { return had[n.Address] })
	if len(added) == 0 || st.Instances.Len() == 0 {
		return nil
	}
	index, fitting := spec.NewIndex(proposed), map[spec.Address][]spec.Network{}
	for _, in := range st.Instances.All() {
		for _, nic := range in.NICs {
			was := nic.Network
			if was == "" || had[was] || index.Networks[was] != nil || refs.IsMoved(proposed, was) {
				continue
			}
			if _, seen := fitting[was]; !seen {
				fitting[was] = slices.Clone(added)
			}
			fitting[was] = slices.DeleteFunc(fitting[was], func(n spec.Network) bool {
				return !fitsNetwork(nic, index.Instances[in.Address], &n)
			})
		}
	}
	for _, was := range slices.Sorted(maps.Keys(fitting)) {
		if now := fitting[was]; len(now) == 1 {
			moves = append(moves, spec.Moved{From: was, To: now[0].Address})
		}
	}
	return moves
}

// fitsNetwork reports whether a recorded NIC can be on a network as it is, and its guest's block, which may be nil,
// doesn't want it elsewhere.
func fitsNetwork(nic state.NIC, block *spec.Instance, n *spec.Network) bool {
	if n.Address.Tenant() != nic.Network.Tenant() || n.SegmentationID != nic.SegmentationID {
		return false
	}
	for i := 0; block != nil && i < len(block.NICs); i++ {
		if port.Name(block.NICs[i], i) == nic.Name && block.NICs[i].Network != n.Address {
			return false
		}
	}
	ip, noIP := netip.ParseAddr(nic.IP)
	subnet, noSubnet := netip.ParsePrefix(n.CIDR)
	return noIP != nil || noSubnet != nil || subnet.Contains(ip)
}
