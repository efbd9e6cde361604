package planner

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sum returns a SHA-256 that repeats one digit.
func sum(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// TestRecordFollowsItsImage: the record adopts the spec's current name for an image, so that the next plan only needs
// to compare strings.
func TestRecordFollowsItsImage(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	s.Images[0].Location, s.Images[0].Written, s.Images[0].Digest = "/old/os.qcow2", "os.qcow2", sum("1")
	w := newTestFleet(t, s)
	w.converge(s)
	next := edit(s, func(s *spec.Spec) {
		s.Images = []spec.Image{
			{Address: "image.new", Name: "new", Location: "/new/linux.qcow2", Written: "linux.qcow2", Digest: sum("1"),
				Format: "qcow2"},
		}
		s.Instances[0].Image = "image.new"
	})
	if p := w.plan(next, plan.Options{}); !effectsOf(p).Empty() || len(p.Errors)+len(p.Warnings) > 0 {
		t.Fatalf("an image with another name and place: %+v", p)
	}
	w.converge(next)
	in, _ := w.st.Instances.Get("instance.a")
	if in.Image != "image.new" || in.ImageSource != "/new/linux.qcow2" || in.ImageWritten != "linux.qcow2" ||
		in.ImageDigest != sum("1") {
		t.Errorf("the record has %s from %s (%s), %s", in.Image, in.ImageSource, in.ImageWritten, in.ImageDigest)
	}
}

// TestExchangedAndRenamed: replacing an image file in place and later renaming or moving it is not an image change. A
// rebuild that was already due stays due.
func TestExchangedAndRenamed(t *testing.T) {
	at := func(s *spec.Spec, name, written, digest string) *spec.Spec {
		return edit(s, func(s *spec.Spec) {
			s.Images = []spec.Image{
				{Address: spec.NewAddress("image", name), Name: name, Location: "/f/" + written, Written: written,
					Digest: digest, Format: "qcow2"},
			}
			for i := range s.Instances {
				s.Instances[i].Image = s.Images[0].Address
			}
		})
	}
	fleet := fleetSpec(1, inst("a", "small"), inst("b", "small"))
	for i := range fleet.Instances {
		fleet.Instances[i].TrashRetention = time.Hour
	}
	first := at(fleet, "i", "os.qcow2", sum("1"))
	second := at(fleet, "i", "os.qcow2", sum("2"))
	for name, c := range map[string]struct {
		next    *spec.Spec
		rebuilt int
	}{
		"other folder":             {at(fleet, "i", "images/os.qcow2", sum("2")), 0},
		"other name, other block":  {at(fleet, "linux", "debian.qcow2", sum("2")), 0},
		"back to the old download": {at(fleet, "i", "old.qcow2", sum("1")), 0},
		"another image":            {at(fleet, "i", "debian.qcow2", sum("3")), 2},
	} {
		w := newTestFleet(t, first)
		w.converge(first)
		w.converge(second)
		for round := range 2 {
			if p := w.plan(c.next, plan.Options{}); p.Summary.Rebuild != c.rebuilt {
				t.Errorf("%s, %d. plan: %d rebuilt, want %d", name, round+1, p.Summary.Rebuild, c.rebuilt)
			}
			if c.rebuilt == 0 {
				w.converge(c.next)
			}
		}
	}

	// One is shelved meanwhile and one in the trash: they come back with the disks that they had.
	w := newTestFleet(t, first)
	w.converge(first)
	b, _ := w.st.Instances.Get("instance.b")
	with := *b
	with.Disks = []state.Disk{{Role: "root", Path: "/p/root.qcow2"}}
	w.st.Instances = w.st.Instances.With("instance.b", &with)
	w.converge(second)
	away := func(s *spec.Spec) {
		s.Instances = s.Instances[:1]
		s.Instances[0].State = spec.Shelved
	}
	w.converge(edit(second, away))
	moved := at(fleet, "i", "images/os.qcow2", sum("2"))
	w.converge(edit(moved, away))
	w.converge(edit(moved, func(s *spec.Spec) { s.Instances = s.Instances[:1] }))
	w.approve(moved, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.b"}}})
	w.run()
	w.checkConverged()
	if now, _ := w.st.Instances.Get("instance.b"); now == nil || now.UUID != b.UUID {
		t.Errorf("%+v came back", now)
	}

	// Moving the image doesn't cancel a rebuild that is already due.
	w = newTestFleet(t, first)
	w.converge(first)
	other := at(fleet, "i", "next.qcow2", sum("2"))
	w.approve(other, plan.Options{})
	if p := w.plan(at(fleet, "i", "images/next.qcow2", sum("2")), plan.Options{}); len(p.Cancel) > 0 ||
		len(w.pending()) != 2 {
		t.Errorf("%+v withdrawn", p.Cancel)
	}
}

// TestSpellingIsNoChange writes the same things in other ways.
func TestSpellingIsNoChange(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	s.Networks[0].CIDR, s.Networks[0].Gateway = "fd00::/64", "fd00::1"
	s.Keypairs = []spec.Keypair{{Address: "keypair.k", Name: "k", PublicKey: "ssh-ed25519 AAAAC3Nz ops@here"}}
	s.Instances[0].Keypair, s.Instances[0].Pool = "keypair.k", "pool.p"
	s.Instances[0].NICs = []spec.NIC{
		{Name: "nic0", Network: s.Networks[0].Address, FixedIP: "fd00::15", MAC: "52:54:00:ab:cd:ef"},
	}
	for _, odd := range []bool{false, true} { // which spelling is applied first
		other := edit(s, func(s *spec.Spec) {
			s.Pools, s.Networks, s.Keypairs = slices.Clone(s.Pools), slices.Clone(s.Networks), slices.Clone(s.Keypairs)
			s.Pools[0].Path += "/"
			s.Networks[0].CIDR, s.Networks[0].Gateway = "fd00:0::/64", "FD00:0:0::1"
			s.Keypairs[0].PublicKey = "ssh-ed25519  AAAAC3Nz somebody else"
			s.Instances[0].NICs = []spec.NIC{
				{Name: "nic0", Network: s.Networks[0].Address, FixedIP: "fd00:0::15", MAC: "52:54:00:AB:CD:EF"},
			}
		})
		first, second := s, other
		if odd {
			first, second = other, s
		}
		w := newTestFleet(t, s)
		w.converge(first)
		if p := w.plan(second, plan.Options{}); !p.Empty() || len(p.Errors)+len(p.Warnings) > 0 {
			t.Errorf("odd first %v: changes %+v, errors %+v, warnings %+v", odd, p.Changes, p.Errors, p.Warnings)
		}
	}
}

// TestOldSimulatedRecords covers records with a digest of the image's path instead of its content. Moving the directory
// changes nothing, but a real edit still causes a rebuild.
func TestOldSimulatedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		image   spec.Image
		rebuilt bool
	}{
		"as it was":      {spec.Image{Location: "/home/a/fleet/os.qcow2", Written: "os.qcow2"}, false},
		"renamed folder": {spec.Image{Location: "/home/a/prod/os.qcow2", Written: "os.qcow2"}, false},
		"now it exists":  {spec.Image{Location: "/home/a/prod/os.qcow2", Written: "os.qcow2", Digest: sum("1")}, false},
		"other source":   {spec.Image{Location: "/home/a/fleet/next.qcow2", Written: "next.qcow2"}, true},
		"renamed block": {spec.Image{
			Address: "image.j", Name: "j", Location: "/home/a/fleet/os.qcow2", Written: "os.qcow2",
		}, false},
	} {
		s := fleetSpec(1, inst("a", "small"))
		s.Images[0].Location = "/home/a/fleet/os.qcow2"
		w := newTestFleet(t, s)
		w.converge(s)
		in, _ := w.st.Instances.Get("instance.a")
		old := *in
		path := sha256.Sum256([]byte("/home/a/fleet/os.qcow2\n"))
		old.ImageDigest, old.ImageWritten = "sha256:"+hex.EncodeToString(path[:]), ""
		w.must(state.Command{Restore: &state.RecordFound{Instances: []state.Instance{old}}})
		next := edit(s, func(s *spec.Spec) {
			c.image.Address, c.image.Name, c.image.Format = cmp.Or(c.image.Address, "image.i"),
				cmp.Or(c.image.Name, "i"), "qcow2"
			s.Images, s.Instances[0].Image = []spec.Image{c.image}, c.image.Address
		})
		for round := range 3 { // what is recorded after an apply is compared, too
			p := w.plan(next, plan.Options{})
			if rebuilt := slices.ContainsFunc(p.Changes, func(ch plan.Change) bool {
				return ch.Action == plan.ActRebuild
			}); rebuilt != c.rebuilt {
				t.Errorf("%s, %d. plan: rebuilt %v", name, round+1, rebuilt)
			}
			if c.rebuilt {
				break
			}
			w.converge(next)
		}
	}
}

// TestOtherSnapshotIsAnotherImage holds even if the same edit removes the first snapshot's block.
func TestOtherSnapshotIsAnotherImage(t *testing.T) {
	st := state.State{Mode: state.Real, Desired: state.NewDesired(&spec.Spec{})}
	built := state.Instance{
		Image: "snapshot.a", ImageSource: spec.SnapshotLocation, ImageChecksum: sum("1"), ImageDigest: sum("1"),
	}
	for want, image := range map[state.ImageMatch]spec.Image{
		state.SameImage:  {Address: "snapshot.renamed", Location: spec.SnapshotLocation, Checksum: sum("1")},
		state.OtherImage: {Address: "snapshot.b", Location: spec.SnapshotLocation, Checksum: sum("2")},
	} {
		if got := st.Compare(&built, &image); got != want {
			t.Errorf("%s: %v, want %v", image.Address, got, want)
		}
	}
	if got := st.Compare(&built,
		&spec.Image{Address: "snapshot.new", Location: spec.SnapshotLocation}); got != state.OtherImage {
		t.Errorf("one that has to be taken first: %v", got)
	}
}
