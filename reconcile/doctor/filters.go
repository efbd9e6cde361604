package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// FilterComparer is implemented by hosts whose network filters can be changed by hand. CompareFilters returns a clause
// that says how the filters of a running domain differ from those of its NICs, or "".
type FilterComparer interface {
	CompareFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) (string, error)
}

// checkFilters reports the running guests whose traffic isn't filtered as recorded. That takes calls for each guest,
// which is why plans don't look.
func (c *checker) checkFilters(ctx context.Context, s *spec.Host) (checks []planner.Check) {
	h, _ := c.hosts.Connect(ctx, s) // checkHost has reported a failure.
	comparer, can := h.(FilterComparer)
	seen := c.Observed.Hosts[s.Address]
	if !can || seen == nil || seen.Gaps.NoFilters || c.State.Desired == nil {
		return nil
	}
	for i := range seen.Domains {
		d := &seen.Domains[i]
		in, ok := c.State.Instances.Get(string(d.Address))
		if !ok || in.UUID != d.UUID || d.Power != observed.PowerRunning || c.State.Busy(in.Address) != nil {
			continue
		}
		nics, _ := operation.NICsOf(c.State.Desired, in, in.Host) // Plans report a network that doesn't fit.
		nics = slices.DeleteFunc(nics, func(n hypervisor.NIC) bool {
			return n.Filter == nil || d.LiveMACs != nil && !slices.Contains(d.LiveMACs, n.MAC)
		})
		asking, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, c.Timeout))
		difference, err := comparer.CompareFilters(asking, in.UUID, nics)
		cancel()
		if err != nil {
			return append(checks, c.unlessUnanswered(err, newCheck(s, "filters", planner.CheckWarning, err.Error(), "")))
		}
		if difference != "" {
			reboot := "novaplan reboot " + advise.Quote(in.Address)
			fix := cmp.Or(planner.Objection(c.State, in, plan.AskReboot), reboot)
			checks = append(checks, newCheck(s, "filters", planner.CheckWarning,
				fmt.Sprintf("%s: %s", in.Address, difference), fix))
		}
	}
	return checks
}
