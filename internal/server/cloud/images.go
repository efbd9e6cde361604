package cloud

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ImageStatus is Glance's status of an image.
type ImageStatus string

// The statuses of images.
const (
	ImageQueued      ImageStatus = "queued" // it has no content yet
	ImageSaving      ImageStatus = "saving"
	ImageActive      ImageStatus = "active"
	ImageDeactivated ImageStatus = "deactivated" // it can be neither built from nor downloaded
	ImageKilled      ImageStatus = "killed"      // a snapshot or a volume that could not be copied
)

// Glance's visibilities. An image has no members here, so a "shared" one is as private as a "private" one.
const (
	VisibilityPublic  = "public"
	VisibilityPrivate = "private"
	VisibilityShared  = "shared"
)

// Image is an image or a snapshot as clients see it. Its Block is nil until it has content.
type Image struct {
	Item[spec.Image]
	ImageSettings
	Status   ImageStatus
	Fault    string              // why it is killed
	Snapshot *state.DiskSnapshot // nil unless it is a finished snapshot
	// Size is that of the file and VirtualSize that of the disk, in bytes. Both are 0 if they are unknown.
	Size, VirtualSize int64
	MD5, SHA512       string // in hex; only uploads have them
}

// ImageSettings holds the image attributes that clients may change, beside the name.
type ImageSettings struct {
	DiskFormat, ContainerFormat string
	Visibility                  string
	MinDisk, MinRAM             spec.MiB
	Protected                   bool // it can't be deleted
	Hidden                      bool // lists leave it out by default
	Tags                        []string
	Properties                  map[string]string
}

// The attributes of an image's object. The last two are prefixes.
const (
	attrDiskFormat      = "disk_format"
	attrContainerFormat = "container_format"
	attrVisibility      = "visibility"
	attrMinDisk         = "min_disk"
	attrMinRAM          = "min_ram"
	attrProtected       = state.AttrProtected
	attrHidden          = "hidden"
	attrDeactivated     = "deactivated"
	attrSize            = "size"
	attrVirtualSize     = "virtual_size"
	attrMD5             = "md5"
	attrSHA512          = "sha512"
	attrImageTag        = "image_tag:"
	attrProperty        = "property:"
)

// The properties that Nova gives a snapshot.
const (
	PropertyImageType = "image_type" // "snapshot" or "backup"
	PropertyInstance  = "instance_uuid"
)

// IsSnapshot reports whether the image is a copy of a server's disk, or is to become one.
func (i *Image) IsSnapshot() bool { return i.Address.Kind() == "snapshot" }

// HasVolumes reports whether the image holds the volumes of a server that boots from one. It has no file then.
func (i *Image) HasVolumes() bool { return i.Snapshot != nil && i.Snapshot.BootPart() != nil }

// Images returns the images of the project and those that other stacks share, the newest first.
func (v *View) Images() []*Image {
	return v.images(func(a spec.Address) bool { return a.Tenant() == v.Tenant })
}

// AllImages is like Images. For an admin it includes the images of all projects.
func (v *View) AllImages() []*Image { return v.images(v.Reaches) }

func (v *View) images(own func(spec.Address) bool) (all []*Image) {
	all = v.shelvedImages(own)
	for _, a := range v.imageAddresses(own) {
		if image := v.ImageAt(a); image != nil {
			all = append(all, image)
		}
	}
	slices.SortFunc(all, func(a, b *Image) int { return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.ID, a.ID)) })
	return all
}

