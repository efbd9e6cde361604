package images

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// TestImageKeepsItsKindOfDigest: otherwise hosts would not recognise their copies, and guests might be rebuilt. The
// context has ended, so a SHA-256 of the holes fails at once, and leaves the digest empty. Level 0 is a silent server.
func TestImageKeepsItsKindOfDigest(t *testing.T) {
	file := filepath.Join(t.TempDir(), "os.raw")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	image := spec.Image{Address: "image.os", Location: file, Format: "raw"}
	if err := os.Truncate(file, 5<<30); err != nil || !disk.IsSparse(image) {
		t.Skip("this file system tells no holes", err)
	}
	plain, sparse := "sha256:"+strings.Repeat("1", 64), "sha256:"+strings.Repeat("1", 52)+spec.SparseMark
	other := spec.Image{Address: "image.other", Location: "https://example.com/other.qcow2", Digest: plain}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		recorded spec.Image
		level    uint32
		isSparse bool
	}{
		"out of reach":       {isSparse: true},
		"new":                {other, state.Level, true},
		"on older servers":   {other, state.Floor, false},
		"known by SHA-256":   {spec.Image{Address: image.Address, Location: "/old.raw", Digest: plain}, state.Level, false},
		"renamed altogether": {spec.Image{Address: "image.old", Location: "/old.raw", Digest: plain}, state.Level, false},
		"known as sparse":    {spec.Image{Address: "image.old", Location: "/os.raw", Digest: sparse}, state.Level, true},
	} {
		store, err := disk.NewStore(t.TempDir(), disk.StoreOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var unread error
		if c.level == 0 {
			unread = os.ErrDeadlineExceeded
		}
		id := Identifier{
			Store:   store,
			InForce: func(context.Context) ([]spec.Image, error) { return []spec.Image{c.recorded}, unread },
			Level:   func(context.Context) (uint32, error) { return c.level, unread },
		}
		s := &spec.Spec{Images: []spec.Image{image, other}}
		if id.IdentifyEach(ctx, s, state.Real); spec.IsSparseDigest(s.Images[0].Digest) != c.isSparse {
			t.Errorf("an image that is %s has the digest %q", name, s.Images[0].Digest)
		}
	}
}

func TestSparseSourceNeedsRoomForItsDataTwice(t *testing.T) {
	for digest, fits := range map[string]bool{"sha256:1": true, "sha256:1" + spec.SparseMark: false} {
		f := localFile{image: spec.Image{Address: "volume.v", Location: "/v.qcow2", Digest: digest}, size: 2 << 30}
		f.FreeBytes = 3 << 30
		all := Sources{{File: f.image}}
		if all.CheckServers(Uploads{files: []localFile{f}}); (all[0].Err == nil) != fits {
			t.Errorf("with the digest %s: %v", digest, all[0].Err)
		}
	}
}
