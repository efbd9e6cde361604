package disk

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"strings"
)

// checksum is the checksum that a spec declares for an image.
type checksum struct {
	algorithm string // "sha256" or "sha512"
	hex       string
}

// parseChecksum reads "sha256:<hex>" or "sha512:<hex>".
func parseChecksum(s string) (checksum, error) {
	algorithm, digits, _ := strings.Cut(s, ":")
	raw, err := hex.DecodeString(digits)
	c := checksum{algorithm, strings.ToLower(digits)}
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
		return sha256.New()
	case "sha512":
		return sha512.New()
	}
	return nil
}

// hasher computes two hashes in one pass: the SHA-256 digest that names an image, and its declared checksum.
type hasher struct {
	io.Writer
	digest   hash.Hash
	declared hash.Hash // the same as digest for sha256
	want     checksum  // zero: nothing was declared
}

func newHasher(want checksum) *hasher {
	s := &hasher{digest: sha256.New(), want: want}
	s.Writer, s.declared = s.digest, s.digest
	if want.algorithm == "sha512" {
		s.declared = sha512.New()
		s.Writer = io.MultiWriter(s.digest, s.declared)
	}
	return s
}

// verify returns the digest, or ErrChecksum when the content isn't the declared one.
func (s *hasher) verify() (string, error) {
	got := checksum{s.want.algorithm, hex.EncodeToString(s.declared.Sum(nil))}
	if s.want != (checksum{}) && got != s.want {
		return "", fmt.Errorf("%w: want %s, got %s", ErrChecksum, s.want, got)
	}
	return "sha256:" + hex.EncodeToString(s.digest.Sum(nil)), nil
}
