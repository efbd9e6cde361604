package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// ImageMatch is the result of comparing the image that an instance was built from with an image of the spec.
type ImageMatch int

const (
	// SameImage means that the content is equal, or that it is unknown and the spec's wording is unchanged.
	SameImage ImageMatch = iota
	// OtherImage means that the spec now names an image with different content.
	OtherImage
	// NewerImage means that the wording is unchanged but the file's content has changed.
	NewerImage
	// UnknownImage means that the wording has changed and the contents cannot be compared.
	UnknownImage
	// UnknownSparseImage is an UnknownImage at a URL, of which the instance has another kind of digest.
	UnknownSparseImage
)

// Compare determines whether an instance was built from image. Content decides, regardless of the image's location or
// block name. The wording in the spec counts only if the content is unknown, which is usual on simulated hosts, where
// most images do not exist.
func (st State) Compare(in *Instance, image *spec.Image) ImageMatch {
	same, known := in.compareImageContent(image, st.Mode)
	if same {
		return SameImage
	}
	switch written := spec.SameWording(in.Wording(), image.Wording()); {
	case !written && in.hasOtherKindOfDigest(image) && !st.isImageSwitched(in, image):
		return UnknownSparseImage
	case known && written && !st.isImageSwitched(in, image):
		return NewerImage
	case known:
		return OtherImage
	case written:
		return SameImage
	case st.Mode == Sim, image.Location == spec.SnapshotLocation: // the snapshot may not exist yet
		return OtherImage
	}
	return UnknownImage
}

// compareImageContent compares digests and checksums. known is false if the two sides share no algorithm.
func (in *Instance) compareImageContent(image *spec.Image, mode Mode) (same, known bool) {
	built := [2]string{in.ImageDigest, in.ImageChecksum}
	for _, wanted := range [2]string{image.Checksum, image.Digest} {
		for _, have := range built {
			if strings.EqualFold(have, wanted) && have != "" {
				return true, true
			}
		}
	}
	if mode == Sim && in.hasStandInDigest() {
		built[0] = ""
	}
	for _, wanted := range [2]string{image.Checksum, image.Digest} {
		if spec.SameAlgorithm(built[0], wanted) || spec.SameAlgorithm(built[1], wanted) {
			return false, true
		}
	}
	return false, false
}

// hasOtherKindOfDigest reports whether only one of an instance and an image at a URL is known by a sparse digest, and
// nothing else compares them. Their bytes may be equal then. A local file keeps its kind of digest instead.
func (in *Instance) hasOtherKindOfDigest(image *spec.Image) bool {
	if spec.IsSparseDigest(in.ImageDigest) == spec.IsSparseDigest(image.Digest) || !spec.IsURL(image.Location) ||
		image.IsCompressed() || image.IsAppliance() {
		return false
	}
	if spec.IsSparseDigest(in.ImageDigest) {
		return !spec.SameAlgorithm(in.ImageChecksum, cmp.Or(image.Checksum, image.Digest))
	}
	return !spec.SameAlgorithm(in.ImageDigest, image.Checksum) && !spec.SameAlgorithm(in.ImageChecksum, image.Checksum)
}

// isImageSwitched reports whether image is a different block from the instance's. The old block must still exist;
// otherwise it may only have been renamed.
func (st State) isImageSwitched(in *Instance, image *spec.Image) bool {
	return in.Image != image.Address && st.Desired != nil && st.Desired.Index.Images[in.Image] != nil
}

// hasStandInDigest reports whether the digest of a simulated image is a placeholder rather than a hash of content.
// Before levelContent, the placeholder was derived from the image's path.
func (in *Instance) hasStandInDigest() bool {
	if in.ImageDigest == "" || spec.IsStandIn(in.ImageDigest) {
		return true
	}
	sum := sha256.Sum256([]byte(in.ImageSource + "\n" + in.ImageChecksum))
	return in.ImageDigest == "sha256:"+hex.EncodeToString(sum[:])
}

