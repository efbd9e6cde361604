package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Likeness says how the image that an instance was built from stands to an image of the spec.
type Likeness int

const (
	// SameImage: it has the same content. Or nobody can tell, and nobody wrote anything else.
	SameImage Likeness = iota
	// OtherImage: somebody wrote an image with other content.
	OtherImage
	// NewerImage: it is written as before, and the file has other content by now.
	NewerImage
	// UnknownImage: something else is written, and nobody knows whether its content is another one.
	UnknownImage
)

// Compare says whether an image is the one that an instance was built from: by its content, wherever it is and whatever
// its block is called. Only where that isn't known, what is written counts. On simulated hosts most images don't exist,
// so there it decides.
func (st State) Compare(in *Instance, image *spec.Image) Likeness {
	same, known := in.builtFrom(image, st.Mode)
	if same {
		return SameImage
	}
	switch written := spec.SameWording(in.Wording(), image.Wording()); {
	case known && written && !st.exchanged(in, image):
		return NewerImage
	case known:
		return OtherImage
	case written:
		return SameImage
	case st.Mode == Sim, image.Location == spec.SnapshotLocation: // which may have to be taken first
		return OtherImage
	}
	return UnknownImage
}

// builtFrom compares what is known of the content. known is false when that can't be compared.
func (in *Instance) builtFrom(image *spec.Image, mode Mode) (same, known bool) {
	built := [2]string{in.ImageDigest, in.ImageChecksum}
	for _, wanted := range [2]string{image.Checksum, image.Digest} {
		for _, have := range built {
			if strings.EqualFold(have, wanted) && have != "" {
				return true, true
			}
		}
	}
	if mode == Sim && in.standsIn() {
		built[0] = ""
	}
	for _, wanted := range [2]string{image.Checksum, image.Digest} {
		if spec.SameAlgorithm(built[0], wanted) || spec.SameAlgorithm(built[1], wanted) {
			return false, true
		}
	}
	return false, false
}

// exchanged reports whether an instance names another image than before, and not the same one under another name: that
// block is still there.
func (st State) exchanged(in *Instance, image *spec.Image) bool {
	return in.Image != image.Address && st.Desired != nil && st.Desired.Index.Images[in.Image] != nil
}

// standsIn reports whether the digest of a simulated image is none of any content. Records of before LevelContent have
// one of its path.
func (in *Instance) standsIn() bool {
	if in.ImageDigest == "" || spec.IsStandIn(in.ImageDigest) {
		return true
	}
	sum := sha256.Sum256([]byte(in.ImageSource + "\n" + in.ImageChecksum))
	return in.ImageDigest == "sha256:"+hex.EncodeToString(sum[:])
}

// Wording returns what was written of the image that an instance was built from, as spec.Image has it. A record of
// before LevelContent has only its path.
func (in *Instance) Wording() string {
	if in.ImageWritten != "" {
		return in.ImageWritten
	}
	return (&spec.Image{Address: in.Image, Location: in.ImageSource, Checksum: in.ImageChecksum}).Wording()
}

// TakeImage notes the image that an instance is built from. Below LevelContent nobody knows what was written.
func (in *Instance) TakeImage(image *spec.Image, level uint32) {
	in.Image, in.ImageSource, in.ImageChecksum, in.ImageDigest = image.Address, image.Location, image.Checksum,
		image.Content()
	if in.ImageWritten = ""; level >= LevelContent {
		in.ImageWritten = image.Wording()
	}
}

// imageOf is what the record has of an instance's image.
type imageOf struct {
	address                           spec.Address
	digest, source, checksum, written string
}

func (in *Instance) image() imageOf {
	return imageOf{in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten}
}

func (in *Instance) setImage(i imageOf) {
	if in.Image != i.address {
		in.ImageProperties = nil // the one that it has now is in the spec
	}
	in.Image, in.ImageDigest, in.ImageSource, in.ImageChecksum, in.ImageWritten = i.address, i.digest, i.source,
		i.checksum, i.written
}

// imageNow returns what the record has of an instance's image once that is named as in the spec, when it is the same
// one: the block may have another name, the file be elsewhere. The guest isn't touched.
func (t *transition) imageNow(in *Instance, want *spec.Instance) imageOf {
	now := t.Desired.Index.Images[want.Image]
	if want.Ignores("image") {
		return in.image()
	}
	return t.imageAs(in, now)
}

