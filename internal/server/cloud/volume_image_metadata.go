package cloud

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// AttrImageMetadata holds, as a JSON object, the image properties that clients have set on a volume. They override
// those of its image. Snapshots and copies inherit them, and a server that boots from the volume gets them as its own.
const AttrImageMetadata = "image_metadata"

func (c content) ownMetadata() map[string]string {
	own := map[string]string{}
	_ = json.Unmarshal([]byte(c.metadata), &own) // It is empty if none were set.
	return own
}

// properties returns the properties of the content's image, with those that clients have set.
func (c content) properties() map[string]string {
	return spec.MergeProperties(cmp.Or(c.image, &state.VolumeImage{}).Properties, c.ownMetadata())
}

// ImageProperties returns the properties that an image of the volume gets. The map must not be changed.
func (vol *Volume) ImageProperties() map[string]string { return vol.content().properties() }

// SetImageMetadata adds image properties to a volume. A server that has it already keeps its hardware.
func (v *View) SetImageMetadata(ctx context.Context, id string, properties map[string]string) error {
	for _, name := range []string{"image_id", "image_name", "min_disk", "min_ram"} {
		if _, ok := properties[name]; ok {
			return Errorf(Invalid, "%s tells where the volume came from, and can't be set. Leave it out.", name)
		}
	}
	return v.editImageMetadata(ctx, id, func(_ *Volume, own map[string]string) error {
		maps.Copy(own, properties)
		return nil
	})
}

// UnsetImageMetadata removes a property that SetImageMetadata has added.
func (v *View) UnsetImageMetadata(ctx context.Context, id, name string) error {
	return v.editImageMetadata(ctx, id, func(vol *Volume, own map[string]string) error {
		if _, ok := vol.ImageProperties()[name]; !ok {
			return Errorf(NotFound, "Metadata item was not found.")
		} else if _, ok := own[name]; !ok {
			return Errorf(Invalid, "The volume has the property %s from its image. Set another value instead.", name)
		}
		delete(own, name)
		return nil
	})
}

func (v *View) editImageMetadata(ctx context.Context, id string, edit func(*Volume, map[string]string) error) error {
	return v.UpdateVolume(ctx, id, func(vol *Volume, p *state.Put) error {
		c := vol.content()
		own := c.ownMetadata()
		if err := edit(vol, own); err != nil {
			return err
		}
		text, _ := json.Marshal(own) // strings always encode
		c.metadata = string(text)
		SetAttribute(p, AttrImageMetadata, c.metadata)
		return cmp.Or(checkImageText("", nil, c.properties()), checkProperties(c.properties()))
	})
}
