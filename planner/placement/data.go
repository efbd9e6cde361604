package placement

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// Data is what an instance's disks hold in local pools. The ratio can overcommit their virtual size, but a move needs
// free space for all of this. A nil *Data is empty.
type Data struct{ parts []poolData }

type poolData struct {
	pool state.Pool
	mib  int64
}

// Plus returns d with more MiB in a pool.
func (d *Data) Plus(pool state.Pool, mib int64) *Data {
	if mib <= 0 {
		return d
	}
	parts := slices.Clone(d.all())
	if at := slices.IndexFunc(parts, func(p poolData) bool { return p.pool.Dir() == pool.Dir() }); at >= 0 {
		parts[at].mib += mib
		return &Data{parts}
	}
	return &Data{append(parts, poolData{pool, mib})}
}

func (d *Data) all() []poolData {
	if d == nil {
		return nil
	}
	return d.parts
}

// Fits reports whether the pools of a host have free space for the data.
func (d *Data) Fits(h *Host) bool { return d.findExcess(h) == nil }

// findExcess returns the first part for which a host lacks the space, or nil.
func (d *Data) findExcess(h *Host) *poolData {
	for k, part := range d.all() {
		if part.mib > h.spaceForData(part.pool) {
			return &d.parts[k]
		}
	}
	return nil
}

// spaceForData returns the free MiB of a pool. An adopted guest may have further disks in folders of unknown size.
func (h *Host) spaceForData(pool state.Pool) int64 {
	if !h.hasPool(pool) {
		return unlimited
	}
	return h.Pool(pool).UnwrittenMiB()
}
