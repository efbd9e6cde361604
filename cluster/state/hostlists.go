package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// A host is identified by its machine, not by its index in a list of hosts. When elements of such a list shift, the
// record renames them automatically. Instances and volumes hold data, so shifting those needs approval; see shift.go.

// HostsAs returns st with the hosts of lists renamed to their addresses in next. A departing host whose address goes to
// another machine is keyed by its name, which cannot collide with a count index. HostsAs changes nothing while
// HostAtWork returns a host.
func (st State) HostsAs(next *spec.Spec) State {
	names := st.HostNames(next)
	if len(names) == 0 || st.HostAtWork(next) != "" {
		return st
	}
	t := transition{State: st}
	t.renameHosts(names)
	t.Desired = NewDesired(withHostNames(st.Desired.Spec, names))
	return t.State
}

// HostAtWork returns a host that next would rename while a running operation refers to its old address, or "".
func (st State) HostAtWork(next *spec.Spec) spec.Address {
	names := st.HostNames(next)
	if len(names) == 0 {
		return ""
	}
	for _, op := range st.Operations.All() {
		if op.Phase == Pending || op.Phase.Final() {
			continue
		}
		for _, a := range []spec.Address{op.From, op.To} {
			if names[a] != "" {
				return a
			}
		}
	}
	return ""
}

// HostNames maps the current addresses of hosts in lists to their addresses in next, where these differ.
func (st State) HostNames(next *spec.Spec) map[spec.Address]spec.Address {
	if st.Level < levelContent || st.Desired == nil || next == nil || next.Tenant || next == st.Desired.Spec ||
		st.hasSameHosts(next) {
		return nil
	}
	machines, at := map[string]*spec.Host{}, map[spec.Address]*spec.Host{}
	for i := range next.Hosts {
		if h := &next.Hosts[i]; h.Address.Block() != h.Address {
			machines[machineKey(h)], at[h.Address] = h, h
		}
	}
	names, taken := map[spec.Address]spec.Address{}, map[spec.Address]bool{}
	var left []*spec.Host
	if len(at) == 0 {
		return nil
	}
	for _, h := range st.listedHosts() {
		if is := machines[machineKey(h)]; is != nil && sameHostName(h, is) && !taken[is.Address] {
			taken[is.Address] = true
			if is.Address != h.Address {
				names[h.Address] = is.Address
			}
		} else {
			left = append(left, h)
		}
	}
	for _, h := range left {
		if is := at[h.Address]; is != nil && (taken[h.Address] || is.URI != h.URI && is.Name != h.Name) {
			names[h.Address] = st.parkingAddress(h, at, names)
		}
	}
	return names
}

// hasSameHosts reports whether next has the same machines at the same addresses, as it does after most edits, and the
// record has no others.
func (st State) hasSameHosts(next *spec.Spec) bool {
	have := st.Desired.Spec.Hosts
	if len(have) != len(next.Hosts) {
		return false
	}
	for i := range have {
		if a, b := &have[i], &next.Hosts[i]; a.Address != b.Address || a.URI != b.URI || a.Name != b.Name {
			return false
		}
	}
	for _, h := range st.Hosts.All() {
		if h.Left != nil {
			return false
		}
	}
	return true
}

// listedHosts returns the hosts that are list elements, including those that left the spec but are still recorded.
func (st State) listedHosts() []*spec.Host {
	var all []*spec.Host
	for i := range st.Desired.Spec.Hosts {
		if h := &st.Desired.Spec.Hosts[i]; h.Address.Block() != h.Address {
			all = append(all, h)
		}
	}
	for _, h := range st.Hosts.All() {
		if h.Left != nil && st.Desired.Index.Hosts[h.Address] == nil {
			all = append(all, h.Block())
		}
	}
	return all
}

func machineKey(h *spec.Host) string { return string(h.Address.Block()) + " " + h.URI }

