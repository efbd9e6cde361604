package cloud

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// maxPropertyValue is the most bytes of an image property's value, and of an image's URL.
const maxPropertyValue = 4 << 10

// CreateImage makes an image without content in the project. UploadImage or ImportImage gives it that.
func (v *View) CreateImage(ctx context.Context, name string, s ImageSettings) (*Image, error) {
	p := v.NewObject("image", name)
	err := v.Edit(ctx, func() ([]state.Put, error) {
		if err := v.requireRoomForBlocks(v.Tenant); err != nil {
			return nil, err
		}
		empty := &Image{Item: Item[spec.Image]{Address: p.Address}, Status: ImageQueued}
		err := v.setImage(&p, empty, s)
		return []state.Put{p}, err
	})
	if err != nil {
		return nil, err
	}
	return v.Image(p.ID)
}

// requireRoomForBlocks refuses a stack that is a folder's. It is for an object that gets its block only later.
func (v *View) requireRoomForBlocks(tenant string) error {
	if v.State.OwnedByAPI(tenant) || tenant != "" && v.State.IsVacant(tenant) {
		return nil
	}
	return v.ownedByFolder(spec.NewAddress("image", "new").In(tenant), spec.Source{})
}

// ownImage returns an image that the caller may change or delete, as far as its role and project go.
func (v *View) ownImage(id string) (*Image, error) {
	image, err := v.Image(id)
	switch err = cmp.Or(err, v.RequireOperator()); {
	case err != nil:
		return nil, err
	case image.isShelved():
		return nil, refuseShelved(image, Conflict)
	case !v.Reaches(image.Address):
		return nil, Errorf(Forbidden, "Image %s belongs to project %s, which only shares it.", id,
			v.ProjectOf(image.Address.Tenant()))
	}
	if block := v.State.Desired.Index.Images[image.Address]; block != nil {
		return image, v.RequireAPIOwner(image.Address, block.Source)
	}
	return image, nil
}

// editImage commits an edit of the object of an image. A snapshot that was made by other means gets an object then.
func (v *View) editImage(ctx context.Context, id string, edit func(*Image, *state.Put) error) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		image, err := v.ownImage(id)
		if err != nil {
			return nil, err
		}
		p := state.Put{Address: image.Address, ID: image.ID, Name: image.Name, User: v.Caller.ID}
		if image.Object != nil {
			p = image.Object.Edit()
		}
		err = edit(image, &p)
		return []state.Put{p}, err
	})
}

// UpdateImage changes the name and the settings of an image. edit gets a copy to change.
func (v *View) UpdateImage(ctx context.Context, id string, edit func(name *string, s *ImageSettings) error) error {
	return v.editImage(ctx, id, func(image *Image, p *state.Put) error {
		s := image.ImageSettings
		s.Tags, s.Properties = slices.Clone(s.Tags), maps.Clone(s.Properties)
		if err := edit(&p.Name, &s); err != nil {
			return err
		}
		return v.setImage(p, image, s)
	})
}

// setImage checks new settings of an image and writes them to its Put. Settings that a block can hold are stored only
// there.
func (v *View) setImage(p *state.Put, was *Image, s ImageSettings) error {
	err := cmp.Or(checkImageText(p.Name, s.Tags, s.Properties), checkProperties(s.Properties), v.checkEdit(was, s))
	if err != nil {
		return err
	}
	attributes := map[string]string{}
	maps.Copy(attributes, p.Attributes)
	maps.DeleteFunc(attributes, func(key, _ string) bool {
		return strings.HasPrefix(key, attrProperty) || strings.HasPrefix(key, attrImageTag)
	})
	for _, tag := range s.Tags {
		attributes[attrImageTag+tag] = ""
	}
	if old := p.Block.Image; old != nil {
		block := *old
		block.MinDisk, block.MinRAM, block.Properties, block.Sharing = s.MinDisk, s.MinRAM, s.Properties, ""
		if s.Visibility == VisibilityPublic {
			block.Sharing = spec.Shared
		}
		p.Block.Image, s.MinDisk, s.MinRAM, s.Properties = &block, 0, 0, nil
	}
	for name, value := range s.Properties {
		attributes[attrProperty+name] = value
	}
	for key, value := range map[string]string{
		attrDiskFormat: s.DiskFormat, attrContainerFormat: s.ContainerFormat, attrVisibility: s.Visibility,
		attrMinDisk: numberText(int64(s.MinDisk)), attrMinRAM: numberText(int64(s.MinRAM)),
		attrProtected: flagText(s.Protected), attrHidden: flagText(s.Hidden),
	} {
		attributes[key] = value
		if value == "" {
			delete(attributes, key)
		}
	}
	p.Attributes = attributes
	return nil
}

