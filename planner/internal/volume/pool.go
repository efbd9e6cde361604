package volume

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/spec"
)

func (l *Ledger) declaredPool(v *spec.Volume) state.Pool {
	return l.given.PoolOfVolume(v)
}

// wantedPool returns the pool that a volume of the spec belongs in.
func (l *Ledger) wantedPool(v *entry) state.Pool {
	pool := l.declaredPool(v.want)
	if v.have != nil && (pool.Path == "" || l.given.KeepsDefaultPool(v.want.Pool, v.have.Pool)) {
		return v.have.Pool
	}
	return pool
}

// AccessHost returns a reachable host through which the file of an unattached volume can be changed, or nil. A host
// that left the spec is the last resort.
func (l *Ledger) AccessHost(have *state.Volume) *fleet.Host {
	if !have.Pool.Shared {
		if h := l.hosts.Get(have.Host); h != nil && h.Reachable {
			return h
		}
		return nil // This is reported once for the host.
	}
	if l.accessHosts == nil {
		l.accessHosts = map[string]*fleet.Host{}
	}
	h, known := l.accessHosts[have.Pool.Dir()]
	if !known {
		h = l.firstHostWithPool(have.Pool)
		l.accessHosts[have.Pool.Dir()] = h
	}
	// No host reports the pool if its block was removed together with the volume's.
	if last := l.hosts.Get(have.Host); h == nil && last != nil && last.Reachable {
		return last
	}
	return h
}

// firstHostWithPool returns the first reachable host that has a shared pool, or nil.
func (l *Ledger) firstHostWithPool(pool state.Pool) *fleet.Host {
	var leaving *fleet.Host
	for _, h := range l.hosts.All {
		switch {
		case !h.Reachable || l.future.Hosts[h.Ordinal].Pool(pool).Room.SizeMiB == 0:
		case h.Spec != nil:
			return h
		case leaving == nil:
			leaving = h
		}
	}
	return leaving
}

// fileOrigin is where the file of a volume comes from.
type fileOrigin int

const (
	newFile   fileOrigin = iota
	fromTrash            // The file takes space in the pool already.
)

// firstHostWithRoom returns the first usable host on which a pool has room for a volume, or nil.
func (l *Ledger) firstHostWithRoom(pool state.Pool, mib int64, origin fileOrigin) *fleet.Host {
	for _, h := range l.hosts.All {
		if h.Spec != nil && h.Refusal == "" && l.hasRoom(h, pool, mib, origin) {
			return h
		}
	}
	return nil
}

// adviseRatio returns the state.Room.Advice of the first usable host that has any for a pool.
func (l *Ledger) adviseRatio(pool state.Pool) string {
	for _, h := range l.future.Hosts {
		if advice := h.Pool(pool).Room.Advice(); advice != "" && h.IsOpen() {
			return advice
		}
	}
	return ""
}

// barOf returns a clause that says why a pool of a host takes no disks, or "".
func (l *Ledger) barOf(h *fleet.Host, pool state.Pool) string {
	return l.future.Hosts[h.Ordinal].Barred[pool.Dir()]
}

func (l *Ledger) hasRoom(h *fleet.Host, pool state.Pool, mib int64, origin fileOrigin) bool {
	at := l.future.Hosts[h.Ordinal]
	p := at.Pool(pool)
	most := p.AllowedMiB
	if origin == fromTrash {
		most = p.Room.Returning().AllowedMiB(at.Limits.Ratios.Disk)
	}
	return p.Used()+mib <= most && l.barOf(h, pool) == ""
}

// hostForCopy returns the host on which to make a copy that no instance is to have, preferably that of its source. It
// doesn't wait for an instance as an empty volume does, because the source may change or go.
func (l *Ledger) hostForCopy(v *spec.Volume, pool state.Pool) *fleet.Host {
	if v.CopyOf() == "" && !v.HasFile() ||
		slices.ContainsFunc(l.given.Spec.Instances, func(in spec.Instance) bool { return in.Attaches(v.Address) }) {
		return nil
	}
	var h *fleet.Host
	if s, ok := l.given.State.Snapshots.Get(string(v.Snapshot)); ok {
		h = l.hosts.Get(s.Host)
	} else if source := l.entries[v.SourceVolume]; source != nil && source.have != nil {
		h = l.hosts.Get(source.have.Host)
	}
	if h != nil && h.Spec != nil && h.Refusal == "" && l.hasRoom(h, pool, int64(v.Size), newFile) {
		return h
	}
	return l.firstHostWithRoom(pool, int64(v.Size), newFile)
}
