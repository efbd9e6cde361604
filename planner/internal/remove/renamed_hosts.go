package remove

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// renames maps each host that left the spec to the host of the spec that it seems to be now.
type renames map[*fleet.Host]*fleet.Host

// findRenamed returns the host of the spec that a removed host seems to be: the same machine or, if that cannot be
// observed, a new host with the same URI.
func findRenamed(given *input.Given, hosts *fleet.Hosts, gone *fleet.Host) *fleet.Host {
	if now := hosts.SameMachine(gone); now != nil {
		return now
	}
	was := given.Base().Index.Hosts[gone.Address()]
	if was == nil || was.URI == "" {
		return nil
	}
	for _, h := range hosts.All[:len(given.Spec.Hosts)] {
		if h.Recorded == nil && h.Spec.URI == was.URI && (h.Observed == nil || !h.Observed.Reachable) {
			return h
		}
	}
	return nil
}

// refuseRenamed refuses to release hosts that seem to be in the spec under another address, because that would remove
// their claim. A block that was renamed as a whole is reported once.
func refuseRenamed(hosts *fleet.Hosts, out *draft.Draft, renamed renames) {
	reported := map[spec.Address]bool{}
	for _, gone := range hosts.All {
		now := renamed[gone]
		if now == nil {
			continue
		}
		from, to, is := gone.Address(), now.Address(), "is the same machine"
		if key := strings.TrimPrefix(string(from), string(from.Block())); key != "" && from.Block() != to.Block() &&
			to == to.Block()+spec.Address(key) {
			from, to, is = from.Block(), to.Block(), "has the same machines"
		}
		if reported[to] {
			continue
		}
		reported[to] = true
		out.Fail(plan.Message{Code: plan.CodeHostRenamed, Address: to, Source: now.Spec.Source, Blocks: true,
			Summary: fmt.Sprintf("%s is gone and %s %s: was it renamed?", from, to, is),
			Detail: []string{
				"If so, add:", "", "moved {", fmt.Sprintf("  from = %s", from), fmt.Sprintf("  to   = %s", to), "}", "",
				"If they are two machines, give one its own host_uuid in libvirtd.conf or virtqemud.conf.",
			}})
	}
}
