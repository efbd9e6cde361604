package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestAnApplyOverlapsUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var spans applySpans
		rev := &state.Revision{Number: 2, At: time.Now()}
		end := spans.begin(state.State{}, rev.Number)
		time.Sleep(time.Minute)
		during := time.Now()
		if !spans.ranSince(rev, during) {
			t.Error("an apply that still runs doesn't count")
		}
		time.Sleep(time.Second)
		end()
		if !spans.ranSince(rev, during) {
			t.Error("an apply that ended after the command began doesn't count")
		}
		if spans.ranSince(rev, time.Now()) {
			t.Error("an apply that had ended before counts")
		}
		if !spans.ranSince(&state.Revision{Number: 3, At: during.Add(time.Millisecond)}, during) {
			t.Error("a revision of a watched folder or of another leader doesn't count")
		}
		if spans.ranSince(&state.Revision{Number: 4, At: during.Add(time.Hour)}, during) {
			t.Error("a revision from before the clock was set back counts")
		}
	})
}

func TestCheckoutsOfTheSameFilesDontConflict(t *testing.T) {
	in := func(folder, digest string) *spec.Spec {
		image := spec.Image{Address: "image.a", Location: folder + "/a.qcow2", Written: "a.qcow2", Digest: digest}
		return &spec.Spec{Images: []spec.Image{image}}
	}
	if lost := takenBack(in("/a", "1"), in("/b", "1"), in("/c", "1")); len(lost) > 0 {
		t.Errorf("the same content: %q", lost)
	}
	if lost := takenBack(in("/a", "1"), in("/b", "2"), in("/c", "1")); len(lost) != 1 {
		t.Errorf("the old content again: %q, want one line", lost)
	}
}
