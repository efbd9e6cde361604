package input

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Refresh returns the state with its adopted guests, and the autostart of the others, as they were observed. It also
// returns the commands that record the same.
func Refresh(st state.State, obs *observed.Fleet) (state.State, []state.Refresh) {
	var all []state.Refresh
	for address, h := range obs.Hosts {
		if h != nil && (len(h.Inspected) > 0 || obs.HasAlterations(h)) {
			all = append(all, refreshesOn(st, obs, address)...)
		}
	}
	all = append(all, autostartNews(st, obs)...)
	slices.SortFunc(all, func(a, b state.Refresh) int { return cmp.Compare(a.Instance, b.Instance) })
	var news []state.Refresh
	for i := range all {
		var changed bool
		if st, changed = st.Refreshed(&all[i]); changed {
			news = append(news, all[i])
		}
	}
	return st, news
}

// autostartNews returns the commands for the guests whose autostart novaplan controls, if that isn't as recorded. The
// record must know of it once their host is dead.
func autostartNews(st state.State, obs *observed.Fleet) (all []state.Refresh) {
	compare := func(in *state.Instance, d *observed.Domain) {
		isNews := in.Found == nil && in.Autostart != d.Autostart
		if in.AskedAutostart {
			isNews = !d.Autostart && !st.AsksAutostart(in.Address)
		}
		if isNews && in.UUID == d.UUID {
			all = append(all, state.Refresh{
				Instance: in.Address, UUID: in.UUID, Generation: in.Generation, Autostart: new(d.Autostart),
			})
		}
	}
	// One pass over a whole fleet costs less than a lookup for each domain, but not so for a single host.
	marked := map[spec.Address]bool{}
	if len(obs.Hosts) > 1 {
		for _, in := range st.Instances.All() {
			if in.Autostart || in.AskedAutostart {
				marked[in.Host] = true
			}
		}
	}
	for address, h := range obs.Hosts {
		looksAtAll := marked[address] || len(obs.Hosts) == 1
		for i := 0; h != nil && h.Reachable && i < len(h.Domains); i++ {
			if d := &h.Domains[i]; d.Autostart || looksAtAll {
				if in, ok := st.Instances.Get(string(d.Address)); ok && in.Host == address {
					compare(in, d)
				}
			}
		}
	}
	return all
}

// hasOtherDisks reports whether an adopted guest's definition has an edit that the record must not follow, such as
// another file in place of a volume.
func hasOtherDisks(st state.State, h *observed.Host, in *state.Instance) bool {
	at := slices.IndexFunc(h.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
	return at >= 0 &&
		len(st.OtherDisks(in, state.DisksInUse{Defined: h.Domains[at].Disks, Backing: h.Domains[at].Backing})) > 0
}

func refreshesOn(st state.State, obs *observed.Fleet, host spec.Address) (all []state.Refresh) {
	h := obs.Hosts[host]
	for _, a := range st.Residents(host) {
		in, ok := st.Instances.Get(string(a))
		if !ok || in.Found == nil || in.Host != host || len(in.Layers) > 0 { // A layer must not become its disk.
			continue
		}
		if seen := h.Inspected[in.UUID]; seen != nil && seen.Error == "" && !hasOtherDisks(st, h, in) {
			all = append(all, state.Refresh{
				Instance: a, UUID: in.UUID, Generation: seen.Generation, Found: seen.Found, Disks: seen.Disks,
				Machine: seen.Machine, CPU: seen.CPU,
			})
		} else if disks := withRealSizes(obs, h, in); disks != nil {
			all = append(all, state.Refresh{
				Instance: a, UUID: in.UUID, Generation: in.Generation, Found: *in.Found, Disks: disks,
				Machine: in.Machine, CPU: in.CPU,
			})
		}
	}
	return all
}

// withRealSizes returns the disks of an adopted guest if its owner has resized one, which leaves its definition as it
// is. Otherwise it returns nil.
func withRealSizes(obs *observed.Fleet, h *observed.Host, in *state.Instance) (disks []state.Disk) {
	for i, d := range in.Disks {
		if bytes := obs.RealSize(h, d); bytes > 0 && !d.IsVolume() {
			if disks == nil {
				disks = slices.Clone(in.Disks)
			}
			disks[i].Bytes = bytes
		}
	}
	return disks
}