// sameHostName reports whether two hosts' names are equal or differ only by their list indexes, as in kvm-1 and kvm-2.
func sameHostName(a, b *spec.Host) bool {
	if a.Name == b.Name {
		return true
	}
	i, one := countIndex(a.Address)
	j, other := countIndex(b.Address)
	if !one || !other {
		return false
	}
	for from := 0; from < len(a.Name); from++ {
		to := from
		for to < len(a.Name) && a.Name[to] >= '0' && a.Name[to] <= '9' {
			to++
		}
		if n, err := strconv.Atoi(a.Name[from:to]); err == nil && b.Name == fmt.Sprintf("%s%0*d%s",
			a.Name[:from], to-from, n-i+j, a.Name[to:]) {
			return true
		}
		from = to
	}
	return false
}

// countIndex returns the index in the address of an element of a block with count.
func countIndex(a spec.Address) (int, bool) {
	n, err := strconv.Atoi(strings.Trim(strings.TrimPrefix(string(a), string(a.Block())), "[]"))
	return n, err == nil
}

// parkingAddress returns a free address for a host whose own address goes to another machine.
func (st State) parkingAddress(
	h *spec.Host, at map[spec.Address]*spec.Host, names map[spec.Address]spec.Address,
) spec.Address {
	a := h.Address.Block().Key(h.Name)
	taken := slices.Collect(maps.Values(names))
	for n := 2; ; n++ {
		if _, there := st.Hosts.Get(string(a)); !there && at[a] == nil && st.Desired.Index.Hosts[a] == nil &&
			!slices.Contains(taken, a) {
			return a
		}
		a = h.Address.Block().Key(fmt.Sprintf("%s-%d", h.Name, n))
	}
}

// withHostNames returns a copy of s in which hosts, and all references to them, are renamed.
func withHostNames(s *spec.Spec, names map[spec.Address]spec.Address) *spec.Spec {
	now := func(a spec.Address) spec.Address {
		if to := names[a]; to != "" {
			return to
		}
		return a
	}
	all := func(list []spec.Address) []spec.Address {
		list = slices.Clone(list)
		for i := range list {
			list[i] = now(list[i])
		}
		return list
	}
	c := *s
	c.Hosts, c.Instances = slices.Clone(s.Hosts), slices.Clone(s.Instances)
	c.Aggregates, c.Images = slices.Clone(s.Aggregates), slices.Clone(s.Images)
	for i := range c.Hosts {
		c.Hosts[i].Address = now(c.Hosts[i].Address)
	}
	for i := range c.Instances {
		c.Instances[i].Host = now(c.Instances[i].Host)
	}
	for i := range c.Aggregates {
		c.Aggregates[i].Hosts = all(c.Aggregates[i].Hosts)
	}
	for i := range c.Images {
		if p := c.Images[i].Precache; p != nil {
			c.Images[i].Precache = &spec.Precache{Hosts: all(p.Hosts), Pools: p.Pools}
		}
	}
	return &c
}

// Block returns the block that a host had when it left its list, under the address that it has now; nil for any other
// host.
func (h *Host) Block() *spec.Host {
	if h.Left == nil {
		return nil
	}
	block := *h.Left
	block.Address = h.Address
	return &block
}

// rememberDepartedHosts stores the block of each host that leaves a list, so that the host stays reachable. Old
// revisions cannot serve for that, because another host may get the same address.
func (t *transition) rememberDepartedHosts() {
	if t.Level < levelContent {
		return
	}
	for a, old := range t.Hosts.All() {
		left := old.Left
		if t.Desired.Index.Hosts[old.Address] != nil {
			left = nil
		} else if t.previousSpec != nil && old.Address.Block() != old.Address &&
			t.previousSpec.Index.Hosts[old.Address] != nil {
			block := *t.previousSpec.Index.Hosts[old.Address]
			block.Fence, block.MoreFences = nil, nil // they hold secrets and are no longer needed
			left = &block
		}
		if left != old.Left {
			h := *old
			h.Left = left
			t.Hosts = t.Hosts.With(a, &h)
		}
	}
}
