package cloud

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// shelvedImages returns the root disks of shelved servers as the images NAME-shelved that Nova makes. Each has the
// address of its server, and a new id whenever that is shelved.
func (v *View) shelvedImages(own func(spec.Address) bool) (all []*Image) {
	for _, s := range v.State.Shelved.All() {
		a := s.Instance.Address
		root := slices.IndexFunc(s.Images, func(i state.DiskImage) bool { return i.Disk.Role == "root" })
		if root < 0 || !own(a) {
			continue
		}
		server := v.ServerAt(a)
		if server == nil {
			continue
		}
		if h := v.Observed.Hosts[s.Host]; s.Replica != nil && (h == nil || !h.Reachable) {
			s = s.Promoted()
		}
		file := s.Images[root]
		image := &Image{Status: ImageActive, Snapshot: &state.DiskSnapshot{
			Address: a, Instance: a, Host: s.Host, Pool: s.Pool, Disk: file.Disk, Digest: file.Digest,
			FileBytes: file.FileBytes, At: s.At,
			Properties: s.Instance.PropertiesWith(v.State.WantedImage(s.Instance.Image)),
		}}
		v.setFromSnapshot(image, image.Snapshot)
		image.ID = v.DeriveID(fmt.Sprint("shelved ", s.Instance.UUID, " ", s.At.UnixNano()))
		image.Address, image.Name, image.Updated, image.Visibility = a, server.Name+"-shelved", s.At, VisibilityPrivate
		image.DiskFormat, image.ContainerFormat, image.MinDisk = file.Disk.Format, "bare", image.Block.MinDisk
		image.Properties = v.fixedProperties(image)
		image.Properties[PropertyInstance] = server.ID
		if file.FileBytes == 0 { // An unshelve may be writing to it.
			image.Block = nil
		}
		all = append(all, image)
	}
	return all
}

// refuseShelved refuses anything but to show and download the image of a shelved server.
func refuseShelved(image *Image, kind Kind) error {
	return Errorf(kind, "Image %s is the disk of the shelved server %s, and can only be downloaded. It goes when "+
		"that is unshelved or deleted.", image.ID, image.Properties[PropertyInstance]).Because(InUse)
}

func (i *Image) isShelved() bool { return i.Address.Kind() == "instance" }
