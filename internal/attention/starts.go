package attention

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// addStartObstacles lists an adopted guest that may not come back once it is off. An obstacle that its block ignores
// stays as a note if it is certain, and is left out if the block's author may know better.
func (f *finder) addStartObstacles(in *state.Instance) {
	severity := info
	var problems, remedies []string
	for _, o := range planner.StartObstacles(f.State, f.Seen, in) {
		if !o.IsIgnoredBy(f.State.Desired.Index.Instances[in.Address]) {
			severity = warning
		} else if o.Maybe {
			continue
		}
		if problems = append(problems, "it "+o.Problem()); !slices.Contains(remedies, o.Cure) {
			remedies = append(remedies, o.Cure)
		}
	}
	if len(problems) > 0 {
		f.add(keyOf(CannotStart, in.Address, ""), strings.Join(problems, "; "),
			strings.Join(remedies, ". Also, ")).Severity = severity
	}
}
