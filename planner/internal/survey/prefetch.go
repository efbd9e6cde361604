package survey

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Comparing an unchanged instance is mostly waiting for memory: its blocks, its record and its domain lie all over the
// heap, and the checks come to them one after another. Short loops that only read them let the processor wait for many
// at once. Nothing in this file has an effect on the plan, so what it omits is only read later.

// PrefetchBatch is how many instances are read ahead at once. They fit into the processor's nearest caches.
const PrefetchBatch = 16

// prefetched receives what is read ahead, so that the compiler keeps the reads.
type prefetched struct {
	block    spec.Instance
	instance state.Instance
	domain   observed.Domain
	gaps     observed.Gaps
	sum      int
}

// Prefetch reads a batch of instances ahead. paired has them at the positions of their blocks, and nil for a block
// without one. Each loop follows the pointers that an earlier one has read.
func (l *Locator) Prefetch(paired []*fleet.Instance, from int) {
	p := &l.prefetched
	instances, domains := make([]*state.Instance, 0, PrefetchBatch), make([]*observed.Domain, 0, PrefetchBatch)
	hosts := make([]*fleet.Host, 0, PrefetchBatch)
	for _, inst := range batchOf(paired, from) {
		if inst == nil {
			continue
		}
		instances = append(instances, inst.Have)
		if found := l.domainsOf(inst.Have, inst.Row); len(found) > 0 {
			domains = append(domains, found[0].domain)
		}
		if inst.Host != nil {
			hosts = append(hosts, inst.Host)
		}
	}
	if len(instances) == 0 {
		return
	}
	for _, h := range hosts {
		p.readHost(h)
	}
	for _, d := range domains {
		p.domain = *d
	}
	for _, in := range instances {
		p.instance = *in
	}
	p.readBlocks(batchOf(l.given.Spec.Instances, from))
	p.readBlocks(batchOf(l.given.Base().Spec.Instances, from)) // After a small edit, these are about the same.
	for _, d := range domains {
		p.readTextsOfDomain(d)
	}
	for _, in := range instances {
		p.readTextsOfInstance(in)
	}
}

func batchOf[T any](all []T, from int) []T {
	return all[min(from, len(all)):min(from+PrefetchBatch, len(all))]
}

func (p *prefetched) readHost(h *fleet.Host) {
	if p.gaps = h.Gaps(); h.Spec != nil {
		p.sum += len(h.Spec.Mode) + len(h.Spec.BridgeMappings)
	}
}

func (p *prefetched) readBlocks(blocks []spec.Instance) {
	for i := range blocks {
		p.block = blocks[i]
		p.readText(string(blocks[i].Address))
	}
}

func (p *prefetched) readTextsOfDomain(d *observed.Domain) {
	p.readText(string(d.Address))
	p.readText(string(d.Power))
	for _, path := range d.Disks {
		p.readText(path)
	}
	for _, mac := range d.MACs {
		p.readText(mac)
	}
	for i := range d.Plugs {
		p.readText(d.Plugs[i].Source)
	}
}

func (p *prefetched) readTextsOfInstance(in *state.Instance) {
	p.readText(string(in.Address))
	for i := range in.Disks {
		p.readText(in.Disks[i].Path)
	}
	for i := range in.NICs {
		p.readText(in.NICs[i].MAC)
	}
}

// readText reads the first and the last byte, which is all of a short text's cache lines.
func (p *prefetched) readText(text string) {
	if text != "" {
		p.sum += int(text[0] + text[len(text)-1])
	}
}
