package imagecache

import (
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskSample selects the disks that are read to learn which cached images are in use. Of the root disks that were made
// from one image in one pool, it has one. It never decides a deletion: Evict reads all files.
type diskSample struct {
	names   map[string]bool
	sampled map[imageInPool]bool // the images of which it has left out a disk
}

type imageInPool struct{ pool, digest, tenant string }

func sampleDisks(st state.State) diskSample {
	s := diskSample{names: map[string]bool{}, sampled: map[imageInPool]bool{}}
	taken := map[imageInPool]bool{}
	add := func(pool string, in *state.Instance, disks []state.Disk) {
		for _, d := range disks {
			name := path.Base(d.Path)
			switch role := hypervisor.DiskRole(d.Role); {
			case d.Found, d.IsVolume(),
				role == hypervisor.DiskConfig, role == hypervisor.DiskSwap, role == hypervisor.DiskEphemeral:
			case role != hypervisor.DiskRoot || in == nil || in.ImageDigest == "":
				s.names[name] = true
			default:
				image := imageInPool{pool, disk.ShortKey(in.ImageDigest), disk.OwnerOf(in.Image)}
				s.sampled[image] = taken[image]
				s.names[name], taken[image] = s.names[name] || !taken[image], true
			}
		}
	}
	for _, in := range st.Instances.All() {
		add(state.PoolKey(in.Host, in.Pool), in, in.Disks)
	}
	for _, trash := range st.Trash.All() {
		add(state.PoolKey(trash.Host, trash.Pool), trash.Was, trash.Disks)
	}
	for _, r := range st.Replicas.All() {
		add("", nil, rootBases(r))
	}
	return s
}

// rootBases returns the bases of a replica that may stand on a cached image, because they were root disks once.
func rootBases(r *state.Replica) (all []state.Disk) {
	for _, f := range r.Copy.Files() {
		if disk.RoleOf(path.Base(f.Path)) == hypervisor.DiskRoot {
			all = append(all, state.Disk{Role: string(hypervisor.DiskRoot), Path: f.Path, Pool: f.Pool})
		}
	}
	return all
}

// withImages adds the recorded images themselves, for their sizes.
func (s diskSample) withImages(st state.State) diskSample {
	for _, image := range st.Images.All() {
		s.names[image.Volume] = true
	}
	return s
}

func (s diskSample) selects(name string) bool { return s.names[name] }

// missesImage reports whether the disks that were left out may use an image whose use is due to be recorded. That
// happens if a pool has two copies of an image, or the sampled disk was flattened.
func (s diskSample) missesImage(scan *imageScan) bool {
	return slices.ContainsFunc(scan.cached, func(image state.CachedImage) bool {
		digest, tenant := disk.KeyOf(image.Volume)
		known, recorded := scan.st.Images.Get(image.Key())
		return !scan.inUse(&image) && (!recorded || time.Since(known.UsedAt) >= imageUseResolution) &&
			s.sampled[imageInPool{state.PoolKey(image.Host, image.Pool), disk.ShortKey(digest), tenant}]
	})
}
