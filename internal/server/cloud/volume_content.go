package cloud

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The attributes of a volume's object that describe its content.
const (
	AttrSnapshot     = "snapshot"      // the id of the snapshot that it was made from
	AttrSourceVolume = "source_volume" // the id of the volume that it, or a snapshot, was made from
	// AttrBootable is "true" or "false" if a client has said so. Snapshots and copies inherit it.
	AttrBootable = "bootable"
)

// content is what a volume holds, or is filled with.
type content struct {
	block    spec.Volume // only the fields that name a source
	gib      int64       // the least size, if it is known
	pool     *spec.Pool  // of a source that is copied
	image    *state.VolumeImage
	marked   string // see AttrBootable
	metadata string // see AttrImageMetadata
}

func (c content) isBootable() bool { return c.marked == "true" || c.marked == "" && c.image != nil }

func (c content) checkFits(gib int64) error {
	if gib < c.gib {
		return Errorf(Invalid, "Invalid input received: Volume size %dGB cannot be smaller than its source, %dGB.",
			gib, c.gib)
	}
	return nil
}

func (vol *Volume) content() content {
	return content{
		gib: vol.GiB, pool: vol.Pool, image: vol.Image, marked: vol.Attribute(AttrBootable),
		metadata: vol.Attribute(AttrImageMetadata),
	}
}

// IsBootable reports whether a server may boot from the volume, or does.
func (vol *Volume) IsBootable() bool {
	return vol.content().isBootable() || vol.Server != nil && vol.Server.BootVolume() == vol.Address
}

func gibOf(bytes int64) int64 { return (bytes + 1<<30 - 1) >> 30 }

// contentOf resolves the source of a new volume. Even an admin copies only within the project.
func (v *View) contentOf(n NewVolume) (c content, err error) {
	switch all := n.Image + n.Snapshot + n.Source; all {
	case "":
		return c, nil
	case n.Image:
		c, err = v.contentOfImage(n.Image, n.part)
	case n.Snapshot:
		c, err = v.contentOfSnapshot(n.Snapshot)
	case n.Source:
		c, err = v.contentOfVolume(n.Source)
	default:
		err = Errorf(Invalid, "Invalid input received: May specify only one of snapshot, imageRef or source volume.")
	}
	return c, err
}

func (v *View) contentOfImage(id, part string) (content, error) {
	image, err := v.bootImage(id)
	if err != nil {
		return content{}, AsInvalid(err)
	}
	c := content{
		gib:   max(image.MinDiskGiB(), gibOf(image.VirtualSize)),
		image: &state.VolumeImage{MinRAM: image.MinRAM, Properties: image.Block.Properties},
	}
	switch {
	case image.HasVolumes():
		p, err := image.Snapshot.Part(cmp.Or(part, image.Snapshot.BootPart().Of.Name))
		c.pool, c.block = v.State.PoolBlock(p.Pool), spec.Volume{Snapshot: image.Address, Disk: p.Of.Name}
		if p.Boot {
			c.marked = "true"
		} else {
			c.gib = gibOf(p.Of.Bytes)
		}
		return c, err
	case image.IsSnapshot():
		c.block.Snapshot = image.Address
	case image.Block.Format == spec.FormatISO:
		return c, Errorf(Invalid, "Image %s is an ISO, and a volume is filled from a disk.", id)
	default:
		c.block.Image = image.Address
	}
	return c, nil
}

func (v *View) contentOfSnapshot(id string) (content, error) {
	s, err := v.VolumeSnapshot(id)
	switch {
	case err != nil:
		return content{}, err
	case s.Address.Tenant() != v.Tenant:
		return content{}, Errorf(Invalid, "Invalid snapshot: snapshot %s is of another project.", id)
	case s.Status != VolumeAvailable:
		return content{}, Errorf(Invalid, "Invalid snapshot: snapshot %s must be available, but it is %s.",
			id, s.Status).Because(WrongState)
	}
	part, err := s.Have.Part("")
	return content{
		block: spec.Volume{Snapshot: s.Address}, gib: s.GiB, pool: v.State.PoolBlock(part.Pool), image: part.Image,
		marked: s.Attribute(AttrBootable), metadata: s.Attribute(AttrImageMetadata),
	}, err
}

func (v *View) contentOfVolume(id string) (content, error) {
	vol, err := v.Volume(id)
	if err != nil {
		return content{}, err
	}
	c := vol.content()
	switch {
	case vol.Address.Tenant() != v.Tenant:
		return c, Errorf(Invalid, "Invalid volume: volume %s is of another project.", id)
	case vol.Have == nil: // No server has had it, so the copy is made like it.
		c.block.Image = vol.Block.Image
	default:
		c.block.SourceVolume = vol.Address
	}
	return c, vol.checkStatus("clone", VolumeAvailable, VolumeInUse)
}

// checkNotBeingCopied refuses to delete a volume that an unfinished snapshot or clone needs.
func (v *View) checkNotBeingCopied(vol *Volume) error {
	if slices.ContainsFunc(v.Spec().Volumes, func(b spec.Volume) bool { return b.SourceVolume == vol.Address }) ||
		slices.ContainsFunc(v.Spec().Snapshots, func(b spec.Snapshot) bool {
			return b.Volume == vol.Address && !v.State.Exists(b.Address)
		}) {
		return Errorf(Invalid, "Invalid volume: volume %s is being copied.", vol.ID).Because(WrongState)
	}
	return nil
}