// numberText and flagText return the value of an attribute, which is absent for zero and false.
func numberText(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

func flagText(set bool) string {
	if set {
		return "true"
	}
	return ""
}

// fileFormat returns the format of the image's block. An OVA declares the format of its disk itself.
func (s ImageSettings) fileFormat() string {
	if s.ContainerFormat == "ova" {
		return "ova"
	}
	return s.DiskFormat
}

// checkEdit refuses settings that an image can't have, or can't get any more.
func (v *View) checkEdit(was *Image, s ImageSettings) error {
	hardware := changedHardware(was.Properties, s.Properties)
	switch {
	case s.DiskFormat != "" && !slices.Contains(DiskFormats(), s.DiskFormat):
		return Errorf(Invalid, "The disk format %.40q is not supported: convert it to qcow2 or raw.", s.DiskFormat)
	case !slices.Contains([]string{"", "bare", "ova"}, s.ContainerFormat):
		return Errorf(Invalid, "The container format %.40q is not supported, only bare and ova.", s.ContainerFormat)
	case (was.Status != ImageQueued || was.IsSnapshot()) &&
		(s.DiskFormat != was.DiskFormat || s.ContainerFormat != was.ContainerFormat):
		return Errorf(Forbidden, "The formats can only be changed while an image is queued for an upload.")
	case !slices.Contains([]string{VisibilityPublic, VisibilityPrivate, VisibilityShared}, s.Visibility):
		return Errorf(Invalid, "The visibility %.40q is not supported, only public, private and shared.", s.Visibility)
	case s.MinDisk < 0 || s.MinRAM < 0:
		return Errorf(Invalid, "min_disk and min_ram can't be negative.")
	case was.IsSnapshot():
		return v.checkEditOfSnapshot(was, s)
	case hardware != "" && v.isBuiltFrom(was.Address):
		return Errorf(Conflict, "The property %s can't be changed while servers use the image: their virtual "+
			"hardware would change with it.", hardware).Because(InUse)
	case s.Visibility == VisibilityPublic && was.Visibility != VisibilityPublic:
		return v.RequireAdmin("make an image public")
	}
	return nil
}

// checkEditOfSnapshot refuses changes to the settings that a snapshot inherits from its server.
func (v *View) checkEditOfSnapshot(was *Image, s ImageSettings) error {
	if name := changedHardware(was.Properties, s.Properties); name != "" {
		return inheritedError(name)
	}
	for _, name := range slices.Sorted(maps.Keys(v.fixedProperties(was))) {
		if _, kept := s.Properties[name]; !kept {
			return inheritedError(name)
		}
	}
	switch b := was.Block; {
	case s.Visibility == VisibilityPublic:
		return Errorf(Invalid, "A snapshot can't be public. Download it, and upload it as an image.")
	case b != nil && (s.MinDisk < b.MinDisk || s.MinRAM < b.MinRAM):
		return Errorf(Invalid, "The snapshot needs %d MiB of disk and %d MiB of memory.", b.MinDisk, b.MinRAM)
	}
	return nil
}

// isBuiltFrom reports whether any server of the fleet has or wants an image.
func (v *View) isBuiltFrom(a spec.Address) bool {
	for _, in := range v.State.Instances.All() {
		if in.Image == a {
			return true
		}
	}
	for i := range v.Spec().Instances {
		if in := &v.Spec().Instances[i]; in.Image == a || in.RescueImage == a {
			return true
		}
	}
	return false
}

// checkImageText refuses a name, tags and properties beyond Glance's limits.
func checkImageText(name string, tags []string, properties map[string]string) error {
	if len(tags) > MaxMetadataItems || len(properties) > MaxMetadataItems {
		return Errorf(TooLarge, "An image has %d tags and as many properties at most.", MaxMetadataItems)
	}
	keys := slices.Sorted(maps.Keys(properties))
	for i, text := range slices.Concat([]string{name}, tags, keys) {
		if text == "" && i > 0 || len(text) > MaxText || strings.ContainsFunc(text, unicode.IsControl) {
			return Errorf(Invalid, "%.40q: the name of an image or of a property, and a tag, have 1 to %d bytes "+
				"and no control characters.", text, MaxText)
		}
	}
	for _, key := range keys {
		if len(properties[key]) > maxPropertyValue {
			return Errorf(Invalid, "The value of the property %s has more than %d bytes.", key, maxPropertyValue)
		}
	}
	return nil
}

// checkProperties applies the rules of the language, so that an exported image is valid.
func checkProperties(properties map[string]string) error {
	if problems := lang.ImagePropertyProblems(properties); len(problems) > 0 {
		return Errorf(Invalid, "Invalid image property: %s", strings.Join(problems, " "))
	}
	return nil
}

// SetImageActive deactivates an image, or activates it again. As in Glance, that is for admins.
func (v *View) SetImageActive(ctx context.Context, id string, active bool) error {
	return v.editImage(ctx, id, func(image *Image, p *state.Put) error {
		if image.Block == nil {
			return Errorf(Forbidden, "Image %s is %s: it can't be deactivated or reactivated.", id, image.Status)
		}
		SetAttribute(p, attrDeactivated, flagText(!active))
		return v.RequireAdmin("deactivate or reactivate an image")
	})
}

// ImportImage gives a queued image a URL as its source. The servers fetch it when a guest is first built from it.
func (v *View) ImportImage(ctx context.Context, id, source string) error {
	u, err := url.Parse(source)
	if err != nil || !spec.IsURL(source) || u.Host == "" || len(source) > maxPropertyValue {
		return Errorf(Invalid, "The source of an image is an http or https URL of at most %d bytes.", maxPropertyValue)
	}
	u.Host = strings.ToLower(u.Host)
	if spec.WithoutLogins(u.String()) != u.String() {
		return Errorf(Invalid, "A URL with a login can't be imported. Upload the file.")
	}
	if spec.IsPlainURL(source) {
		return Errorf(Invalid, "Nothing would verify an image that comes over http. Use https, or upload the file.")
	}
	return v.editImage(ctx, id, func(image *Image, p *state.Put) error {
		if err := checkQueued(image, ImageQueued); err != nil {
			return err
		}
		if v.Downloads != nil && image.Address.Tenant() != "" {
			if err := v.Downloads.Sources.Check(u.String()); err != nil {
				return Errorf(Invalid, "The image can't be imported: %v.", err)
			}
		}
		setUpload(p, &uploads.Upload{}) // A leader may have died during one.
		return v.setSource(p, image, u.String())
	})
}

// checkQueued refuses to give content to an image unless it has the status and its formats are known.
func checkQueued(image *Image, status ImageStatus) error {
	switch {
	case image.Status != status || image.IsSnapshot():
		return Errorf(Conflict, "Image %s is %s and takes no content.", image.ID, image.Status).Because(WrongState)
	case image.DiskFormat == "" || image.ContainerFormat == "":
		return Errorf(Invalid, "Set disk_format and container_format of image %s first.", image.ID)
	}
	return nil
}

// setSource gives an image its block, which makes it active.
func (v *View) setSource(p *state.Put, image *Image, location string) error {
	p.Action, p.Block.Image = "activate", &spec.Image{
		Address: p.Address, Name: p.Address.Label(), Location: location, Digest: spec.UploadDigest(location),
		Format: image.fileFormat(),
	}
	return v.setImage(p, image, image.ImageSettings)
}

// DeleteImage deletes an image. If servers were built from it, it is only hidden until the last of them is gone.
func (v *View) DeleteImage(ctx context.Context, id string) error {
	var discard spec.Address
	err := v.Edit(ctx, func() ([]state.Put, error) {
		image, err := v.ownImage(id)
		if discard = ""; err != nil {
			return nil, err
		}
		p := state.Put{Address: image.Address, ID: image.ID, Name: image.Name}
		if image.Object != nil {
			p = image.Object.Edit()
		}
		p.Delete, p.Action = true, "delete"
		switch a := image.Address; {
		case image.Protected:
			return nil, Errorf(Forbidden, "Image %s is protected and cannot be deleted.", id)
		case !image.IsSnapshot() || p.Block.Snapshot != nil:
		case image.Status == ImageSaving, image.Status == ImageQueued: // A command copies it, with or without the object.
			return nil, Errorf(Conflict, "Image %s can be deleted once its copy has ended.", id).Because(WrongState)
		case image.Snapshot == nil:
		case v.State.OwnedByAPI(a.Tenant()) && v.isBuiltFrom(a): // Only a block keeps it for those servers.
			p.Block.Snapshot = &spec.Snapshot{Address: a, Name: a.Label(), Instance: image.Snapshot.Instance}
		default:
			discard = a
			return nil, nil
		}
		return []state.Put{p}, nil
	})
	if err != nil || discard == "" {
		return err
	}
	return v.Command(ctx, plan.Ask{Action: plan.AskDiscard, Instance: discard})
}

// DiskFormats returns the formats in which an image can be uploaded.
func DiskFormats() []string { return []string{"qcow2", "raw", "vmdk", "vdi", "vhd", "vhdx"} }
