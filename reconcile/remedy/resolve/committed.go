package resolve

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// addCommitted adds the copy that is left when somebody has committed and deleted the overlays that are recorded as an
// adopted guest's disks. The record usually follows the definition then, but not one that names a file in the trash.
func (s *survey) addCommitted(ctx context.Context) {
	d := s.domainOn(s.in.Host)
	isFormer := func(file string) bool { return s.st.FormerDisk(s.in, []state.Disk{{Path: file}}) != "" }
	if s.in.Found == nil || d == nil || !slices.ContainsFunc(d.nextDisks(), isFormer) {
		return
	}
	c := &guestCopy{in: new(*s.in), guessed: true,
		origin: "with the files below its missing overlays, going by their names alone"}
	c.in.Disks = slices.Clone(s.in.Disks)
	for i, own := range s.in.Disks {
		f := s.in.Hosted(own)
		if s.readFile(ctx, f); !holdsData(own) || !s.isLacking(f) {
			continue
		}
		base, ok := s.findBase(ctx, f)
		if !ok {
			return
		}
		c.in.Disks[i].Path, c.in.Disks[i].Format = base.Path, base.Format
	}
	s.add(c)
}

// findBase returns the only other file that has an overlay's name up to the extension, as libvirt names overlays.
func (s *survey) findBase(ctx context.Context, overlay state.HostedDisk) (hypervisor.Volume, bool) {
	h, err := s.repair.Open(ctx, overlay.Host)
	if err != nil || !overlay.Disk.Found || !overlay.Pool.Traits().Files {
		return hypervisor.Volume{}, false
	}
	stem := func(file string) string { return strings.TrimSuffix(path.Base(file), path.Ext(file)) }
	isAlike := func(name string) bool { return stem(name) == stem(overlay.Disk.Path) }
	all, err := h.SelectVolumes(ctx, disk.HostPool(overlay.Pool), isAlike)
	all = slices.DeleteFunc(all, func(v hypervisor.Volume) bool { return !isAlike(v.Name) })
	if err != nil || len(all) != 1 {
		return hypervisor.Volume{}, false
	}
	file := &state.Trash{Host: overlay.Host, Pool: overlay.Pool, Disks: []state.Disk{{Path: all[0].Path}}}
	return all[0], s.st.Holders()(file) == ""
}
