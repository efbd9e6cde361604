package state_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestKindsOfDigestsAreNotTakenForOtherContent: guests would be rebuilt because their image has moved.
func TestKindsOfDigestsAreNotTakenForOtherContent(t *testing.T) {
	const url, unknown = "https://example.com/os.raw", state.UnknownSparseImage
	plain, otherPlain := "sha256:"+strings.Repeat("1", 64), "sha256:"+strings.Repeat("2", 64)
	sparse, otherSparse := plain[:59]+spec.SparseMark, otherPlain[:59]+spec.SparseMark
	for name, c := range map[string]struct {
		digest, checksum string // of the instance
		image            spec.Image
		want             state.ImageMatch
	}{
		"not fetched":     {sparse, "", spec.Image{Location: url}, unknown},
		"fetched before":  {sparse, "", spec.Image{Location: url, Digest: plain}, unknown},
		"with a checksum": {sparse, "", spec.Image{Location: url, Checksum: plain}, unknown},
		"compared":        {sparse, "", spec.Image{Location: url, Checksum: plain, Digest: sparse}, state.SameImage},
		"other bytes":     {sparse, "", spec.Image{Location: url, Digest: otherSparse}, state.OtherImage},
		"compressed": {
			sparse, "", spec.Image{Location: url, Compression: "xz", Digest: plain}, state.OtherImage,
		},
		"a small file":       {sparse, "", spec.Image{Location: "/small.raw", Digest: plain}, state.OtherImage},
		"another checksum":   {sparse, plain, spec.Image{Location: url, Checksum: otherPlain}, state.OtherImage},
		"a plain neighbour":  {plain, "", spec.Image{Location: url, Digest: sparse}, unknown},
		"the same neighbour": {plain, "", spec.Image{Location: url, Checksum: plain, Digest: sparse}, state.SameImage},
		"another neighbour": {
			plain, "", spec.Image{Location: url, Checksum: otherPlain, Digest: sparse}, state.OtherImage,
		},
	} {
		in := &state.Instance{ImageSource: "/os.raw", ImageDigest: c.digest, ImageChecksum: c.checksum}
		if got := (state.State{Mode: state.Real}).Compare(in, &c.image); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