// Wording returns the spec.Image.Wording of the image that the instance was built from. For an instance recorded before
// levelContent, it is derived from the image's path.
func (in *Instance) Wording() string {
	if in.ImageWritten != "" {
		return in.ImageWritten
	}
	return (&spec.Image{Address: in.Image, Location: in.ImageSource, Checksum: in.ImageChecksum}).Wording()
}

// TakeImage sets the image that the instance is built from.
func (in *Instance) TakeImage(image *spec.Image) {
	in.Image, in.ImageSource, in.ImageChecksum, in.ImageDigest = image.Address, image.Location, image.Checksum,
		image.Content()
	in.RootOrigin, in.ImageWritten = "", image.Wording()
	if in.KeepsProperties {
		in.KeepsProperties, in.ImageProperties = false, nil
	}
}

// imageRef holds the fields of an Instance that identify its image.
type imageRef struct {
	address                           spec.Address
	digest, source, checksum, written string
}

func (in *Instance) imageRef() imageRef {
	return imageRef{in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten}
}

func (in *Instance) setImageRef(i imageRef) {
	if in.Image != i.address && !in.KeepsProperties {
		in.ImageProperties = nil // the spec has the properties of the new image
	}
	in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten = i.address, i.digest, i.source,
		i.checksum, i.written
}

// updatedImageRef returns an instance's image reference, adjusted to the spec if the same image now has another block
// name or location. The guest is not affected.
func (t *transition) updatedImageRef(in *Instance, want *spec.Instance) imageRef {
	now := t.Desired.Index.Images[want.Image]
	if want.Ignores("image") {
		return in.imageRef()
	}
	return t.imageRefFor(in, now)
}

// imageRefFor is updatedImageRef for a given image of the spec, which may be nil.
func (t *transition) imageRefFor(in *Instance, now *spec.Image) imageRef {
	if t.Level < levelContent || now == nil {
		return in.imageRef()
	}
	pair := imagePair{in.imageRef(), now}
	if t.imageRefs == nil {
		t.imageRefs = &imageRefs{known: map[imagePair]imageRef{}}
	}
	c := t.imageRefs
	if pair != c.last {
		result, known := c.known[pair]
		if !known {
			result = t.computeImageRef(in, now)
			c.known[pair] = result
		}
		c.last, c.lastResult = pair, result
	}
	return c.lastResult
}

// imageRefs caches the results of imageRefFor. Neighbours mostly have the same image, whose texts are long to hash.
type imageRefs struct {
	known      map[imagePair]imageRef
	last       imagePair
	lastResult imageRef
}

// imagePair is a recorded image and the wanted one. A fleet has few distinct pairs, and comparing one takes hashing.
type imagePair struct {
	recorded imageRef
	wanted   *spec.Image
}

func (t *transition) computeImageRef(in *Instance, now *spec.Image) imageRef {
	i := in.imageRef()
	switch t.compareAcrossRename(in, now) {
	case NewerImage:
		i.address, i.written = now.Address, now.Wording()
	case SameImage:
		i.address, i.written = now.Address, now.Wording()
		if same, _ := in.compareImageContent(now, t.Mode); !same {
			break // the digest may be derived from the path
		}
		i.source, i.checksum = now.Location, cmp.Or(now.Checksum, i.checksum)
		if t.Mode == Sim && in.hasStandInDigest() {
			i.digest = cmp.Or(now.Content(), now.StandIn())
		}
	}
	return i
}

// compareAcrossRename is Compare with one exception: an image whose file was overwritten and which is now renamed stays
// a NewerImage, provided that its content is the same as in the previous revision.
func (t *transition) compareAcrossRename(in *Instance, image *spec.Image) ImageMatch {
	likeness := t.Compare(in, image)
	if likeness != OtherImage || t.previousSpec == nil {
		return likeness
	}
	before := State{Mode: t.Mode, Desired: t.previousSpec}
	for i := range t.previousSpec.Spec.Images {
		if was := &t.previousSpec.Spec.Images[i]; was.SameContent(image) && before.Compare(in, was) == NewerImage {
			return NewerImage
		}
	}
	return likeness
}

