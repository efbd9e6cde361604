package state

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// TestIdleImages: an image is idle once it has been unused for its pool's configured time, but never during an
// operation or while a clock jump blocks deletions.
func TestIdleImages(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 0))
	image := CachedImage{
		Host: h0, Pool: Pool{Path: "/p"}, Volume: "np-image-1.qcow2", UsedAt: m.st.Time.Add(-time.Hour),
	}
	m.mustRefuse(Invalid, Command{NoteImages: &NoteImages{Used: []CachedImage{{Volume: "v"}}}})
	m.must(Command{NoteImages: &NoteImages{Used: []CachedImage{image}}})
	if n := len(m.st.IdleImages()); n != 0 {
		t.Errorf("%d idle, used just now", n)
	}
	later := m.st
	later.Time = later.Time.Add(2 * time.Hour)
	if n := len(later.IdleImages()); n != 0 {
		t.Errorf("%d idle after two hours, want it to stay for a day", n)
	}
	short := *later.Desired.Spec
	short.Pools = []spec.Pool{{Path: "/p", ImageRetention: time.Hour}, {Path: "/p", Shared: true}}
	brief := later
	brief.Desired = NewDesired(&short)
	if n := len(brief.IdleImages()); n != 1 {
		t.Errorf("%d idle after two hours in a pool that keeps them for one", n)
	}
	later.Time = later.Time.Add(23 * time.Hour)
	if n := len(later.IdleImages()); n != 1 {
		t.Errorf("%d idle after a day", n)
	}
	busy := later
	busy.Operations = busy.Operations.With("9-1", &Operation{ID: "9-1", Phase: Pending})
	busy = busy.Reindex()
	jumped := later
	jumped.ClockJump = later.Time
	for what, st := range map[string]State{"an operation isn't finished": busy, "a clock jumped": jumped} {
		if n := len(st.IdleImages()); n != 0 {
			t.Errorf("%d idle, though %s", n, what)
		}
	}
	m.must(Command{NoteImages: &NoteImages{Gone: []string{image.Key(), "other"}}})
	if m.st.Images.Len() != 0 {
		t.Error("it is gone and still on record")
	}
}
