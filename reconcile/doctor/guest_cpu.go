package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// checkGuestCPUs reports the guests that still run with invtsc, which earlier versions gave them. The record keeps the
// feature after a reboot has dropped it, so it only tells which domains to read.
func (c *checker) checkGuestCPUs(ctx context.Context) []planner.Check {
	suspects := map[spec.Address][]*state.Instance{}
	for _, in := range c.State.Instances.All() {
		if _, answered := c.infos[in.Host]; answered && strings.Contains(in.CPU, "invtsc") {
			suspects[in.Host] = append(suspects[in.Host], in)
		}
	}
	perHost := make([][]planner.Check, len(c.Spec.Hosts))
	loop.Parallel(len(perHost), c.Parallel, func(i int) {
		if s := &c.Spec.Hosts[i]; len(suspects[s.Address]) > 0 {
			perHost[i] = c.checkInvariantTSC(ctx, s, suspects[s.Address])
		}
	})
	return slices.Concat(perHost...)
}

func (c *checker) checkInvariantTSC(ctx context.Context, s *spec.Host, suspects []*state.Instance) []planner.Check {
	warn := func(detail, fix string) []planner.Check {
		return []planner.Check{newCheck(s, "guest cpu", planner.CheckWarning, detail, fix)}
	}
	h, err := c.hosts.Connect(ctx, s)
	if err != nil {
		return warn(err.Error(), "")
	}
	domains, err := timed.Wrap(h, timed.Limits{Call: c.Timeout}).ListDomains(ctx)
	if err != nil {
		return warn(err.Error(), "")
	}
	stuck := map[string]bool{}
	for _, d := range domains {
		stuck[d.UUID] = d.InvariantTSC && d.Power.Active()
	}
	var names, fixes []string
	for _, in := range suspects {
		if name := string(in.Address); stuck[in.UUID] {
			fix := cmp.Or(planner.Objection(c.State, in, plan.AskReboot), advise.Command("reboot %s", name))
			names, fixes = append(names, name), append(fixes, fix)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return warn(phrase.AndMore(names[0], len(names)-1)+" can't move live until a reboot drops the CPU feature invtsc",
		strings.Join(fixes, "\n"))
}
