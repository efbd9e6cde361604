package spec

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strings"
)

// An image is identified by its content. Its wording (the source and checksum as the user wrote them) matters in two
// cases only: when the content is unknown, and to distinguish an image that was replaced on purpose from a file that
// changed while its block stayed the same.

// IsURL reports whether a source is fetched from a web server.
func IsURL(source string) bool {
	return strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://")
}

// UploadPrefix begins the source of an image that a client has uploaded to the servers. Its digest follows.
const UploadPrefix = "upload:"

// UploadDigest returns the "sha256:<hex>" that the source of an uploaded image names, or "" for any other source.
func UploadDigest(source string) string {
	digest, isUpload := strings.CutPrefix(source, UploadPrefix)
	digits, named := strings.CutPrefix(digest, "sha256:")
	if !isUpload || !named || len(digits) != 2*sha256.Size || strings.Trim(digits, "0123456789abcdef") != "" {
		return ""
	}
	return digest
}

// IsUpload reports whether the image is one that a client has uploaded to the servers.
func (i *Image) IsUpload() bool { return UploadDigest(i.Location) != "" }

// Content returns the SHA-256 or the sparse digest of the image, "" when it isn't known.
func (i *Image) Content() string {
	if strings.HasPrefix(i.Checksum, "sha256:") {
		return i.Checksum
	}
	return i.Digest
}

// CacheKey returns the name by which pools know the content of an image or snapshot: its whole digest and, for a
// tenant, a hash of the stack's name. Naming a digest therefore neither reads nor fills another stack's copy.
func CacheKey(image Address, digest string) string {
	if image.Tenant() == "" {
		return digest
	}
	sum := sha256.Sum256([]byte(image.Tenant()))
	return digest + "_" + hex.EncodeToString(sum[:16])
}

// SameContent reports whether two images are known to have the same content.
func (i *Image) SameContent(other *Image) bool {
	return i.Content() != "" && strings.EqualFold(i.Content(), other.Content()) ||
		i.Checksum != "" && strings.EqualFold(i.Checksum, other.Checksum)
}

// Wording returns the image's source as the user wrote it, followed by "#" and the checksum if there is one. For a
// snapshot it returns the address.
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

// SameWording reports whether two wordings request the same content. Checksums are compared only if both wordings have
// one of the same algorithm, because adding or removing a checksum doesn't ask for a different image.
func SameWording(a, b string) bool {
	sourceA, sumA := cutWording(a)
	sourceB, sumB := cutWording(b)
	return sameSource(sourceA, sourceB) && (!SameAlgorithm(sumA, sumB) || sumA == sumB)
}

// SparseMark ends a sparse digest, which is otherwise written like a SHA-256. Such a digest identifies the content of a
// file without hashing its holes. Package disk computes it.
const SparseMark = "000000005ba5"

// IsSparseDigest reports whether a digest ends with SparseMark.
func IsSparseDigest(digest string) bool {
	return strings.HasPrefix(digest, "sha256:") && strings.HasSuffix(digest, SparseMark)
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

// cutWording splits a wording into its source and its checksum. The checksum may be the URL of a checksum list.
func cutWording(s string) (source, checksum string) {
	if at := strings.LastIndexByte(s, '#'); at >= 0 && (strings.HasPrefix(s[at+1:], "sha") || IsURL(s[at+1:])) {
		return s[:at], s[at+1:]
	}
	return s, ""
}

// sameSource reports whether two sources are spelled alike. A relative path matches an absolute path that ends with it,
// because older records hold only the absolute path and the folder may have moved since.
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

// standInSuffix is the second half of every stand-in. No real SHA-256 digest ends in this many zeros.
const standInSuffix = "00000000000000000000000000000000"

// StandIn returns a placeholder digest for a simulated image whose file doesn't exist. Its first half is a hash of the
// source as written, and its second half is zeros.
func (i *Image) StandIn() string {
	source, _ := cutWording(i.Wording())
	sum := sha256.Sum256([]byte(source))
	return "sha256:" + hex.EncodeToString(sum[:16]) + standInSuffix
}

// IsStandIn reports whether digest is a placeholder made by [Image.StandIn].
func IsStandIn(digest string) bool { return strings.HasSuffix(digest, standInSuffix) }
