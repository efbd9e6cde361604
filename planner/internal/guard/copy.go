package guard

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
)

// IsCopyable reports whether an instance's domain was observed on its host, so that its disk can be copied. That of
// an instance which this plan freezes can't.
func IsCopyable(hosts *fleet.Hosts, out *draft.Draft, in *state.Instance) bool {
	h := hosts.Get(in.Host)
	return h != nil && h.Reachable && in.Phase != state.Frozen &&
		!slices.ContainsFunc(out.Freeze, func(f state.Freeze) bool { return f.Instance == in.Address }) &&
		slices.ContainsFunc(h.Observed.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
}
