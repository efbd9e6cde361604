package api

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maxNamedHosts limits the names in the options of one plan, each of which is compared with every host.
const maxNamedHosts = 2000

// parseMaintenance validates and converts the options of what-ifs, rebalances and rolls.
func parseMaintenance(o wire.Options, opts *plan.Options) error {
	invalid := func(format string, args ...any) error {
		return &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(format, args...)}
	}
	opts.MakeRoom, opts.Lose, opts.Drain = o.MakeRoom, asNames(o.Lose), asNames(o.Drain)
	opts.NoCompare = o.NoCompare
	named := len(o.Lose) + len(o.Drain)
	if r := o.Rebalance; r != nil {
		opts.Rebalance = &spec.Rebalance{
			Strategy: spec.Strategy(r.Strategy), By: spec.Measure(r.By), Gain: r.Gain, MaxMoves: r.MaxMoves,
		}
		switch {
		case !slices.Contains([]spec.Strategy{"", spec.Spread, spec.Pack}, opts.Rebalance.Strategy):
			return invalid("rebalance: the strategy is spread or pack, not %.20q", r.Strategy)
		case !slices.Contains([]spec.Measure{"", spec.ByPromise, spec.ByLoad}, opts.Rebalance.By):
			return invalid("rebalance: by is promised or load, not %.20q", r.By)
		case r.Gain < 0 || r.Gain > 100 || r.MaxMoves < 0:
			return invalid("rebalance: the gain is a percentage up to 100, and the limit on moves isn't negative")
		}
	}
	if r := o.Roll; r != nil {
		opts.Roll = &plan.RollOptions{
			Continue: r.Continue, Hosts: asNames(r.Hosts), Max: r.Max, StopUnmovable: r.StopUnmovable,
			AllowForeign: r.AllowForeign,
		}
		if named += len(r.Hosts); r.Max < 0 || r.Max > maxNamedHosts {
			return invalid("roll: max is from 1 to %d hosts, or 0 for no limit", maxNamedHosts)
		}
	}
	if named > maxNamedHosts {
		return invalid("the options name %d hosts, and the most is %d: name zones or blocks", named, maxNamedHosts)
	}
	if opts.IsMaintenance() &&
		(o.Rebalance != nil && o.Roll != nil || o.Destroy || len(o.Asks)+len(o.Target)+len(o.Exclude) > 0) {
		return invalid("a rebalance or a roll is a plan of its own, without the other, asks, targets or destroy")
	}
	return nil
}

func asNames(written []string) (names []spec.Address) {
	for _, name := range written {
		names = append(names, spec.Address(name))
	}
	return names
}
