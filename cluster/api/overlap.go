package api

import (
	"cmp"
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
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended[revision] = time.Now()
	})
}

// endedAgo returns the milliseconds since the apply of a revision ended, rounded up, and 0 while it runs. Where
// no client followed it here, its approval counts. The result is nil when a clock was set back since.
func (s *applySpans) endedAgo(rev *state.Revision) *int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended, known := s.ended[rev.Number]
	switch {
	case known && ended.IsZero():
		return new(int64)
	case !known:
		ended = rev.At
	}
	if ago := time.Since(ended); ago >= 0 {
		return new(ago.Milliseconds() + 1)
	}
	return nil
}

// refuseOverlap returns an error when an approval that nobody has looked at would take back what was applied
// while its command ran. The approval holds for its base only, so no revision can come in after this check.
func (h *Handler) refuseOverlap(a *planner.Approval, u *wire.Unattended) error {
	st := h.Planner.State()
	if u == nil || a.Base != st.Revision || a.Spec == nil && !a.Options.Destroy {
		return nil
	}
	now := inForce(st)
	next := planner.Propose(st, cmp.Or(a.Spec, now), a.Options).Desired.Spec
	ours := differences(byContent(now), byContent(next))
	for _, rev := range st.Revisions.All() {
		if len(ours) == 0 || !slices.Contains(u.Simultaneous, rev.Number) {
			continue
		}
		before := &spec.Spec{} // where its base isn't kept, everything counts as made by it
		after, err := st.SpecOf(rev)
		if base, kept := st.RevisionByNumber(rev.Base); kept && err == nil {
			before, err = st.SpecOf(base)
		}
		if err != nil {
			return err
		}
		if lost := takenBack(before, after, ours); len(lost) > 0 {
			return overlapError(rev, lost)
		}
	}
	return nil
}

// takenBack describes the changes from before to after that are changed again, a line for each block.
func takenBack(before, after *spec.Spec, again []wire.BlockDiff) []string {
	theirs := map[string]wire.BlockDiff{}
	for _, d := range differences(byContent(before), byContent(after)) {
		theirs[d.Address] = d
	}
	var lines []string
	for _, ours := range again {
		other, both := theirs[ours.Address]
		switch {
		case !both:
		case other.Change != "changed" || ours.Change != "changed":
			lines = append(lines,
				fmt.Sprintf("%s was just %s and would be %s", ours.Address, other.Change, ours.Change))
		default:
			if names := commonAttributes(other, ours); names != "" {
				lines = append(lines,
					fmt.Sprintf("%s: %s was just changed and would be changed again", ours.Address, names))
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

// mostOverlaps is how many blocks a refusal names.
const mostOverlaps = 10

func overlapError(rev *state.Revision, lost []string) error {
	e := &wire.Error{Code: CodeConflict, Message: "this would take back what was applied at the same time"}
	e.Detail = []string{fmt.Sprintf("Revision %d is by %s.", rev.Number, rev.By)}
	e.Detail = append(e.Detail, lost[:min(len(lost), mostOverlaps)]...)
	if more := len(lost) - mostOverlaps; more > 0 {
		e.Detail = append(e.Detail, fmt.Sprintf("... and %d more", more))
	}
	e.Detail = append(e.Detail,
		"Nothing was changed. Get those changes into your files (git pull), or apply only your own with -target.",
		"To take them back on purpose, run it again without -auto-approve and confirm the plan.")
	return e
}
