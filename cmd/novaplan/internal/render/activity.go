package render

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// activitySection describes the other command that is running, if any.
func activitySection(s *wire.Status) string {
	a := s.Activity
	if a == nil {
		return ""
	}
	flight := Count(a.Operations, "operation") + " in flight"
	if a.Since.IsZero() {
		return fmt.Sprintf("novaplan %s (pid %d) has %s.\n", a.Command, a.PID, flight)
	}
	article := "A"
	if slices.Contains([]byte("aeiou"), (a.Command + "x")[0]) {
		article = "An"
	}
	return fmt.Sprintf("%s %s is running (pid %d, since %s): %s.\n",
		article, a.Command, a.PID, a.Since.Local().Format("15:04:05"), flight)
}

// isTransient reports whether an instance leaves a state by itself.
func isTransient(name string) bool {
	return name == "building" || slices.ContainsFunc(state.Actions(), func(a state.Action) bool {
		return name != "" && a.Activity() == name
	})
}
