package inplace

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sum returns a SHA-256 that repeats one digit.
func sum(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// TestImageIsItsContent compares what an instance was built from with what its image says now.
func TestImageIsItsContent(t *testing.T) {
	sha512 := func(digit string) string { return "sha512:" + strings.Repeat(digit, 128) }
	built := state.Instance{
		Image: "image.i", ImageDigest: sum("1"), ImageSource: "/home/a/fleet/os.qcow2", ImageWritten: "os.qcow2",
	}
	// This instance is from an older record.
	old := state.Instance{Image: "image.i", ImageDigest: sum("1"), ImageSource: "/home/a/fleet/os.qcow2"}
	checked := state.Instance{
		Image: "image.i", ImageDigest: sum("1"), ImageChecksum: sum("1"), ImageSource: "https://a/os.qcow2",
		ImageWritten: "https://a/os.qcow2#" + sum("1"),
	}
	strong := state.Instance{
		Image: "image.i", ImageDigest: sum("1"), ImageChecksum: sha512("1"), ImageSource: "https://a/os.qcow2",
	}
	i, j := spec.Address("image.i"), spec.Address("image.j")
	for name, c := range map[string]struct {
		have state.Instance
		want spec.Image
		says string // the change, or the code of the message
	}{
		"same file": {built,
			spec.Image{Address: i, Location: "/home/a/fleet/os.qcow2", Written: "os.qcow2", Digest: sum("1")}, ""},
		"renamed folder": {built,
			spec.Image{Address: i, Location: "/home/a/prod/os.qcow2", Written: "os.qcow2", Digest: sum("1")}, ""},
		"renamed folder, old record": {old,
			spec.Image{Address: i, Location: "/home/a/prod/os.qcow2", Written: "os.qcow2", Digest: sum("1")}, ""},
		"renamed block": {built,
			spec.Image{Address: j, Location: "/home/a/fleet/os.qcow2", Written: "os.qcow2", Digest: sum("1")}, ""},
		"renamed file and block": {built,
			spec.Image{Address: j, Location: "/srv/debian.qcow2", Written: "/srv/debian.qcow2", Digest: sum("1")}, ""},
		"same content by a URL": {built,
			spec.Image{Address: i, Location: "https://a/os.qcow2", Checksum: sum("1")}, ""},
		"colleague without the file": {built,
			spec.Image{Address: i, Location: "/home/b/fleet/os.qcow2", Written: "os.qcow2"}, ""},
		"the same, old record": {old,
			spec.Image{Address: i, Location: "/home/b/fleet/os.qcow2", Written: "os.qcow2"}, ""},
		"other file": {built, spec.Image{Address: i, Location: "/home/a/fleet/new.qcow2",
			Written: "new.qcow2", Digest: sum("2")}, "image source"},
		"other file, old record": {old, spec.Image{Address: i, Location: "/home/a/fleet/new.qcow2",
			Written: "new.qcow2", Digest: sum("2")}, "image source"},
		"other file that isn't there": {built,
			spec.Image{Address: i, Location: "/home/a/fleet/new.qcow2", Written: "new.qcow2"}, plan.CodeImageUnknown},
		"downloaded again": {built, spec.Image{Address: i, Location: "/home/a/fleet/os.qcow2",
			Written: "os.qcow2", Digest: sum("2")}, plan.CodeImageNewer},
		"downloaded again, old record": {old, spec.Image{Address: i, Location: "/home/a/fleet/os.qcow2",
			Written: "os.qcow2", Digest: sum("2")}, plan.CodeImageNewer},
		"colleague's newer copy": {built, spec.Image{Address: i, Location: "/home/b/fleet/os.qcow2",
			Written: "os.qcow2", Digest: sum("2")}, plan.CodeImageNewer},
		"the same under another name": {built, spec.Image{Address: j, Location: "/home/a/fleet/os.qcow2",
			Written: "os.qcow2", Digest: sum("2")}, plan.CodeImageNewer},
		"its checksum added": {built,
			spec.Image{Address: i, Location: "/home/a/fleet/os.qcow2", Written: "os.qcow2", Checksum: sum("1")}, ""},
		"other checksum": {checked,
			spec.Image{Address: i, Location: "https://a/os.qcow2", Checksum: sum("2")}, "image content"},
		"other checksum and URL": {checked,
			spec.Image{Address: i, Location: "https://a/new.qcow2", Checksum: sum("2")}, "image source"},
		"mirror": {checked,
			spec.Image{Address: i, Location: "https://b/os.qcow2", Checksum: sum("1")}, ""},
		"other URL, not fetched": {checked, spec.Image{Address: i, Location: "https://a/new.qcow2"},
			plan.CodeImageUnknown},
		"other URL, fetched: the same": {checked,
			spec.Image{Address: i, Location: "https://b/os.qcow2", Digest: sum("1")}, ""},
		"other URL, fetched: another": {checked,
			spec.Image{Address: i, Location: "https://b/os.qcow2", Digest: sum("2")}, "image source"},
		"checksum taken away": {checked, spec.Image{Address: i, Location: "https://a/os.qcow2"}, ""},
		"same sha512 elsewhere": {strong,
			spec.Image{Address: i, Location: "https://b/os.qcow2", Checksum: sha512("1")}, ""},
		"other sha512": {strong,
			spec.Image{Address: i, Location: "https://a/os.qcow2", Checksum: sha512("2")}, "image content"},
		"sha512 of what had a sha256": {checked,
			spec.Image{Address: i, Location: "https://a/os.qcow2", Checksum: sha512("1")}, ""},
		"sha512 whose sha256 is known": {checked,
			spec.Image{Address: i, Location: "https://b/os.qcow2", Checksum: sha512("1"), Digest: sum("1")}, ""},
		"published list says a new one": {checked, spec.Image{Address: i, Location: "https://a/os.qcow2",
			Written: "https://a/os.qcow2#https://a/SHA256SUMS", Checksum: sum("2")}, plan.CodeImageNewer},
		"nothing known of what is there": {state.Instance{Image: "image.i"}, spec.Image{Address: i, Location: "/b"},
			plan.CodeImageUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			c.have.Address = "instance.a"
			s := &spec.Spec{Images: []spec.Image{c.want}}
			given := input.New(state.State{Mode: state.Real, Desired: state.NewDesired(s)}, nil,
				time.Time{}, plan.Options{})
			out := draft.New(given)
			u := NewUpdater(given, &fleet.Hosts{}, nil, nil, nil, out)
			r := &fleet.Instance{Have: &c.have, Want: &spec.Instance{Address: "instance.a", Image: c.want.Address}}
			var said string
			for _, d := range images.Diff(given, r) {
				said += d.Name
			}
			u.noteImageMismatch(r)
			u.ReportImageMismatches()
			for _, m := range slices.Concat(out.Errors, out.Warnings) {
				said += m.Code
			}
			if said != c.says {
				t.Errorf("%q, want %q", said, c.says)
			}
		})
	}
}
