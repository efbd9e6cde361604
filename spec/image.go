package spec

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strings"
)

// An image is its content. What somebody wrote of it only matters where its content can't be known, and to tell an
// image that was exchanged on purpose from a file whose bytes changed under a block that nobody touched.

// IsURL reports whether a source is fetched from a web server.
func IsURL(source string) bool {
	return strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://")
}

// Content returns the SHA-256 of the image, "" when it isn't known.
func (i *Image) Content() string {
	if strings.HasPrefix(i.Checksum, "sha256:") {
		return i.Checksum
	}
	return i.Digest
}

// SameContent reports whether two images are known to have the same content.
func (i *Image) SameContent(other *Image) bool {
	return i.Content() != "" && strings.EqualFold(i.Content(), other.Content()) ||
		i.Checksum != "" && strings.EqualFold(i.Checksum, other.Checksum)
}

// Wording is what somebody wrote of the image's content: its source and, behind a #, its checksum. A snapshot has only
// its address.
func (i *Image) Wording() string {
	if i.Location == SnapshotLocation {
		return string(i.Address)
	}
	source := WithoutLogins(cmp.Or(i.Written, i.Location))
	if _, checksum := cutWording(source); checksum != "" || i.Checksum == "" {
		return source
	}
	return source + "#" + WithoutLogins(i.Checksum)
}

// SameWording reports whether two wordings ask for the same content. A checksum that only one of them has, or of
// another algorithm, says nothing new: it is added to an image that is there already, or not worth its line any more.
func SameWording(a, b string) bool {
	sourceA, sumA := cutWording(a)
	sourceB, sumB := cutWording(b)
	return sameSource(sourceA, sourceB) && (!SameAlgorithm(sumA, sumB) || sumA == sumB)
}

// SameAlgorithm reports whether two checksums can be compared: "sha256:..." with "sha256:...".
func SameAlgorithm(a, b string) bool {
	x, _, okX := strings.Cut(a, ":")
	y, _, okY := strings.Cut(b, ":")
	return okX && okY && x == y
}

// SameSource reports whether two wordings name the same source, whatever their checksums.
func SameSource(a, b string) bool {
	a, _ = cutWording(a)
	b, _ = cutWording(b)
	return sameSource(a, b)
}

// cutWording takes the checksum from a wording, or the address of the list that has it.
func cutWording(s string) (source, checksum string) {
	if at := strings.LastIndexByte(s, '#'); at >= 0 && (strings.HasPrefix(s[at+1:], "sha") || IsURL(s[at+1:])) {
		return s[:at], s[at+1:]
	}
	return s, ""
}

// sameSource reports whether two sources are written alike. A path that was written relative to a folder is compared
// with an absolute one by its end: records of before novaplan kept what was written have only that, and the folder may
// be elsewhere by now.
func sameSource(a, b string) bool {
	if a == b || IsURL(a) || IsURL(b) {
		return a == b
	}
	if path.IsAbs(a) {
		a, b = b, a
	}
	for strings.HasPrefix(a, "../") {
		a = a[len("../"):]
	}
	return !path.IsAbs(a) && path.IsAbs(b) && strings.HasSuffix(b, "/"+a)
}

// A stand-in takes the place of the digest of a simulated image whose file doesn't exist: half of it says what was
// written, the other half is zeros, which no content of a file comes to.
const standInEnd = "00000000000000000000000000000000"

// StandIn returns the stand-in for an image.
func (i *Image) StandIn() string {
	source, _ := cutWording(i.Wording())
	sum := sha256.Sum256([]byte(source))
	return "sha256:" + hex.EncodeToString(sum[:16]) + standInEnd
}

// IsStandIn reports whether a digest is none of any content.
func IsStandIn(digest string) bool { return strings.HasSuffix(digest, standInEnd) }

// WithoutContent returns s as those read it who don't know yet that an image is its content; s itself is left as it is.
func (s *Spec) WithoutContent() *Spec {
	if !slices.ContainsFunc(s.Images, func(i Image) bool { return i.Written != "" || i.Digest != "" }) {
		return s
	}
	plain := *s
	plain.Images = slices.Clone(s.Images)
	for i := range plain.Images {
		plain.Images[i].Written, plain.Images[i].Digest = "", ""
	}
	return &plain
}
