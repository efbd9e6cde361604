package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec"
)

func TestAnApplyOverlapsUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var spans overlapTracker
		rev := &state.Revision{Number: 2, At: time.Now()}
		end := spans.Begin(state.State{}, rev.Number)
		time.Sleep(time.Minute)
		want := func(what string, rev *state.Revision, ms int64) {
			if got := spans.EndedAgo(rev); got == nil || *got != ms {
				t.Errorf("%s: didn't end %d ms ago", what, ms)
			}
		}
		want("an apply that runs", rev, 0)
		end()
		time.Sleep(time.Second)
		end()
		want("one that has ended", rev, 1001)
		want("a revision of another leader", &state.Revision{Number: 1, At: rev.At}, 61001)
		if spans.EndedAgo(&state.Revision{Number: 4, At: time.Now().Add(time.Hour)}) != nil {
			t.Error("a revision from before the clock was set back has an age")
		}
	})
}

func TestCheckoutsOfTheSameFilesDontConflict(t *testing.T) {
	in := func(folder, digest string) *spec.Spec {
		image := spec.Image{Address: "image.a", Location: folder + "/a.qcow2", Written: "a.qcow2", Digest: digest}
		return &spec.Spec{Images: []spec.Image{image}}
	}
	conflicts := func(before, now, next *spec.Spec) []string {
		return revertedChanges(before, now, convert.Difference(now, next))
	}
	if lost := conflicts(in("/a", "1"), in("/b", "1"), in("/c", "1")); len(lost) > 0 {
		t.Errorf("the same content: %q", lost)
	}
	if lost := conflicts(in("/a", "1"), in("/b", "2"), in("/c", "1")); len(lost) != 1 {
		t.Errorf("the old content again: %q, want one line", lost)
	}
}
