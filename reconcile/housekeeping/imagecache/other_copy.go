package imagecache

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// checkOtherCopy keeps the image of a block if the fleet goes on and can't be shown to have it in another file. Its
// source may be gone.
func (v *vacating) checkOtherCopy(ctx context.Context, st state.State, name string) (reason, error) {
	digest, owner := disk.KeyOf(name)
	i := slices.IndexFunc(st.Whole().Images, func(block spec.Image) bool {
		content := cmp.Or(block.Content(), st.FetchedFrom(block.Location, block.Address.Tenant()))
		return strings.HasPrefix(content, digest) && disk.OwnerOf(block.Address) == owner
	})
	if i < 0 || len(st.Whole().Hosts) == 0 {
		return none, nil
	}
	file := path.Join(v.pool.Dir(), name)
	own, err := v.host.StatFiles(ctx, []string{file})
	if _, exists := own[file]; err != nil || !exists {
		return none, err
	}
	seen := v.c.LastObservation()
	for _, address := range slices.Sorted(maps.Keys(seen.Hosts)) {
		for _, image := range seen.Hosts[address].Images {
			pool := state.Pool{Path: image.Pool}
			pool.Shared = reach.IsShared(st, pool)
			stays := st.HostMode(address) != "" || pool.Shared
			if !stays || !seen.Hosts[address].Reachable || "sha256:"+image.Digest != digest+owner {
				continue
			}
			switch copies, err := v.c.statCopies(ctx, address, pool, digest+owner); {
			case err != nil:
				v.c.Log.Info("a copy of an image can't be verified", "host", reach.HostName(st, address), "error", err)
			case isSameImage(own[file], copies[path.Join(pool.Dir(), name)]):
				return seenByFleet, nil
			case len(copies) > 0:
				return none, nil
			}
		}
	}
	return onlyCopyOf(st.Whole().Images[i].Address), nil
}

// isSameImage reports whether two cached images may be one file. Nothing writes to an image, but each start of a guest
// may change its owner, which a network file system shows late. So the time of the last write is enough.
func isSameImage(a, b hypervisor.FileInfo) bool {
	return a == b || a.Modified != 0 && a.Modified == b.Modified
}

// statCopies describes the complete images with a key in a pool of a host, by their paths.
func (c *Cache) statCopies(
	ctx context.Context, address spec.Address, pool state.Pool, key string,
) (map[string]hypervisor.FileInfo, error) {
	h, err := c.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	h = timed.Wrap(h, c.Limits)
	hasKey := func(name string) bool {
		digest, owner := disk.KeyOf(name)
		return digest+owner == key
	}
	volumes, err := h.SelectVolumes(ctx, disk.HostPool(pool), hasKey)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, image := range volumes {
		marksComplete := func(m hypervisor.Volume) bool {
			return m.Name == markerOf(image.Name) && !disk.IsRetiredMarker(m.Bytes) && !disk.IsRefillingMarker(m.Bytes)
		}
		if hasKey(image.Name) && isCachedImage(image.Name) && slices.ContainsFunc(volumes, marksComplete) {
			paths = append(paths, path.Join(pool.Dir(), image.Name))
		}
	}
	return h.StatFiles(ctx, paths)
}
