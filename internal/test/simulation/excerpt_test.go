package simulation

import (
	"slices"

	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// excerptEvery is how many looks share one checkExcerpt, which takes two plans.
const excerptEvery = 8

// checkExcerpt checks I10 for the status of one guest, the next in turn: unless it has a gap, an excerpt shows the same
// of it and its host as the whole fleet does.
func (s *simulation) checkExcerpt(whole attention.Input) {
	st, turn := whole.State, s.counts.Looks/excerptEvery
	if s.healed || s.counts.Looks%excerptEvery != 0 || len(st.Whole().Instances) == 0 {
		return
	}
	guest := st.Whole().Instances[turn%len(st.Whole().Instances)].Address
	hosts := st.HostsAmong([]spec.Address{guest})
	about, neighbours := append(hosts, guest), []spec.Address{guest}
	for _, host := range hosts {
		neighbours = append(neighbours, st.Residents(host)...)
	}
	look := func(in attention.Input) (items []string, hasGap bool) {
		opts := drift.RepairOptions(st.Settings)
		opts.Leave, opts.About = append(opts.Leave, plan.ReasonBackup), neighbours
		in.Gaps = drift.Gaps(in.State, planner.Compute(in.State, in.Seen, in.Now, opts), drift.TriesOf(in.State))
		for _, item := range attention.Find(in).Items {
			if slices.Contains(about, spec.Address(item.Subject)) {
				items = append(items, item.Subject+": "+item.Problem)
			}
		}
		return items, slices.ContainsFunc(in.Gaps, func(g drift.Gap) bool {
			return slices.Contains(about, g.Address) || slices.Contains(about, g.Drains)
		})
	}
	part, ok := whole, false
	part.State, part.Seen, ok = planner.Excerpt(st, whole.Seen, about)
	if !ok {
		return
	}
	if got, hasGap := look(part); !hasGap {
		if want, _ := look(whole); !slices.Equal(got, want) {
			s.failf("I10: an excerpt about %s shows %q, and the whole fleet %q", guest, got, want)
		}
	}
}
