package cloud

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// ImageReader reads the images that are not uploads.
type ImageReader interface {
	// ReadSnapshot copies the file of a snapshot from its pool to w.
	ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) error
	// FetchImage returns the verified file of an image block.
	FetchImage(ctx context.Context, image spec.Image) (disk.File, error)
}

// UploadImage gives a queued image its content. size is the number of bytes that the client announces, or 0. When it
// returns nil the image is active, and a majority of the members have the file. Otherwise the image is still queued.
func (v *View) UploadImage(ctx context.Context, id string, content io.Reader, size int64) error {
	image, err := v.ownImage(id)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkQueued(image, ImageQueued), v.requireRoomForBlocks(image.Address.Tenant())); err != nil {
		return err
	}
	return v.receiveImage(ctx, image, content, size)
}

// receiveImage is UploadImage for an image that may take content.
func (v *View) receiveImage(ctx context.Context, image *Image, content io.Reader, size int64) error {
	upload, err := v.Uploads.Begin(image.Address, v.storedBytes(image.Address), size)
	if err != nil {
		return v.errorOfUpload(image, err)
	}
	defer upload.End()
	if err := upload.Receive(content, image.fileFormat()); err != nil {
		return v.errorOfUpload(image, err)
	}
	if size > 0 && size != upload.Size {
		return Errorf(Invalid, "The upload has %d bytes, and %d were announced.", upload.Size, size)
	}
	v.Refresh()
	if err = v.keepUpload(ctx, image, upload); err != nil {
		// If this fails too, the file stays until the next upload or the deletion of the image.
		_ = v.editImage(context.WithoutCancel(ctx), image.ID, func(now *Image, p *state.Put) error {
			setUpload(p, &uploads.Upload{})
			return checkQueued(now, ImageSaving)
		})
	}
	return v.errorOfUpload(image, err)
}

// keepUpload has the record refer to a received file, spreads the file, and then makes its image active.
func (v *View) keepUpload(ctx context.Context, image *Image, upload *uploads.Upload) error {
	err := v.editImage(ctx, image.ID, func(now *Image, p *state.Put) error {
		setUpload(p, upload)
		return checkQueued(now, ImageSaving)
	})
	if err != nil {
		return err
	}
	// Of two uploads that end together, at least the second sees the other here.
	if v.storedBytes(image.Address)+upload.Size > v.Uploads.Quota {
		return uploads.ErrQuota
	}
	if err := upload.Keep(ctx); errors.Is(err, uploads.ErrNoSpace) {
		return err
	} else if err != nil {
		v.Uploads.Log.Warn("an uploaded image can't be stored", "image", string(image.Address), "error", err)
		return Errorf(Unavailable, "The image could not be stored on a majority of the servers; the leader's log "+
			"says why. Upload it again later.")
	}
	return v.editImage(ctx, image.ID, func(now *Image, p *state.Put) error {
		if now.Attribute(uploads.Attribute) != upload.Digest || now.fileFormat() != image.fileFormat() {
			return Errorf(Conflict, "Image %s was changed during its upload.", image.ID).Because(WrongState)
		}
		SetAttribute(p, uploads.Attribute, "") // From now on the block refers to the file.
		return v.setSource(p, now, spec.UploadPrefix+upload.Digest)
	})
}

// setUpload stores an upload's checksums and sizes in the object of its image. The zero upload removes that.
func setUpload(p *state.Put, u *uploads.Upload) {
	for key, value := range map[string]string{
		uploads.Attribute: u.Digest, attrMD5: u.MD5, attrSHA512: u.SHA512, attrSize: numberText(u.Size),
		attrVirtualSize: numberText(u.VirtualSize),
	} {
		SetAttribute(p, key, value)
	}
}

// storedBytes returns the upload quota used by the other images of an image's stack.
func (v *View) storedBytes(image spec.Address) int64 {
	total := UploadedBytes(v.State, v.Uploads, image.Tenant(), image)
	if v.Downloads != nil {
		total += v.Downloads.Used(image.Tenant())
	}
	return total
}

