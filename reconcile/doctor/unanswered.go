package doctor

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// unlessUnanswered returns a check that has ended with err. If that is for want of an answer, nothing is known of the
// check's subject, so its explanation and its fix are replaced.
func (c *checker) unlessUnanswered(err error, check planner.Check) planner.Check {
	lost := hypervisor.IsUnanswered(err) ||
		errors.Is(err, context.DeadlineExceeded)
	if !lost || hypervisor.FailedSubdriver(err) != "" {
		return check
	}
	check.Detail, check.Fix = "not checked: "+hypervisor.UnreachableReason(err), "run `novaplan doctor` again"
	if stage := hypervisor.TimedOut(err); stage != "" {
		check.Fix = stage.Advice()
	}
	c.unanswered.Store(check, nil)
	return check
}

func (c *checker) isUnanswered(check planner.Check) bool {
	_, ok := c.unanswered.Load(check)
	return ok
}

// checkObserved reports a host that couldn't be observed, which would only be waited for again. checkDrivers knows
// more about a failed driver.
func (c *checker) checkObserved(s *spec.Host) []planner.Check {
	seen := c.Observed.Hosts[s.Address]
	if seen == nil || seen.Reachable || seen.FailedDriver != "" {
		return nil
	}
	detail, fix := seen.Error, "virsh -c "+advise.Quote(s.URI)+" version"
	switch advice := hypervisor.Stage(seen.TimedOut).Advice(); {
	case seen.IsSlow():
		detail, fix = "it "+seen.Trouble()+": "+detail, advice
	case seen.TimedOut != "":
		fix += "\nif that works, " + advice
	}
	return []planner.Check{newCheck(s, "reachable", statusOf(attention.HostSilent), detail, fix)}
}
