package uploads

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

const content = "0123456789"

var contentDigest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))

// send appends a piece, and returns how much has arrived.
func send(t *testing.T, s *Store, offset int64, piece io.Reader) (int64, error) {
	now, err := s.Append(t.Context(), contentDigest, int64(len(content)), offset, piece)
	return now.Received, err
}

func keepParcel(t *testing.T, s *Store) error {
	for {
		if now, err := s.Keep(t.Context(), contentDigest); err != nil || now.Kept {
			return err
		} else if !now.Stored {
			return fmt.Errorf("only %d bytes have arrived", now.Received)
		}
	}
}

func TestParcelGoesOnWhereItBrokeOff(t *testing.T) {
	_, stores := threeStores(t, 0, 1)
	broken := io.MultiReader(strings.NewReader(content[:4]), iotest.ErrReader(&wire.Error{Message: "broke off"}))
	if _, err := send(t, stores[0], 0, broken); err == nil || keepParcel(t, stores[0]) == nil {
		t.Fatal("half a file was accepted")
	}
	if n, err := send(t, stores[0], 0, strings.NewReader(content)); n != 4 || err != nil {
		t.Fatalf("a piece at the wrong place: %d, %v", n, err)
	}
	if n, err := send(t, stores[0], 4, strings.NewReader(content[4:]+"more")); n != 10 || err != nil {
		t.Fatalf("the rest: %d, %v", n, err)
	}
	if err := keepParcel(t, stores[0]); err != nil || stores[1].Size(contentDigest) != 10 {
		t.Fatalf("no majority has it: %v", err)
	}
	if n, err := send(t, stores[2], 0, strings.NewReader("")); n != 10 || err != nil {
		t.Errorf("a new leader wants it again: %d, %v", n, err)
	}
}

func TestParcelsThatAreRefused(t *testing.T) {
	_, stores := threeStores(t, 0)
	for _, c := range []struct {
		store      int
		sent, want string
	}{
		{1, content, "no room"}, {0, "9876543210", "doesn't have the image's checksum"}, {0, content, "only 1 of 3"},
	} {
		_, err := send(t, stores[c.store], 0, strings.NewReader(c.sent))
		if err == nil {
			err = keepParcel(t, stores[c.store])
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
	if _, err := stores[0].Keep(t.Context(), "../index"); err == nil {
		t.Error("a path was taken for a digest")
	}
}

func TestParcelsAreSwept(t *testing.T) {
	r, stores := threeStores(t, 0, 1)
	s := stores[0]
	upload := func() {
		if _, err := send(t, s, 0, strings.NewReader(content)); err != nil || keepParcel(t, s) != nil {
			t.Fatal(err)
		}
	}
	want := func(when string, files int) {
		t.Helper()
		s.sweep()
		if got, _ := os.ReadDir(s.Dir); len(got) != files+1 { // beside floorFile
			t.Fatalf("%s: %v", when, got)
		}
	}
	upload()
	want("before its spec", 2)
	r.now.Store(&state.State{Index: 2, Level: state.Level, Desired: state.NewDesired(&spec.Spec{
		Images: []spec.Image{{Address: "image.a", Location: "/home/ann/a.raw", Digest: contentDigest}},
	})})
	want("in force", 1)
	r.refer(3)
	want("after its block", 0)

	upload()
	long := time.Now().Add(-markTime - time.Hour)
	if err := os.Chtimes(s.markPath(contentDigest), long, long); err != nil {
		t.Fatal(err)
	}
	waiting := r.State()
	waiting.Plans = waiting.Plans.With("p", &state.PendingPlan{At: long})
	r.now.Store(&waiting)
	want("while its plan waits", 2)
	r.refer(4)
	want("never applied", 0)
}

func TestAParcelStaysWhileADiskComesFromIt(t *testing.T) {
	in := state.Instance{Image: "image.a", ImageSource: "/home/ann/a.raw", ImageDigest: contentDigest}
	for holder, add := range map[string]func(*state.State){
		"a guest":   func(st *state.State) { st.Instances = st.Instances.With("a", &in) },
		"the trash": func(st *state.State) { st.Trash = st.Trash.With("a", &state.Trash{Was: &in}) },
		"the shelf": func(st *state.State) { st.Shelved = st.Shelved.With("a", &state.Shelved{Instance: in}) },
		"a drive": func(st *state.State) {
			setup := &state.Setup{Drives: []state.Drive{{Medium: in.BuiltFrom()}}}
			st.Instances = st.Instances.With("a", &state.Instance{Setup: setup})
		},
		"a snapshot": func(st *state.State) {
			guest := &state.BackupGuest{Root: &state.RootImage{From: in.BuiltFrom()}}
			st.Snapshots = st.Snapshots.With("a", &state.DiskSnapshot{Guest: guest})
		},
	} {
		r, stores := threeStores(t, 0, 1)
		s := stores[0]
		if _, err := send(t, s, 0, strings.NewReader(content)); err != nil || keepParcel(t, s) != nil {
			t.Fatal(err)
		}
		st := &state.State{Index: 2, Level: state.Level, Desired: state.NewDesired(&spec.Spec{})}
		add(st)
		r.now.Store(st)
		s.sweep()
		if err := os.Remove(s.markPath(contentDigest)); err != nil {
			t.Errorf("%s has ended the wait for a spec: %v", holder, err)
		}
		if s.sweep(); s.Size(contentDigest) == 0 {
			t.Errorf("%s doesn't keep the file", holder)
		}
		r.refer(3)
		if s.sweep(); s.Size(contentDigest) != 0 {
			t.Errorf("the file outlasts %s", holder)
		}
	}
}

func TestLookUpAsksEveryMemberAboutThePath(t *testing.T) {
	_, stores := threeStores(t)
	for i, s := range stores {
		s.HasLocal = func(image spec.Image, _ int64) bool { return image.Location == "/all" || i != 2 }
	}
	got := stores[0].LookUp(t.Context(), []wire.ImageFile{{Path: "/all"}, {Path: "/some"}})
	if !got[0].AtPath || got[1].AtPath {
		t.Errorf("%+v", got)
	}
}

// The source of a volume goes once that is filled, even if no sweep has seen it wait. A later upload is a new wish.
func TestParcelOfAVolumeGoesOnceItIsFilled(t *testing.T) {
	for name, c := range map[string]struct {
		have  state.Volume
		stays bool
	}{
		"being filled":  {state.Volume{Making: true}, true},
		"filled":        {state.Volume{CreatedAt: time.Now().Add(time.Hour)}, false},
		"filled before": {state.Volume{CreatedAt: time.Now().Add(-time.Hour)}, true},
	} {
		r, stores := threeStores(t, 0, 1)
		s := stores[0]
		if _, err := send(t, s, 0, strings.NewReader(content)); err != nil || keepParcel(t, s) != nil {
			t.Fatal(err)
		}
		st := &state.State{Index: 2, Level: state.Level, Desired: state.NewDesired(&spec.Spec{
			Volumes: []spec.Volume{{Address: "volume.a", Location: "/home/ann/a.raw", Digest: contentDigest}},
		})}
		st.Volumes = st.Volumes.With("volume.a", &c.have)
		r.now.Store(st)
		if s.sweep(); (s.Size(contentDigest) > 0) != c.stays {
			t.Errorf("%s: the file has %d bytes", name, s.Size(contentDigest))
		}
	}
}
