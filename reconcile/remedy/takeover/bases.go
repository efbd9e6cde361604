package takeover

import (
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// findUnsealed returns the name of a base of a snapshot that is there without its seal, or "". If the file is
// missing too, its pool may only be unmounted.
func (t *takeover) findUnsealed(s *state.DiskSnapshot) string {
	for _, p := range s.Parts {
		base, pool := disk.At(s.Host, p.Pool, p.Disk.Path), t.pools[state.PoolKey(s.Host, p.Pool)]
		if p.IsBase() && pool != nil && pool.files[base.Name].Name != "" && pool.files[base.Seal(p.Seal).Name].Name == "" {
			return base.Name
		}
	}
	return ""
}

// isWhole reports whether none of the files and seals of a snapshot is known to be missing.
func (t *takeover) isWhole(s *state.DiskSnapshot) bool {
	return t.findUnsealed(s) == "" && !slices.ContainsFunc(s.AllParts(), func(p state.SnapshotPart) bool {
		pool := t.pools[state.PoolKey(s.Host, p.Pool)]
		return pool != nil && pool.files[disk.HolderOf(path.Base(p.Disk.Path))].Name == ""
	})
}

// collectBases adds what the record has missed of the deletion of snapshots: those that it still has, and the bases
// that it doesn't know. A base with a seal may hold a snapshot whose label is missing, so it is left alone.
func (t *takeover) collectBases(found *state.RecordFound) {
	for _, s := range t.st.Snapshots.All() {
		isFound := slices.ContainsFunc(found.Snapshots, func(now state.DiskSnapshot) bool { return now.Address == s.Address })
		if !isFound && t.findUnsealed(s) != "" {
			found.Unsealed = append(found.Unsealed, s.Address)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t.pools)) {
		p := t.pools[key]
		files, used := slices.Collect(maps.Values(p.files)), t.usedFiles(key, *found)
		for _, name := range slices.Sorted(maps.Keys(used)) {
			for v := p.files[name]; disk.StandsOnBase(v) && !used[path.Base(v.BackingPath)]; {
				if v = p.files[path.Base(v.BackingPath)]; v.Name == "" {
					break
				}
				used[v.Name] = true
				if len(disk.SealsOf(disk.At(p.host, p.pool, v.Path), files)) == 0 {
					p.explained[v.Name] = true
					found.Bases = append(found.Bases, state.HostedDisk{Host: p.host, Pool: p.pool,
						Disk: state.Disk{Role: "snapshot", Path: v.Path, Format: v.Format, Bytes: v.Bytes}})
				}
			}
		}
	}
}
