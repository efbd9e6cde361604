package cloud

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/spec"
)

// A volume becomes an image through a snapshot. The record has all three from the request on, so any leader can finish.
const (
	attrThrough  = "upload_through" // of the volume and the image: the snapshot's address
	attrForImage = "for_image"      // of the snapshot: the image's id
	attrFault    = "fault"          // of the image: why it got no content
)

// VolumeUpload is a request for an image with the content of a volume.
type VolumeUpload struct {
	Volume string // an id
	Name   string
	Force  bool // the volume may be in use
	ImageSettings
}

// isUploading reports whether the object of a volume or an image, which may be nil, waits for RunVolumeUploads.
func (v *View) isUploading(o *state.Object) bool {
	if o == nil || o.Attributes[attrThrough] == "" {
		return false
	}
	through, ok := v.State.Objects.Get(o.Attributes[attrThrough])
	return ok && !through.Deleted && v.State.OwnedByAPI(o.Address.Tenant())
}

// UploadVolume commits a new image in the volume's project, and returns it. RunVolumeUploads fills it afterwards.
func (v *View) UploadVolume(ctx context.Context, n VolumeUpload) (*Image, error) {
	var image state.Put
	if err := v.Edit(ctx, func() ([]state.Put, error) {
		vol, err := v.Volume(n.Volume)
		if err != nil {
			return nil, err
		}
		image = v.NewObjectIn(vol.Address.Tenant(), "image", n.Name)
		through, source, err := v.putsOfVolumeSnapshot(vol, NewVolumeSnapshot{
			Name: "upload to image " + image.ID, Force: n.Force || vol.IsReleased(),
			Attributes: map[string]string{attrForImage: image.ID},
		})
		if err != nil {
			return nil, err
		}
		settings, err := n.settingsFor(vol)
		empty := &Image{Item: Item[spec.Image]{Address: image.Address}, Status: ImageQueued}
		err = cmp.Or(err, v.setImage(&image, empty, settings))
		SetAttribute(&image, attrThrough, string(through.Address))
		SetAttribute(&source, attrThrough, string(through.Address))
		return []state.Put{image, through, source}, err
	}); err != nil {
		return nil, err
	}
	return v.Image(image.ID)
}

// settingsFor completes the settings of the image from a volume that has a file.
func (n VolumeUpload) settingsFor(vol *Volume) (ImageSettings, error) {
	s, pool := n.ImageSettings, vol.Have.Pool.Traits()
	s.DiskFormat, s.ContainerFormat = cmp.Or(s.DiskFormat, pool.Format), cmp.Or(s.ContainerFormat, "bare")
	s.Visibility = cmp.Or(s.Visibility, VisibilityPrivate)
	if vol.Image != nil {
		s.MinRAM = vol.Image.MinRAM
	}
	s.Properties = vol.ImageProperties()
	switch {
	case pool.InstantSnapshots:
		return s, Errorf(NotImplemented, "A volume in Ceph can't be uploaded. Upload a copy that has another type.")
	case s.DiskFormat != pool.Format || s.ContainerFormat != "bare":
		return s, Errorf(Invalid, "A volume is uploaded as it is stored: ask for the disk format %s, and the container "+
			"format bare.", pool.Format)
	}
	return s, nil
}

// RunVolumeUploads fills the images of UploadVolume until ctx ends, one of each project at a time. The leader runs it.
func (c *Cloud) RunVolumeUploads(ctx context.Context) {
	var running sync.WaitGroup
	var busy loop.Locks[string] // by tenant
	defer running.Wait()
	for {
		if loop.Sleep(ctx, time.Second) != nil {
			return
		}
		for _, tenant := range c.Record.State().Tenants() {
			if unlock := busy.TryLock(tenant); unlock != nil {
				running.Go(func() { c.advanceUploads(ctx, tenant); unlock() })
			}
		}
	}
}

// advanceUploads acts as an operator of the project, so faults say no more than that may know.
func (c *Cloud) advanceUploads(ctx context.Context, tenant string) {
	st := c.Record.State()
	for o := range st.ObjectsOf(tenant, "snapshot") {
		if o.Attributes[attrForImage] == "" || o.Deleted || !st.OwnedByAPI(tenant) {
			continue
		}
		v, err := c.View(auth.Caller{Kind: "controller", Role: state.Operator, Tenant: tenant}, tenant, "")
		if err == nil {
			err = v.advanceUpload(ctx, o.ID)
		}
		task.Report(ctx, err)
		if err != nil && ctx.Err() == nil {
			c.Uploads.Log.Warn("the upload of a volume is tried again", "snapshot", string(o.Address), "error", err)
		}
	}
}

// advanceUpload copies a snapshot to its image once it is taken, and deletes it when the image needs it no more.
func (v *View) advanceUpload(ctx context.Context, snapshot string) error {
	s, err := v.VolumeSnapshot(snapshot)
	if err != nil {
		return err
	}
	var fault string
	image, deleted := v.Image(s.Attribute(attrForImage))
	switch {
	case deleted != nil, image.Block != nil, image.Attribute(attrFault) != "":
	case s.Fault != nil:
		fault = Sentences(s.Fault.Message)
	case s.Have == nil:
		return nil
	default:
		if err := v.copyToImage(ctx, s.Have, image); err != nil {
			fault = v.Redact(v.Caller, AsError(err).Message)
		}
	}
	if v.Refresh(); ctx.Err() != nil { // The next leader begins again.
		return ctx.Err()
	}
	if fault != "" {
		if err := v.editImage(ctx, image.ID, func(_ *Image, p *state.Put) error {
			SetAttribute(p, attrFault, fault)
			return nil
		}); err != nil && AsError(err).Kind == Unavailable {
			return err
		}
	}
	return v.DeleteVolumeSnapshot(ctx, snapshot)
}

func (v *View) copyToImage(ctx context.Context, s *state.DiskSnapshot, image *Image) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	r, w := io.Pipe()
	defer r.Close()
	reading.Go(func() {
		err := v.ImageReader.ReadSnapshot(ctx, s, w)
		if err != nil {
			v.Uploads.Log.Warn("a snapshot was not read to its end", "snapshot", string(s.Address), "error", err)
			err = Errorf(Unavailable, "The volume's snapshot could not be read; the leader's log says why.")
		}
		w.CloseWithError(err)
	})
	var size int64
	if s.Pool.Traits().Files {
		size = s.FileBytes
	}
	return v.receiveImage(ctx, image, r, size)
}
