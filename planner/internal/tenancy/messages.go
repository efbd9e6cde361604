package tenancy

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// RestateHostProblems replaces, in a tenant's plan, the messages of survey.Hosts. A tenant can't repair a host, so it
// sees only the unreachable hosts of its own guests, and errors that block every plan.
func RestateHostProblems(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if !given.IsTenant() {
		return
	}
	out.Errors = slices.DeleteFunc(out.Errors, func(m plan.Message) bool { return !m.Blocks })
	out.Warnings, hosts.LeftOut = nil, nil
	for _, h := range hosts.All {
		if h.Reachable {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(given.InstancesOn(h.Address())), func(in *state.Instance) bool {
			return !given.Owns(in.Address)
		})
		if len(own) == 0 {
			continue
		}
		hosts.LeaveOut(given, h)
		out.Warn(plan.Message{Code: plan.CodeHostUnreachable, Address: h.Address(),
			Summary: fmt.Sprintf("%s can't be looked at: %s left alone", h.Name(),
				phrase.Count(len(own), "guest of this stack is", "guests of this stack are")),
			Detail: []string{"The fleet's operators can tell more."}})
	}
}

// DropForeignMessages removes the messages about other stacks' instances, volumes and snapshots, so that one stack's
// trouble neither shows in another's plan nor blocks it.
func DropForeignMessages(given *input.Given, out *draft.Draft) {
	isForeign := func(m plan.Message) bool {
		if kind := m.Address.Kind(); kind != "instance" && kind != "volume" && kind != "snapshot" {
			return false
		}
		forOperators := m.Code == plan.CodeUnknownDomain && !given.IsTenant()
		return !given.Owns(m.Address) && !given.Evicts(m.Address) && !forOperators
	}
	out.Errors, out.Warnings = slices.DeleteFunc(out.Errors, isForeign), slices.DeleteFunc(out.Warnings, isForeign)
}