// imageAddresses returns the addresses of all that may be an image and is shared or own.
func (v *View) imageAddresses(own func(spec.Address) bool) (all []spec.Address) {
	add := func(a spec.Address) {
		if own(a) {
			all = append(all, a)
		}
	}
	for a, block := range v.State.Desired.Index.Images {
		if own(a) || a.Kind() == "image" && block.Sharing.Shares(a) {
			all = append(all, a)
		}
	}
	for _, s := range v.State.Snapshots.All() {
		add(s.Address)
	}
	for a := range v.snapshotsInWork() {
		add(a)
	}
	for _, tenant := range v.Tenants() {
		for _, kind := range []string{"image", "snapshot"} {
			for o := range v.State.ObjectsOf(tenant, kind) {
				add(o.Address)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Image returns the image with an id, if it is shared or within the caller's reach.
func (v *View) Image(id string) (*Image, error) {
	for _, a := range v.imageAddresses(v.Reaches) {
		if v.IDOf(a) != id {
			continue
		}
		if image := v.ImageAt(a); image != nil {
			return image, nil
		}
	}
	for _, image := range v.shelvedImages(v.Reaches) {
		if image.ID == id {
			return image, nil
		}
	}
	return nil, Missing("Image", id)
}

// bootImage returns an image that the project's servers can be built from, with the minimums that clients have set.
func (v *View) bootImage(id string) (*Image, error) {
	image, err := v.Image(id)
	switch {
	case err != nil:
		return nil, err
	case !image.Shared && image.Address.Tenant() != v.Tenant:
		return nil, Errorf(Invalid, "Image %s is private to another project.", id)
	case image.isShelved():
		return nil, refuseShelved(image, Invalid)
	case image.Status != ImageActive:
		return nil, Errorf(Invalid, "Image %s is not active.", id).Because(WrongState)
	}
	block := *image.Block
	block.MinDisk, block.MinRAM, image.Block = image.MinDisk, image.MinRAM, &block
	return image, nil
}

// ImageAt returns the image at an address, whoever may see it. It returns nil if there is none or it is deleted.
func (v *View) ImageAt(a spec.Address) *Image {
	image := &Image{Item: Item[spec.Image]{ID: v.IDOf(a), Name: a.Short(), Address: a}, Status: ImageActive}
	image.Object, _ = v.State.Objects.Get(string(a))
	image.Snapshot, _ = v.State.Snapshots.Get(string(a))
	switch block, o := v.State.Desired.Index.Images[a], image.Object; {
	case o != nil && o.Deleted, image.IsSnapshot() && v.isNoImage(a):
		return nil
	case image.Snapshot != nil:
		v.setFromSnapshot(image, image.Snapshot)
	case image.IsSnapshot() && (block != nil || o != nil || v.snapshotsInWork()[a] != nil):
		v.setFromUnfinishedSnapshot(image, block != nil)
	case block != nil:
		image.Block, image.Name, image.Shared = block, block.Name, block.Sharing.Shares(a)
		image.Created = v.appliedAt(a.Tenant())
		if block.IsUpload() {
			image.Size = v.Uploads.Size(spec.UploadDigest(block.Location))
		}
	case o != nil && v.Uploads.IsReceiving(a), v.isUploading(o):
		image.Status = ImageSaving
	case image.Attribute(attrThrough) != "":
		image.Status, image.Fault = ImageKilled, cmp.Or(image.Attribute(attrFault), "Its snapshot was deleted.")
	case o != nil:
		image.Status = ImageQueued
	default:
		return nil
	}
	image.Updated, image.Visibility = image.Created, VisibilityPrivate
	if b := image.Block; b != nil {
		image.DiskFormat, image.ContainerFormat, image.MinDisk, image.MinRAM = b.Format, "bare", b.MinDisk, b.MinRAM
		if b.Format == "ova" {
			image.DiskFormat, image.ContainerFormat = "vmdk", "ova"
		}
	}
	image.Properties = v.fixedProperties(image)
	if image.Object != nil {
		image.setFromObject(image.Object)
	}
	if image.Shared {
		image.Name, image.Visibility = v.qualify(a, image.Name), VisibilityPublic
	}
	return image
}

func (v *View) setFromSnapshot(image *Image, s *state.DiskSnapshot) {
	image.Block, image.Created, image.Size, image.VirtualSize = s.Image(), s.At, s.FileBytes, s.Disk.Bytes
	// Such a digest is not that of the content, with which clients would compare it.
	if !s.Pool.Traits().Files || s.Checksum == state.PieceDigestPrefix+strings.TrimPrefix(s.Digest, "sha256:") {
		image.Block.Checksum = ""
	}
	if boot := s.BootPart(); boot != nil {
		b, from := image.Block, cmp.Or(boot.Image, &state.VolumeImage{})
		b.Checksum, b.MinDisk, b.MinRAM, b.Properties = "", spec.MiB(boot.Of.Bytes>>20), from.MinRAM, from.Properties
		image.Size, image.VirtualSize = 0, boot.Of.Bytes
	}
	if block := v.State.Desired.Index.Images[s.Address]; block != nil {
		image.Name = block.Name
	}
}

// setFromUnfinishedSnapshot sets the status of a snapshot that the record doesn't have.
func (v *View) setFromUnfinishedSnapshot(image *Image, declared bool) {
	o, op := image.Object, v.lastTryOf(image.Address)
	image.Status, image.Created = ImageQueued, v.appliedAt(image.Address.Tenant())
	image.DiskFormat, image.ContainerFormat = "qcow2", "bare"
	switch {
	case op != nil && !op.Phase.Final():
		image.Status, image.Created = ImageSaving, op.Approved
	case declared:
	case o.Fault != nil:
		image.Status, image.Fault = ImageKilled, Sentences(v.Redact(v.Caller, o.Fault.Message))
	case op != nil && op.Error != "":
		image.Status, image.Fault = ImageKilled, Sentences(v.Redact(v.Caller, op.Error))
	case time.Since(o.Created) > time.Minute: // In a folder's stack the command follows the object.
		image.Status, image.Fault = ImageKilled, "The disk was not copied. `novaplan history` says why."
	}
}

// fixedProperties returns a new map with the properties that an image has from its block or from the record.
func (v *View) fixedProperties(image *Image) map[string]string {
	all := map[string]string{}
	if image.Block != nil {
		maps.Copy(all, image.Block.Properties)
	}
	if s := image.Snapshot; s != nil {
		all[PropertyImageType] = "snapshot"
		if in, ok := v.State.Instances.Get(string(s.Instance)); s.ScheduledFor != "" {
			all[PropertyImageType], all[PropertyInstance] = "backup", s.ScheduledFor
		} else if ok && !in.CreatedAt.After(s.At) { // A later instance may have its address.
			all[PropertyInstance] = in.UUID
		}
	}
	return all
}

// setFromObject adds the attributes that a client has set, and those measured during the upload.
func (i *Image) setFromObject(o *state.Object) {
	number := func(key string) int64 {
		n, _ := strconv.ParseInt(o.Attributes[key], 10, 64) // 0 if it is absent
		return n
	}
	i.Name, i.Created, i.Updated = o.Name, o.Created, later(o.Updated, i.Updated)
	i.DiskFormat = cmp.Or(i.DiskFormat, o.Attributes[attrDiskFormat])
	i.ContainerFormat = cmp.Or(i.ContainerFormat, o.Attributes[attrContainerFormat])
	i.Visibility = cmp.Or(o.Attributes[attrVisibility], i.Visibility)
	i.MinDisk, i.MinRAM = max(i.MinDisk, spec.MiB(number(attrMinDisk))), max(i.MinRAM, spec.MiB(number(attrMinRAM)))
	i.Protected, i.Hidden = o.Attributes[attrProtected] != "", o.Attributes[attrHidden] != ""
	for key, value := range o.Attributes {
		if name, ok := strings.CutPrefix(key, attrProperty); ok {
			i.Properties[name] = value
		} else if tag, ok := strings.CutPrefix(key, attrImageTag); ok {
			i.Tags = append(i.Tags, tag)
		}
	}
	slices.Sort(i.Tags)
	if i.Block != nil && i.Block.IsUpload() && number(attrSize) > 0 {
		i.Size, i.VirtualSize = number(attrSize), number(attrVirtualSize)
		i.MD5, i.SHA512 = o.Attributes[attrMD5], o.Attributes[attrSHA512]
	}
	if i.Status == ImageActive && o.Attributes[attrDeactivated] != "" {
		i.Status = ImageDeactivated
	}
}

// isNoImage reports whether a snapshot is, or will be, of a volume, or of all disks of a guest with a root disk.
func (v *View) isNoImage(a spec.Address) bool {
	if s, ok := v.State.Snapshots.Get(string(a)); ok {
		return !s.IsImage() && s.BootPart() == nil
	}
	lacksBootVolume := func(instance spec.Address) bool {
		in, ok := v.State.Instances.Get(string(instance))
		return !ok || !in.IsVolumeBacked()
	}
	if o, ok := v.State.Objects.Get(string(a)); ok && o.Block.Snapshot != nil {
		return o.Block.Snapshot.Volume != ""
	}
	if op := v.snapshotsInWork()[a]; op != nil {
		return op.Snapshot.Volume != "" || op.Snapshot.AllDisks && lacksBootVolume(op.Instance)
	}
	return slices.ContainsFunc(v.Spec().Snapshots, func(b spec.Snapshot) bool {
		return b.Address == a && !b.IsImage() && lacksBootVolume(b.Instance)
	})
}

// snapshotsInWork returns the open operations that take snapshots, by the snapshot's address.
func (v *View) snapshotsInWork() map[spec.Address]*state.Operation {
	if v.State.OpenOperations() == 0 {
		return nil
	}
	all := map[spec.Address]*state.Operation{}
	for _, op := range v.State.Operations.All() {
		if op.IsSnapshot() && op.Snapshot != nil && !op.Phase.Final() {
			all[op.Snapshot.Address] = op
		}
	}
	return all
}

// lastTryOf returns the open or else the last operation that takes a snapshot, or nil.
func (v *View) lastTryOf(a spec.Address) (last *state.Operation) {
	for _, op := range v.State.Operations.All() {
		if op.Snapshot != nil && op.Snapshot.Address == a && precedes(op, last) {
			last = op
		}
	}
	return last
}

// MinDiskGiB returns the least size of a root disk in the unit that clients use, rounded up.
func (s *ImageSettings) MinDiskGiB() int64 { return (int64(s.MinDisk) + 1023) / 1024 }
