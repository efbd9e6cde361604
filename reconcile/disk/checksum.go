package disk

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// checksum is the checksum that a spec declares for an image.
type checksum struct {
	algorithm string // "sha256" or "sha512"
	hex       string
	isSparse  bool // the digest that is computed beside it is a sparse one
}

// parseChecksum reads "sha256:<hex>" or "sha512:<hex>".
func parseChecksum(s string) (checksum, error) {
	algorithm, digits, _ := strings.Cut(s, ":")
	raw, err := hex.DecodeString(digits)
	c := checksum{algorithm, strings.ToLower(digits), spec.IsSparseDigest(strings.ToLower(s))}
	if h := c.newHash(); h == nil || err != nil || len(raw) != h.Size() {
		return checksum{}, fmt.Errorf("%w: checksum %q is neither sha256:<64 hex digits> nor sha512:<128 hex digits>",
			ErrImage, s)
	}
	return c, nil
}

func (c checksum) String() string { return c.algorithm + ":" + c.hex }

// newHash returns a new hash of the algorithm, nil when it isn't known.
func (c checksum) newHash() hash.Hash {
	switch c.algorithm {
	case "sha256":
		return NewDigester(c.String())
	case "sha512":
		return sha512.New()
	}
	return nil
}

// hasher computes two hashes in one pass: the digest that names an image, and its declared checksum.
type hasher struct {
	io.Writer
	digest   hash.Hash
	declared hash.Hash // the same as digest if that will do
	want     checksum  // without an algorithm, nothing was declared
}

func newHasher(want checksum) *hasher {
	s := &hasher{digest: sha256.New(), want: want}
	if want.isSparse {
		s.digest = NewDigester("sha256:" + spec.SparseMark)
	}
	s.Writer, s.declared = s.digest, s.digest
	if want.algorithm == "sha512" || want.algorithm != "" && want.isSparse != spec.IsSparseDigest(want.String()) {
		s.declared = want.newHash()
		s.Writer = io.MultiWriter(s.digest, s.declared)
	}
	return s
}

// verify returns the digest, or ErrChecksum when the content isn't the declared one.
func (s *hasher) verify() (string, error) {
	digest := hex.EncodeToString(s.digest.Sum(nil))
	got := checksum{s.want.algorithm, digest, s.want.isSparse}
	if s.declared != s.digest {
		got.hex = hex.EncodeToString(s.declared.Sum(nil))
	}
	if s.want.algorithm != "" && got != s.want {
		return "", fmt.Errorf("%w: want %s, got %s", ErrChecksum, s.want, got)
	}
	return "sha256:" + digest, nil
}

// withDigestOf returns the checksum with the kind of digest that a local image has. The source of a volume that has
// none yet gets the quicker one, because no pool knows it.
func (c checksum) withDigestOf(image spec.Image) checksum {
	c.isSparse = spec.IsSparseDigest(image.Content()) || image.Content() == "" && image.IsOfVolume() && IsSparse(image)
	return c
}
