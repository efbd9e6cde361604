package schedule

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Questions returns the call that would get the missing answers of the external scheduler, or nil if none is missing.
func (pk *Picker) Questions() *external.Call {
	open := pk.given.Scheduler.Questions()
	if len(open) == 0 {
		return nil
	}
	block := &pk.given.Spec.Scheduler
	timeout := cmp.Or(block.ExternalTimeout, spec.DefaultExternalTimeout)
	return &external.Call{
		URL: block.External, Timeout: min(timeout, spec.MaxExternalTimeout),
		Version: external.Version, Fleet: pk.given.Spec.Fleet, Requests: open,
		Candidates: fleet.Current(pk.given, pk.hosts).Candidates(),
	}
}

// Failures returns an error for each filter or weigher of the spec that failed so far, and for an external scheduler
// whose answers are missing.
//
// They block the plan, except an evacuation and that of the drift controller: a broken rule must not keep other guests
// from being started. Such a plan places nothing on a host for which a rule failed.
func (pk *Picker) Failures() (all []plan.Message) {
	repairs := pk.given.Options.Unasked && pk.given.Desired.Proposal == nil || pk.given.IsEvacuation()
	for _, f := range pk.given.Scheduler.Failures() {
		m := describeFailure(f)
		m.Blocks = !repairs
		all = append(all, m)
	}
	if len(pk.given.Scheduler.Questions()) > 0 {
		all = append(all, plan.Message{
			Code: plan.CodeScheduler, Summary: "the external scheduler wasn't asked about this plan",
			Source: pk.given.Spec.Scheduler.Source, Blocks: true,
		})
	}
	return all
}

func describeFailure(f placement.Failure) plan.Message {
	m := plan.Message{Code: plan.CodeScheduler, Address: f.Instance, Source: f.Source}
	switch {
	case f.Instance == "":
		m.Summary = fmt.Sprintf("%s is invalid: %s", f.Rule, f.Problem)
	case f.Host == "":
		m.Summary = fmt.Sprintf("%s failed for %s: %s", f.Rule, f.Instance, f.Problem)
		m.Detail = []string{"No host is chosen without its answer. To do without it, remove external from the " +
			"scheduler block."}
	default:
		m.Summary = fmt.Sprintf("%s failed for %s on %s: %s", f.Rule, f.Instance, f.Host, f.Problem)
		if f.Inputs != "" {
			m.Detail = []string{"There, " + f.Inputs + "."}
		}
		if f.IsAboutValue {
			m.Detail = append(m.Detail,
				"A missing key is null. Test for it first, or give a fallback with coalesce or try.")
		}
	}
	return m
}
