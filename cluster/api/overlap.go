package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Two applies that run at the same time come from folders that may not know of each other. The later one would
// take back what the earlier one made, and with -auto-approve nobody sees that in its plan.

// applySpans remembers until when the applies that made the kept revisions were followed by their clients.
type applySpans struct {
	mu    sync.Mutex
	ended map[uint64]time.Time // by revision; zero while the apply runs
}

// begin notes that an apply made a revision, and returns the function that notes its end.
func (s *applySpans) begin(st state.State, revision uint64) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		s.ended = map[uint64]time.Time{}
	}
	maps.DeleteFunc(s.ended, func(n uint64, _ time.Time) bool {
		_, kept := st.RevisionByNumber(n)
		return !kept
	})
	s.ended[revision] = time.Time{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended[revision] = time.Now()
	}
}

// ranSince reports whether a revision was approved, or its apply still ran, at some time between began and now.
func (s *applySpans) ranSince(rev *state.Revision, began time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ended, known := s.ended[rev.Number]; known {
		return ended.IsZero() || ended.After(began)
	}
	// After a clock was set back the record's time lies in the future, and says nothing about the order.
	return rev.At.After(began) && rev.At.Before(time.Now())
}

// overlapping returns the revisions that a command can't have known of, and those after them, oldest first.
func (s *applySpans) overlapping(st state.State, firstBase uint64, began time.Time) []*state.Revision {
	var found []*state.Revision
	for _, rev := range st.Revisions.All() {
		if len(found) > 0 || rev.Number > firstBase || s.ranSince(rev, began) {
			found = append(found, rev)
		}
	}
	return found
}

// refuseOverlap returns an error when an approval that nobody has looked at would take back what was applied
// while its command ran. The approval holds for its base only, so no revision can come in after this check.
func (h *Handler) refuseOverlap(a *planner.Approval, u *wire.Unattended, arrived time.Time) error {
	st := h.Planner.State()
	if u == nil || a.Base != st.Revision || a.Spec == nil && !a.Options.Destroy {
		return nil
	}
	others := h.spans.overlapping(st, u.FirstBase, arrived.Add(-time.Duration(u.RunningMS)*time.Millisecond))
	if len(others) == 0 {
		return nil
	}
	before := &spec.Spec{} // where the revision before them isn't kept, everything counts as theirs
	if rev, ok := st.RevisionByNumber(others[0].Base); ok {
		var err error
		if before, err = st.SpecOf(rev); err != nil {
			return err
		}
	}
	now, wanted := inForce(st), a.Spec
	if wanted == nil {
		wanted = now
	}
	lost := takenBack(before, now, planner.Propose(st, wanted, a.Options).Desired.Spec)
	if len(lost) == 0 {
		return nil
	}
	return overlapError(others, lost)
}

// takenBack describes the changes from before to now that next changes again, a line for each block.
func takenBack(before, now, next *spec.Spec) []string {
	before, now, next = byContent(before), byContent(now), byContent(next)
	theirs := map[string]wire.BlockDiff{}
	for _, d := range differences(before, now) {
		theirs[d.Address] = d
	}
	var lines []string
	for _, ours := range differences(now, next) {
		other, both := theirs[ours.Address]
		switch {
		case !both:
		case other.Change != ours.Change:
			lines = append(lines, fmt.Sprintf("%s was just %s and would be %s", ours.Address, other.Change, ours.Change))
		default:
			if names := commonAttributes(other, ours); names != "" {
				lines = append(lines, fmt.Sprintf("%s: %s was just changed and would be changed again", ours.Address, names))
			}
		}
	}
	return lines
}

func commonAttributes(a, b wire.BlockDiff) string {
	var names []string
	for _, x := range a.Attributes {
		if slices.ContainsFunc(b.Attributes, func(y wire.Attribute) bool { return x.Name == y.Name }) {
			names = append(names, x.Name)
		}
	}
	return strings.Join(names, ", ")
}

// byContent returns s without what differs between two checkouts of the same files: where local images lie, and
// whether one from a URL was downloaded there.
func byContent(s *spec.Spec) *spec.Spec {
	c := *s
	c.Images = slices.Clone(s.Images)
	for i := range c.Images {
		image := &c.Images[i]
		if spec.IsURL(image.Location) {
			image.Digest = ""
		} else {
			image.Location = image.Wording()
		}
	}
	return &c
}

// mostOverlaps is how many blocks, and how many revisions, a refusal names.
const mostOverlaps = 10

func overlapError(others []*state.Revision, lost []string) error {
	e := &wire.Error{Code: CodeConflict, Message: "this would take back what was applied at the same time"}
	for _, rev := range others[:min(len(others), mostOverlaps)] {
		e.Detail = append(e.Detail, fmt.Sprintf("Revision %d is by %s.", rev.Number, rev.By))
	}
	e.Detail = append(e.Detail, lost[:min(len(lost), mostOverlaps)]...)
	if more := len(lost) - mostOverlaps; more > 0 {
		e.Detail = append(e.Detail, fmt.Sprintf("... and %d more", more))
	}
	e.Detail = append(e.Detail,
		"Nothing was changed. Get those changes into your files (git pull), or apply only your own with -target.",
		"To take them back on purpose, run it again without -auto-approve and confirm the plan.")
	return e
}
