package imagecache

import (
	"cmp"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// recordedParents returns the images that disks which are no overlays were made from, because hosts don't show that.
// If it misses one, Ceph refuses the deletion, and the only loss is that the image is uploaded again.
func recordedParents(st state.State) map[imageInPool]bool {
	parents := map[imageInPool]bool{}
	note := func(host spec.Address, pool state.Pool, image spec.Address, digest string) {
		if image == "" || pool.Traits().Overlays {
			return
		}
		if wanted := st.WantedImage(image); digest == "" && wanted != nil {
			digest = wanted.Content()
		}
		parents[imageInPool{state.PoolKey(host, pool.ImagePool()), digest, disk.OwnerOf(image)}] = true
	}
	for _, in := range st.Instances.All() {
		note(in.Host, in.Pool, in.Image, in.ImageDigest)
		note(in.Host, in.Pool, in.Rescue, "")
	}
	for _, trash := range st.Trash.All() {
		in, _ := st.Instances.Get(string(trash.Instance))
		if s, ok := st.Shelved.Get(string(trash.Instance)); ok {
			in = &s.Instance
		}
		if in = cmp.Or(trash.Was, in); in != nil && trash.Pool.Traits().Clones {
			note(trash.Host, trash.Pool, in.Image, in.ImageDigest)
		}
	}
	for _, v := range st.Volumes.All() {
		if st.Desired != nil && st.Desired.Index.Volumes[v.Address] != nil && v.Pool.Traits().Clones {
			note(v.Host, v.Pool, st.Desired.Index.Volumes[v.Address].Image, "")
		}
	}
	return parents
}

func isCachedImage(name string) bool {
	digest, _ := disk.KeyOf(name)
	return digest != "" && path.Ext(name) != ".ok"
}

// isUsedByRecord reports whether a volume of the pool with a key is a recorded parent, or the medium in a drive.
func (s *imageScan) isUsedByRecord(key, name string) bool {
	digest, owner := disk.KeyOf(name)
	return s.parents[imageInPool{key, digest, owner}] && isCachedImage(name) ||
		slices.ContainsFunc(s.media[key], func(digest string) bool { return disk.IsCopyOf(name, digest) })
}
