package state

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// An image and its properties belong to the root disk that was built from it. The disk follows the edits of the image's
// block only while that has the same content, and its copies remember both.

// RootImage is what a backup or a snapshot remembers of the image of a root disk.
type RootImage struct {
	From       BuiltFrom         `json:"from"`
	Properties map[string]string `json:"properties,omitempty"` // see Instance.InheritedProperties
}

// RootOrigin says how an instance got a root disk that was not built for it.
type RootOrigin string

// The origins.
const (
	// RootRestored is a restored disk of the recorded image.
	RootRestored RootOrigin = "restored"
	// RootUnknown is a restored disk that may be of any image. Only a command rebuilds it.
	RootUnknown RootOrigin = "unknown"
)

// bootProperties are those that an installed system needs unchanged to find its loader, its disks and its network.
var bootProperties = []string{
	"hw_firmware_type", spec.PropertySecureBoot, "hw_disk_bus", "hw_scsi_model", "hw_vif_model",
}

// BootDifferences returns the names of the properties in which a and b differ, and that a system needs to boot.
func BootDifferences(a, b map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(bootProperties), func(name string) bool { return a[name] == b[name] })
}

// withValuesOf returns a copy of properties in which the named ones are as in from.
func withValuesOf(properties, from map[string]string, names []string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, properties)
	for _, name := range names {
		if value, ok := from[name]; ok {
			all[name] = value
		} else {
			delete(all, name)
		}
	}
	return all
}

// inherit sets the result of InheritedProperties. block is that of the instance's image, or nil.
func (in *Instance) inherit(properties map[string]string, block *spec.Image) {
	in.KeepsProperties = block == nil || !maps.Equal(properties, block.Properties)
	in.ImageProperties = nil
	if in.KeepsProperties && len(properties) > 0 {
		in.ImageProperties = properties
	}
}

// Stamped returns the instance with its inherited properties, for its stamp. By the time of a takeover, the block of
// its image may describe another system.
func (st State) Stamped(in *Instance, block *spec.Image) *Instance {
	const mostBytes = 2 << 10
	if block == nil && !in.KeepsProperties {
		return in
	}
	properties := in.InheritedProperties(block)
	if textBytes(properties) > mostBytes {
		properties = withValuesOf(nil, properties, bootProperties)
	}
	in = new(*in)
	in.inherit(properties, nil)
	return in
}

// followImage decides which properties an instance inherits once the block of its image has changed from was to now.
// Either may be nil. It modifies in.
func (st State) followImage(in *Instance, was, now *spec.Image) {
	if st.Level < levelRealSize || now == nil || was == nil && !in.KeepsProperties {
		return
	}
	properties := in.InheritedProperties(was)
	switch {
	case in.Phase == Building && in.CreatedAt.IsZero() && in.ImageDigest == "":
		properties = now.Properties
	case st.Compare(in, now) != SameImage:
	case was == nil && in.RootOrigin == "":
		properties = now.Properties
	case was == nil:
		properties = withValuesOf(now.Properties, properties, bootProperties)
	default:
		names := slices.Sorted(maps.Keys(spec.MergeProperties(was.Properties, now.Properties)))
		properties = withValuesOf(properties, now.Properties, slices.DeleteFunc(names, func(name string) bool {
			return was.Properties[name] == now.Properties[name] && now.Properties[name] != ""
		}))
	}
	in.inherit(properties, now)
}

// followEditedImages applies followImage to the instances whose images are new in the spec or have other properties,
// also to shelved and trashed ones.
func (t *transition) followEditedImages() {
	if t.Level < levelRealSize {
		return
	}
	before, edited := map[spec.Address]*spec.Image{}, map[spec.Address]*spec.Image{}
	for i := 0; t.previousSpec != nil && i < len(t.previousSpec.Spec.Images); i++ {
		was := &t.previousSpec.Spec.Images[i]
		if t.Desired.Index.Images[was.Address] != nil {
			before[was.Address] = was
		} else if a := t.currentAddress(was.Address); before[a] == nil {
			before[a] = was
		}
	}
	for i := range t.Desired.Spec.Images {
		now := &t.Desired.Spec.Images[i]
		if was := before[now.Address]; was == nil || !maps.Equal(was.Properties, now.Properties) {
			edited[now.Address] = now
		}
	}
	t.editBuiltFrom(edited, func(in *Instance) { t.followImage(in, before[in.Image], edited[in.Image]) })
}

