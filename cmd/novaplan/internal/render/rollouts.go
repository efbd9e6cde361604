package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// writeRollouts writes the waves in which guests restart, and what each has to show before the next.
func (t *planText) writeRollouts() {
	const mostRollouts = 10
	for n, r := range t.p.Rollouts {
		if n == mostRollouts {
			t.line("... and %s; -o json has all.", Count(len(t.p.Rollouts)-n, "more rollout"))
			break
		}
		guests, widest := 0, 0
		for _, wave := range r.Waves {
			guests, widest = guests+len(wave), max(widest, len(wave))
		}
		t.line("Rollout of %s: %s in %s, %d at a time, about %s.",
			Printable(r.Scope), Count(guests, "guest"), Count(len(r.Waves), "wave"), widest, Duration(r.Seconds))
		t.line("  %s", Printable(listWaves(r.Waves)))
		if text := describeWatch(r); text != "" {
			t.line("  %s", Printable(text))
		}
	}
	if len(t.p.Rollouts) > 0 {
		t.b.WriteByte('\n')
	}
}

// listWaves names the guests of the first waves.
func listWaves(waves [][]string) string {
	const mostWaves, mostGuests = 4, 3
	var parts []string
	for n, wave := range waves[:min(len(waves), mostWaves)] {
		parts = append(parts, fmt.Sprintf("%d: %s", n+1, phrase.List(wave, mostGuests)))
	}
	if len(waves) > mostWaves {
		parts = append(parts, "...")
	}
	return strings.Join(parts, "; ")
}

func describeWatch(r wire.Rollout) string {
	if len(r.Checks) == 0 && r.MinHealthySeconds == 0 {
		return ""
	}
	if len(r.Checks) == 0 {
		return fmt.Sprintf("Each must run for %s.", Duration(r.MinHealthySeconds))
	}
	check := r.Checks[0]
	if len(r.Checks) > 1 {
		check = "the checks of its block"
	}
	text := fmt.Sprintf("Each has %s to get ready (%s)", Duration(r.DeadlineSeconds), check)
	if r.MinHealthySeconds > 0 {
		text += ", and must stay so for " + Duration(r.MinHealthySeconds)
	}
	if r.AutoRevert {
		return text + ". The first that fails halts the rest, and goes back."
	}
	return text + ". The first that fails halts the rest."
}