// UploadedBytes returns the size of a stack's uploads, except for that of one image. A deleted image counts for as long
// as servers use it.
func UploadedBytes(st state.State, store *uploads.Store, tenant string, except spec.Address) (total int64) {
	sizes := map[string]int64{}
	note := func(a spec.Address, digest string) {
		if digest == "" || a == except || a.Tenant() != tenant {
			return
		}
		var recorded int64 // This member may have yet to fetch the file.
		if o, ok := st.Objects.Get(string(a)); ok {
			recorded, _ = strconv.ParseInt(o.Attributes[attrSize], 10, 64)
		}
		sizes[digest] = max(sizes[digest], recorded, store.Size(digest))
	}
	for o := range st.ObjectsOf(tenant, "image") {
		note(o.Address, o.Attributes[uploads.Attribute])
	}
	for _, block := range st.Whole().Images {
		note(block.Address, spec.UploadDigest(block.Location))
	}
	for _, size := range sizes {
		total += size
	}
	return total
}

// errorOfUpload words the refusals of the store. Like Glance it answers 413 both for a quota and for a full disk.
func (v *View) errorOfUpload(image *Image, err error) error {
	switch {
	case errors.Is(err, uploads.ErrQuota):
		return Errorf(TooLarge, "Quota exceeded: the images of a project may have %d MiB together "+
			"(upload_quota of the servers), and its others have %d MiB.",
			v.Uploads.Quota>>20, v.storedBytes(image.Address)>>20).Because(OverQuota)
	case errors.Is(err, uploads.ErrNoSpace):
		return Errorf(TooLarge, "The servers have no room for the image: %d MiB of their disks must stay free.",
			uploads.KeepFree>>20)
	case errors.Is(err, uploads.ErrBusy):
		return Errorf(Conflict, "Image %s is saving and takes no content.", image.ID).Because(WrongState)
	case errors.Is(err, disk.ErrFormat):
		return Errorf(Invalid, "The file can't be used as a %s image: %s.", image.fileFormat(),
			strings.TrimPrefix(err.Error(), disk.ErrFormat.Error()+": "))
	}
	return err
}

// CheckDownload refuses to show the content of an image that the caller can see. A disk may hold secrets, so a viewer
// gets none. Nor may a tenant download the content of its own URL: the servers reach networks that it doesn't.
func (v *View) CheckDownload(image *Image) error {
	if err := v.RequireOperator(); err != nil {
		return err
	}
	switch b := image.Block; {
	case v.IsAdmin() || b == nil:
	case image.Status == ImageDeactivated:
		return Errorf(Forbidden, "Image %s has been deactivated: it can't be downloaded.", image.ID)
	case spec.IsURL(b.Location) && image.Address.Tenant() != "":
		return Errorf(Forbidden, "Image %s is not stored here. Download it from its source.", image.ID)
	}
	return nil
}

// OpenImage returns the file of an image that has content and is no snapshot.
func (v *View) OpenImage(ctx context.Context, image *Image) (content io.ReadSeekCloser, err error) {
	if image.Block.IsUpload() {
		var path string
		if path, err = v.Uploads.Path(ctx, spec.UploadDigest(image.Block.Location)); err == nil {
			content, err = os.Open(path)
		}
		return content, v.errorOfRead(image, err)
	}
	file, err := v.ImageReader.FetchImage(ctx, *image.Block)
	if err == nil {
		content, err = file.Open(ctx)
	}
	return content, v.errorOfRead(image, err)
}

// ReadSnapshot copies the file of a finished snapshot to w.
func (v *View) ReadSnapshot(ctx context.Context, image *Image, w io.Writer) error {
	if image.HasVolumes() { // As in Nova, it is empty.
		return nil
	}
	return v.errorOfRead(image, v.ImageReader.ReadSnapshot(ctx, image.Snapshot, w))
}

// errorOfRead tells only admins the cause, which names hosts and paths.
func (v *View) errorOfRead(image *Image, err error) error {
	switch {
	case err == nil:
		return nil
	case v.IsAdmin():
		return Errorf(Unavailable, "Image %s can't be read now: %s", image.ID, Sentences(err.Error()))
	}
	return Errorf(Unavailable, "Image %s can't be read now. An admin who tries is told why.", image.ID)
}
