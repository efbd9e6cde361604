package edits

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Pools reports each pool with disks in it whose shared attribute was edited. The disks are not copied; the new value
// simply applies to them. The edit is refused if the observations contradict it.
func Pools(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if given.Desired.Base == nil || given.Options.Destroy {
		return
	}
	for i := range given.Spec.Pools {
		p := &given.Spec.Pools[i]
		if !slices.ContainsFunc(given.Desired.Base.Spec.Pools, func(was spec.Pool) bool {
			return spec.CanonicalPath(was.Path) == spec.CanonicalPath(p.Path) && was.Shared != p.Shared
		}) {
			continue
		}
		of := poolUsers(given, p)
		if len(of) == 0 {
			continue
		}
		m := plan.Message{Code: plan.CodePoolShared, Address: p.Address, Source: p.Source,
			Summary: fmt.Sprintf("%s is marked as shared now: every host must see its disks: %s",
				p.Address, phrase.Addresses(of)),
			Detail: []string{
				"Their disks aren't copied. If these are on one host each, take the change back, " +
					"and add a pool block for the shared storage.",
			}}
		if !p.Shared {
			m.Summary = fmt.Sprintf("%s is no longer marked as shared: its disks count as local: %s",
				p.Address, phrase.Addresses(of))
			m.Detail = []string{
				"Their disks aren't copied. For the hosts' own disks, add a pool block with a path of its own.",
			}
			out.Warn(m)
			continue
		}
		if a, b := findCapacityMismatch(given, hosts, p); a != "" {
			m.Blocks, m.Summary = true, fmt.Sprintf("%s can't be shared: %s, and %s", p.Address, a, b)
			out.Fail(m)
			continue
		}
		out.Warn(m)
	}
}

// NewPools warns of each newly declared pool that takes in the devices of guests which are adopted already. Outside the
// pools, these were never deleted.
func NewPools(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil {
		return
	}
	for i := range given.Spec.Pools {
		p := &given.Spec.Pools[i]
		if p.Traits().Files || slices.ContainsFunc(given.Desired.Base.Spec.Pools, func(was spec.Pool) bool {
			// An image is in a pool only if they have a monitor in common.
			return was.Path == p.Path &&
				(was.Ceph == nil || p.Ceph == nil || slices.Equal(was.Ceph.Monitors, p.Ceph.Monitors))
		}) {
			continue
		}
		isNew := given.Desired.Base.Spec.CephOf(p.Path) == nil
		var of []spec.Address
		for _, in := range given.State.Instances.All() {
			if slices.ContainsFunc(in.Disks, func(d state.Disk) bool {
				return d.Found && (isNew || d.Borrowed) && !d.CDROM && path.Dir(d.Path) == p.Path
			}) {
				of = append(of, in.Address)
			}
		}
		if len(of) > 0 {
			out.Warn(plan.Message{Code: plan.CodeAdopted, Address: p.Address, Source: p.Source,
				Summary: fmt.Sprintf("with %s declared, terminating an adopted guest deletes its own disks in %s: %s",
					p.Address, p.Path, phrase.Addresses(of)),
				Detail: []string{
					"They go to the trash first. Read-only and shareable disks are never deleted.",
					"prevent_destroy protects a guest, and a removed block gives it back with its disks.",
				}})
		}
	}
}

// findCapacityMismatch describes two hosts that report different capacities for a pool, which proves that it is not
// shared. It returns "" if there are none. A share on ZFS changes its size a little from one look to the next.
func findCapacityMismatch(given *input.Given, hosts *fleet.Hosts, p *spec.Pool) (one, other string) {
	var first int64
	for _, h := range hosts.All {
		o := given.Observed.Hosts[h.Address()]
		if o == nil {
			continue
		}
		for _, have := range o.Inventory.Pools {
			if have.CapacityMiB == 0 || spec.CanonicalPath(have.Path) != spec.CanonicalPath(p.Path) {
				continue
			}
			clause := fmt.Sprintf("on %s it has %d MiB", h.Name(), have.CapacityMiB)
			if first == 0 {
				first, one = have.CapacityMiB, clause
			} else if max(have.CapacityMiB-first, first-have.CapacityMiB) > min(2048, first/32) {
				return one, clause
			}
		}
	}
	return "", ""
}

// poolUsers returns the instances and volumes that have disks in a pool.
func poolUsers(given *input.Given, p *spec.Pool) []spec.Address {
	in := func(have state.Pool) bool { return spec.CanonicalPath(have.Dir()) == spec.CanonicalPath(p.Path) }
	var of []spec.Address
	for _, inst := range given.State.Instances.All() {
		if in(inst.Pool) {
			of = append(of, inst.Address)
		}
	}
	for _, s := range given.State.Shelved.All() {
		if in(s.Pool) {
			of = append(of, s.Instance.Address)
		}
	}
	for _, v := range given.State.Volumes.All() {
		if in(v.Pool) {
			of = append(of, v.Address)
		}
	}
	return of
}
