package observe

import (
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Merge returns last, updated with later observations of some of its hosts, oldest first. It doesn't modify its
// arguments. Earlier data is kept where an observation has none: a brief one omits pools and CPUs, and any may omit the
// files of a shared pool.
func Merge(last *observed.Fleet, later ...Partial) *observed.Fleet {
	next := &observed.Fleet{}
	if last != nil {
		*next = *last
	}
	next.Hosts = maps.Clone(next.Hosts)
	if next.Hosts == nil {
		next.Hosts = map[spec.Address]*observed.Host{}
	}
	for _, p := range later {
		if next.At.Before(p.Observed.At) {
			next.At = p.Observed.At
		}
		for address, h := range p.Observed.Hosts {
			next.Hosts[address] = p.mergeHost(h, next.Hosts[address])
		}
		if earlier := next.SharedPools; len(p.Observed.SharedPools) > 0 {
			next.SharedPools = maps.Collect(maps.All(earlier))
			maps.Copy(next.SharedPools, p.Observed.SharedPools)
		}
		if p.Observed.CephSpace != nil {
			next.CephSpace = p.Observed.CephSpace
		}
		if len(p.Observed.Gone) > 0 {
			next.Gone = maps.Collect(maps.All(next.Gone))
			maps.Copy(next.Gone, p.Observed.Gone)
		}
		if len(p.Observed.Listed) > 0 {
			p.mergeSharedFiles(next)
		}
	}
	return next
}

// Partial is an observation of some of the hosts.
type Partial struct {
	Observed *observed.Fleet
	Brief    bool
}

// mergeHost returns h, completed from before with the data that this observation omitted.
func (p Partial) mergeHost(h, before *observed.Host) *observed.Host {
	if !h.Reachable {
		return h
	}
	if before == nil || !before.Reachable {
		before = &observed.Host{} // its pools weren't observed under any revision
	}
	with := *h
	if p.Brief {
		with.Gaps.NoStorage = before.Gaps.NoStorage
		with.Revision, with.LacksCPU = before.Revision, before.LacksCPU
		with.Inventory.Pools, with.Written, with.Listed, with.Images = before.Inventory.Pools, before.Written,
			before.Listed, before.Images
		with.Idle, with.SharedBytes, with.Unlistable = before.Idle, before.SharedBytes, before.Unlistable
		with.Absent, with.Altered, with.LapsingPools = before.Absent, before.Altered, before.LapsingPools
		with.Safeguards.OpenPools = before.Safeguards.OpenPools
		return &with
	}
	for pool, absent := range before.Absent {
		if !absent.Bare && p.isUnlisted(h, pool) { // A bare one may be mounted by now, and mustn't keep guests off.
			with.Absent = maps.Collect(maps.All(with.Absent))
			with.Absent[pool] = absent
		}
	}
	for _, image := range before.Images {
		if p.isUnlisted(h, image.Pool) {
			with.Images = append(slices.Clip(with.Images), image)
		}
	}
	return &with
}

// isUnlisted reports whether the host has the pool but this observation didn't list its files.
func (p Partial) isUnlisted(h *observed.Host, pool string) bool {
	_, scanned := p.Observed.Gone[pool]
	if scanned || slices.Contains(h.Listed, pool) || slices.Contains(p.Observed.Listed, pool) {
		return false
	}
	for i := range h.Inventory.Pools {
		if h.Inventory.Pools[i].Path == pool {
			return true
		}
	}
	return false
}

// mergeSharedFiles replaces the file sizes of the shared pools that this observation listed.
func (p Partial) mergeSharedFiles(o *observed.Fleet) {
	listed := map[string]bool{}
	for _, dir := range p.Observed.Listed {
		listed[dir] = true
	}
	written := map[string]int64{}
	for file, size := range o.Written {
		if !listed[path.Dir(file)] {
			written[file] = size
		}
	}
	maps.Copy(written, p.Observed.Written)
	o.Written = written
	o.Altered = maps.Collect(maps.All(o.Altered))
	maps.DeleteFunc(o.Altered, func(dir string, _ observed.Alterations) bool { return listed[dir] })
	maps.Copy(o.Altered, p.Observed.Altered)
	o.Listed = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(o.Listed), p.Observed.Listed...))))
}
