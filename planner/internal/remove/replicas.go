package remove

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// listReplicas adds the replicas that have files on hosts that left the spec. Those of guests that end count as trash.
func listReplicas(given *input.Given, out *draft.Draft, byHost map[spec.Address]*contents) {
	for _, r := range given.State.Replicas.All() {
		var hosts []spec.Address
		for _, f := range r.Files() {
			c := byHost[f.Host]
			if c == nil || slices.Contains(hosts, f.Host) {
				continue
			}
			if hosts = append(hosts, f.Host); out.Terminations[r.Instance] != nil {
				c.trashed = append(c.trashed, r.Instance)
			} else {
				c.replicas = append(c.replicas, string(r.Instance))
			}
		}
	}
}

// warnIfHoldsReplicas reports whether a host stays claimed for the replicas on it, and says so.
func warnIfHoldsReplicas(out *draft.Draft, h *fleet.Host, held []string) bool {
	if len(held) == 0 {
		return false
	}
	m := plan.Message{Code: plan.CodeHostHoldsReplicas, Address: h.Address(),
		Summary: fmt.Sprintf("%s left the spec with the replica of %s", h.Name(), phrase.List(held, 8)),
		Detail: []string{
			"It stays claimed until each is complete on another host or given up, and its files have left the trash.",
			"`novaplan status` shows how far the copies are.",
		}}
	if isSilent(h) {
		m.Detail = append(m.Detail, adviseGone(h))
	}
	out.Warn(m)
	return true
}
