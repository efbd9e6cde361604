package wire

import "slices"

// DistinctPools returns the host's pools for adding up. A folder without a pool block, such as each of Nova's guests
// has, is merged into a pool on the same file system. Hosts don't name their file systems, so this goes by equal size
// and nearly equal free space, and is only for display.
func (h *Host) DistinctPools() []Pool {
	var distinct, folders []Pool
	for _, p := range h.Pools {
		if p.Name == "" && !p.Shared {
			folders = append(folders, p)
		} else {
			distinct = append(distinct, p)
		}
	}
	for _, f := range folders {
		at := slices.IndexFunc(distinct, func(p Pool) bool {
			return !p.Shared && p.Size == f.Size && max(p.Free-f.Free, f.Free-p.Free) <= p.Size/32
		})
		if at < 0 {
			distinct = append(distinct, f)
			continue
		}
		p := &distinct[at]
		counted := min(f.Written, p.Other) // The pool took the folder's disks for other files.
		p.Promised, p.Written = p.Promised+f.Promised, p.Written+f.Written
		p.Other, p.Limit = p.Other-counted, p.Limit+counted
	}
	return distinct
}
