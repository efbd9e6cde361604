package cloud

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

const (
	// attrLaunchImage is the id of the image that a server with a boot volume was launched from, if any.
	attrLaunchImage = "launch_image"
	// attrDeletePart, followed by the name of a volume in an image, is set if that is deleted with its server.
	attrDeletePart = "doomed:"
)

// BootVolume returns the address of the volume that the server boots from, or "".
func (s *Server) BootVolume() spec.Address {
	if s.Want != nil {
		return s.Want.BootVolume()
	}
	return s.Have.BootVolume()
}

// LaunchImageID returns the id of the image that a server's root disk or boot volume came from.
func (v *View) LaunchImageID(s *Server) string {
	image := s.Image()
	if from := v.State.VolumeImage(s.BootVolume()); from != nil {
		image = from.Address
	}
	return cmp.Or(s.Attribute(attrLaunchImage), v.IDOf(image))
}

// boot returns the attachment that the launch boots from, or nil.
func (l *Launch) boot() *Attachment {
	if at := slices.IndexFunc(l.Volumes, func(a Attachment) bool { return a.Boot }); at >= 0 {
		return &l.Volumes[at]
	}
	return nil
}

// withVolumesOfImage returns a launch with a new volume for each one that its image holds. A boot volume that the
// launch has already takes the place of the image's.
func (v *View) withVolumesOfImage(l Launch) Launch {
	image, err := v.Image(l.Image)
	if err != nil || !image.HasVolumes() {
		return l
	}
	var held []Attachment
	for _, p := range image.Snapshot.Parts {
		if p.Of.Volume != "" && (!p.Boot || l.boot() == nil) {
			held = append(held, Attachment{
				New: &NewVolume{Image: l.Image, part: p.Of.Name}, Boot: p.Boot,
				DeleteOnTermination: image.Attribute(attrDeletePart+p.Of.Name) != "",
			})
		}
	}
	l.Volumes = append(held, l.Volumes...)
	return l
}

// setSystem sets the image of a new server, or checks the volume that it is to boot from.
func (v *View) setSystem(l *Launch, in *spec.Instance) error {
	flavor, boot := v.State.Desired.Index.Flavors[in.Flavor], l.boot()
	if boot == nil {
		image, err := v.imageFor(l.Image, flavor)
		in.Image = image.Address
		return err
	}
	c, err := v.contentOfAttachment(boot)
	if err == nil && !c.isBootable() {
		err = Errorf(Invalid, "Block Device %s is not bootable.", cmp.Or(boot.Volume, "with boot_index 0"))
	}
	in.Properties = hardwareIn(c.ownMetadata())
	return cmp.Or(err, checkMemoryFor(c.image, flavor), checkBootSecurity(flavor, c.properties()))
}

func (v *View) contentOfAttachment(a *Attachment) (content, error) {
	if a.New != nil {
		return v.contentOf(*a.New)
	}
	vol, err := v.Volume(a.Volume)
	if err != nil {
		return content{}, err
	}
	return vol.content(), nil
}

// checkMemoryFor refuses a flavor that is too small for the image of a boot volume, which may be nil.
func checkMemoryFor(image *state.VolumeImage, flavor *spec.Flavor) error {
	if image != nil && flavor.RAM < image.MinRAM {
		return Errorf(Invalid, "Flavor's memory is too small for requested image: it needs %d MiB.", image.MinRAM)
	}
	if image != nil {
		return checkBootSecurity(flavor, image.Properties)
	}
	return nil
}