// imageAs is imageNow for an instance that is to have an image of the spec, nil for none.
func (t *transition) imageAs(in *Instance, now *spec.Image) imageOf {
	if t.Level < LevelContent || now == nil {
		return in.image()
	}
	pair := imagePair{in.image(), now}
	if i, known := t.images[pair]; known {
		return i
	}
	if t.images == nil {
		t.images = map[imagePair]imageOf{}
	}
	t.images[pair] = t.renamedImage(in, now)
	return t.images[pair]
}

// imagePair is a recorded image and the wanted one. A fleet has few distinct pairs, and comparing one takes hashing.
type imagePair struct {
	recorded imageOf
	wanted   *spec.Image
}

func (t *transition) renamedImage(in *Instance, now *spec.Image) imageOf {
	i := in.image()
	switch t.standing(in, now) {
	case NewerImage:
		i.address, i.written = now.Address, now.Wording()
	case SameImage:
		i.address, i.written = now.Address, now.Wording()
		if same, _ := in.builtFrom(now, t.Mode); !same {
			break // its digest may be made of the path
		}
		i.source, i.checksum = now.Location, cmp.Or(now.Checksum, i.checksum)
		if t.Mode == Sim && in.standsIn() {
			i.digest = cmp.Or(now.Content(), now.StandIn())
		}
	}
	return i
}

// standing is Compare, but for a file that was exchanged in place and is called otherwise now: what the last revision
// had in it is what it still has, and nobody wrote another image.
func (t *transition) standing(in *Instance, image *spec.Image) Likeness {
	stands := t.Compare(in, image)
	if stands != OtherImage || t.replaced == nil {
		return stands
	}
	before := State{Mode: t.Mode, Desired: t.replaced}
	for i := range t.replaced.Spec.Images {
		if was := &t.replaced.Spec.Images[i]; was.SameContent(image) && before.Compare(in, was) == NewerImage {
			return NewerImage
		}
	}
	return stands
}

// takenBackNow is imageNow for the image whose rebuild was taken back.
func (t *transition) takenBackNow(in *Instance, want *spec.Instance) *BuiltFrom {
	if in.TakenBack == nil {
		return nil
	}
	then := in.From(*in.TakenBack)
	then.setImage(t.imageNow(then, want))
	if now := then.BuiltFrom(); now != *in.TakenBack {
		return &now
	}
	return in.TakenBack
}

// keepImage has the record keep the name of an image that it has followed while an operation was under way, which knows
// the one of before.
func (t *transition) keepImage(old, found *Instance) {
	if t.Level < LevelContent || t.Desired == nil || old.Image == found.Image ||
		old.ImageDigest != found.ImageDigest && old.Phase != Building {
		return
	}
	if images := t.Desired.Index.Images; images[found.Image] == nil && images[old.Image] != nil {
		i := old.image()
		i.digest = found.ImageDigest
		found.setImage(i)
	}
}

// Contents are the digests of images by what is said of them: a URL without a checksum, a path as it was written, or a
// sha512.
type Contents map[string]string

// KnownContents returns what the record knows of the content of images, from the spec in force and from what instances
// were built of.
func (st State) KnownContents() Contents {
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
			image := &st.Desired.Spec.Images[i]
			note(image.Location, image.Wording(), image.Checksum, image.Content())
		}
	}
	for _, in := range st.Instances.All() {
		if in.ImageDigest != "" && (st.Mode != Sim || !in.standsIn()) {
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

// contentKeys are what an image's content is known by. What has a checksum is nothing else, wherever it is.
func contentKeys(source, wording, checksum string) []string {
	switch {
	case checksum != "":
		return []string{checksum}
	case spec.IsURL(source):
		return []string{spec.WithoutLogins(source)}
	case wording != "" && source != spec.SnapshotLocation:
		return []string{wording, source}
	}
	return nil
}

// FetchedFrom returns the digest of what an instance was built from that has its image from a URL without a checksum,
// "" when there is none.
func (st State) FetchedFrom(url string) string {
	for _, digest := range st.index.fetched.Prefix(spec.WithoutLogins(url) + keySep) {
		return digest
	}
	return ""
}

// fetched returns the URL of an instance's image and what came from there, if no checksum said what that had to be.
func (in *Instance) fetched() (url, digest string) {
	if in.ImageChecksum != "" || in.ImageDigest == "" || spec.IsStandIn(in.ImageDigest) || !spec.IsURL(in.ImageSource) {
		return "", ""
	}
	return spec.WithoutLogins(in.ImageSource), in.ImageDigest
}
