package convert

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func fromSurvival(s *plan.Survival) *wire.Survival {
	if s == nil {
		return nil
	}
	return &wire.Survival{
		Loss: string(s.Loss), Checked: s.Checked, Failing: append([]string{}, s.Failing...), Bound: s.Bound,
		Local: s.Local, OnReplica: s.OnReplica,
	}
}

func fromBalance(b *plan.Balance) *wire.Balance {
	if b == nil {
		return nil
	}
	return &wire.Balance{
		Strategy: string(b.Strategy), By: string(b.By), Before: b.Before, After: b.After,
		Hosts: Each(b.Hosts, func(h *plan.HostBalance) wire.HostBalance {
			return wire.HostBalance{Host: string(h.Host), Before: wire.Share(h.Before), After: wire.Share(h.After)}
		}),
	}
}

func fromWaves(waves []plan.Wave) (all []wire.Wave) {
	text := func(a *spec.Address) string { return string(*a) }
	for _, w := range waves {
		all = append(all, wire.Wave{
			Hosts: Each(w.Hosts, text), Moves: w.Moves, Stops: Each(w.Stops, text), Stay: w.Stay,
		})
	}
	return all
}

// FromCapacity converts a capacity to wire form.
func FromCapacity(c *plan.Capacity) *wire.Capacity {
	return &wire.Capacity{
		FormatVersion: wire.CapacityFormat, Pool: c.Pool, Survival: *fromSurvival(&c.Survival),
		Flavors: Each(c.Flavors, func(f *plan.FlavorCapacity) wire.FlavorCapacity {
			return wire.FlavorCapacity(*f)
		}),
		Warnings: Each(c.Warnings, FromMessage),
	}
}

// FromFailover converts a failover to wire form, and only counts its guests.
func FromFailover(f *plan.Failover) wire.Failover {
	out := wire.Failover{
		Host: string(f.Host), Name: f.Name, Obstacles: f.Obstacles, Total: len(f.Guests), Waiting: map[string]int{},
	}
	for _, g := range f.Guests {
		out.FirmwareAge = max(out.FirmwareAge, int(g.FirmwareAge.Seconds()))
		if g.LacksFirmware {
			out.NoFirmware++
		}
		if g.To != "" {
			out.Back++
		} else {
			out.Waiting[g.Outcome]++
		}
	}
	return out
}

// FromGuestFailover converts one guest of a failover to wire form.
func FromGuestFailover(g *plan.GuestFailover) wire.GuestFailover {
	return wire.GuestFailover{
		Address: string(g.Address), Priority: g.Priority, Outcome: g.Outcome, To: g.To, Detail: g.Detail,
	}
}

// FromRoll converts the progress of a roll to wire form.
func FromRoll(result planner.RollResult) wire.Roll {
	r := result.Roll
	if r == nil {
		r = &state.Roll{}
	}
	return wire.Roll{
		Version: r.Version, By: r.By, Began: r.Began, NoReboot: r.NoReboot, NoRebalance: r.NoRebalance,
		Named: Each(r.Named, func(a *spec.Address) string { return string(*a) }),
		Hosts: Each(r.Hosts, func(h *state.RollHost) wire.RollHost {
			return wire.RollHost{
				Name: h.Host.Name, URI: h.Host.URI, Wave: h.Wave, Stage: string(h.Stage),
				Waits: result.Waits[h.Host.Name],
			}
		}),
	}
}

// FromPlaced converts the record of how an instance came to its host.
func FromPlaced(p *state.Placement) *wire.Placed {
	out := &wire.Placed{At: p.At, Request: p.Request}
	if d := p.Decision; d != nil {
		out.Placement = &wire.Placement{
			Host: d.Host, Candidates: d.Candidates,
			Rejections: Each(d.Rejections, func(r *state.Rejection) wire.Rejection {
				return wire.Rejection{Filter: r.Filter, Hosts: r.Hosts, Cause: placement.Cause(r.Filter), Example: r.Example}
			}),
			Ranked: Each(d.Best, func(h *state.Weighed) wire.RankedHost {
				return wire.RankedHost{Host: h.Host, Weight: h.Weight,
					Parts: Each(h.Parts, func(p *state.WeightPart) wire.WeightPart { return wire.WeightPart(*p) })}
			}),
		}
	}
	return out
}