// updatedTakenBack is updatedImageRef for Instance.TakenBack.
func (t *transition) updatedTakenBack(in *Instance, want *spec.Instance) *BuiltFrom {
	if in.TakenBack == nil {
		return nil
	}
	if in.RootOrigin == RootRestored && want.Image == in.Image && t.hasImageOf(in) {
		return nil // The block agrees with the disk again, so its next edit is a new wish.
	}
	then := in.From(*in.TakenBack)
	then.setImageRef(t.updatedImageRef(then, want))
	if now := then.BuiltFrom(); now != *in.TakenBack {
		return &now
	}
	return in.TakenBack
}

// preserveImageRename copies the recorded image name to found if the image was renamed during an operation, which still
// reports the old name.
func (t *transition) preserveImageRename(old, found *Instance) {
	if t.Level < levelContent || t.Desired == nil || old.Image == found.Image ||
		old.ImageDigest != found.ImageDigest && old.Phase != Building {
		return
	}
	if images := t.Desired.Index.Images; images[found.Image] == nil && images[old.Image] != nil {
		i := old.imageRef()
		i.digest = found.ImageDigest
		found.setImageRef(i)
	}
}

// Contents holds image digests, keyed by checksum or, for images without one, by URL or by path as written.
type Contents map[string]string

// KnownContents returns the digests of one stack's images, known from the applied spec and from recorded instances.
// Another stack's digest for a URL must not count: that stack could slip in its own image, or learn a private one.
func (st State) KnownContents(tenant string) Contents {
	known := Contents{}
	note := func(source, wording, checksum, digest string) {
		if digest == "" || spec.IsStandIn(digest) {
			return
		}
		for _, key := range contentKeys(source, wording, checksum) {
			if known[key] == "" {
				known[key] = digest
			}
		}
	}
	if st.Desired != nil {
		for i := range st.Desired.Spec.Images {
			if image := &st.Desired.Spec.Images[i]; image.Address.Tenant() == tenant {
				note(image.Location, image.Wording(), image.Checksum, image.Content())
			}
		}
	}
	for _, file := range st.AwaitedSources() {
		if file.Address.Tenant() == tenant {
			note(file.Location, file.Wording(), file.Checksum, file.Content())
		}
	}
	for _, in := range st.Instances.All() {
		// A restored disk may be of what its source held long ago.
		if in.ImageDigest != "" && in.Image.Tenant() == tenant && in.RootOrigin != RootRestored &&
			(st.Mode != Sim || !in.hasStandInDigest()) {
			note(in.ImageSource, in.ImageWritten, in.ImageChecksum, in.ImageDigest)
		}
	}
	return known
}

// Of returns the digest of an image, "" when the record doesn't know it.
func (known Contents) Of(image *spec.Image) string {
	for _, key := range contentKeys(image.Location, image.Wording(), image.Checksum) {
		if digest := known[key]; digest != "" {
			return digest
		}
	}
	return ""
}

// contentKeys returns an image's keys in Contents. A checksum, if present, is the only key.
func contentKeys(source, wording, checksum string) []string {
	switch {
	case checksum != "" && !spec.IsURL(checksum): // A volume's source keeps the URL of its list.
		return []string{checksum}
	case spec.IsURL(source):
		return []string{spec.WithoutLogins(source)}
	case wording != "" && source != spec.SnapshotLocation:
		return []string{wording, source}
	}
	return nil
}

// FetchedFrom returns the image digest of an instance that was built from url without a checksum, by an image block of
// that stack, or "" if there is no such instance.
func (st State) FetchedFrom(url, tenant string) string {
	for _, digest := range st.index.fetched.Prefix(spec.WithoutLogins(url) + keySep + tenant + keySep) {
		return digest
	}
	return ""
}

// fetchedImage returns the URL and digest of the instance's image if it was downloaded without a checksum.
func (in *Instance) fetchedImage() (url, digest string) {
	if in.ImageChecksum != "" || in.ImageDigest == "" || spec.IsStandIn(in.ImageDigest) ||
		!spec.IsURL(in.ImageSource) || in.RootOrigin == RootRestored {
		return "", ""
	}
	return spec.WithoutLogins(in.ImageSource), in.ImageDigest
}