// editBuiltFrom edits the inherited properties of the instances of some images, including shelved and trashed ones.
func (t *transition) editBuiltFrom(images map[spec.Address]*spec.Image, edit func(*Instance)) {
	if len(images) == 0 {
		return
	}
	edited := func(old *Instance) *Instance {
		if old == nil || images[old.Image] == nil {
			return nil
		}
		in := new(*old)
		if edit(in); in.KeepsProperties == old.KeepsProperties && maps.Equal(in.ImageProperties, old.ImageProperties) {
			return nil
		}
		return in
	}
	for _, old := range t.Instances.All() {
		if in := edited(old); in != nil {
			t.setInstance(in)
		}
	}
	for a, old := range t.Shelved.All() {
		if in := edited(&old.Instance); in != nil {
			s := *old
			s.Instance = *in
			t.Shelved = t.Shelved.With(a, &s)
		}
	}
	for id, old := range t.Trash.All() {
		if in := edited(old.Was); in != nil {
			trash := *old
			trash.Was = in
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}

// switchImage is setImageRef for an instance whose block may name another image block with the same source.
func (t *transition) switchImage(in *Instance, ref imageRef) {
	was := in.Image
	if in.setImageRef(ref); was != in.Image {
		t.followImage(in, t.WantedImage(was), t.WantedImage(in.Image))
	}
}

// RootImageOf returns what a copy of an instance's root disk remembers, or nil if its image is not known.
func (st State) RootImageOf(in *Instance) *RootImage {
	if in.Image == "" || in.Found != nil || in.RootOrigin == RootUnknown {
		return nil
	}
	from := in.BuiltFrom()
	from.Source = spec.WithoutLogins(from.Source)
	return &RootImage{From: from, Properties: in.InheritedProperties(st.WantedImage(in.Image))}
}

// hasImageOf reports whether the block of an instance's image still has the content that its root disk was built from.
func (st State) hasImageOf(in *Instance) bool {
	block := st.WantedImage(in.Image)
	return block != nil && st.Compare(in, block) == SameImage
}

// nameOfImage returns the address of a restored disk's image, which may have been renamed, or be another fleet's.
func (st State) nameOfImage(in *Instance) spec.Address {
	if want := st.Desired.Index.Instances[in.Address]; want != nil {
		if block := st.WantedImage(want.Image); block != nil && st.Compare(in, block) == SameImage {
			return want.Image
		}
	}
	if owner := in.Image.Tenant(); owner != "" && owner != in.Address.Tenant() && !st.hasImageOf(in) {
		return in.Image.Local().In(in.Address.Tenant())
	}
	return in.Image
}

// spareRoot keeps plans from rebuilding a root disk that was just brought back from the image that its block names.
func (st State) spareRoot(in *Instance) {
	want := st.Desired.Index.Instances[in.Address]
	if st.Level < levelRealSize || want == nil || in.Image == "" {
		return
	}
	if block := st.WantedImage(want.Image); block != nil && st.Compare(in, block) != SameImage {
		var rebuilt Instance
		rebuilt.TakeImage(block)
		in.TakenBack = new(rebuilt.BuiltFrom())
	}
}

// recordRoot follows an operation that may have given an instance another root disk. found is the instance as the
// operation reports it, or nil.
func (t *transition) recordRoot(op *Operation, found *Instance) {
	t.recordFirstBoot(op, found)
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || found == nil || t.Level < levelRealSize ||
		op.Action != RebuildOrRestore && op.Kind != Rebuilt && !op.Kind.LeavesDisks() {
		return
	}
	// The block may have been edited while the operation ran, and only the record has followed that.
	if !found.KeepsProperties && old.KeepsProperties && op.Backup != nil && !t.hasImageOf(found) &&
		found.RootOrigin == "" {
		return
	}
	if found.KeepsProperties || old.KeepsProperties {
		in := *old
		in.KeepsProperties, in.ImageProperties = found.KeepsProperties, found.ImageProperties
		t.setInstance(&in)
	}
}
