package edits

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Scheduler adds a line for each filter and weigher of the spec that is added, edited or removed, and for the external
// scheduler. These need no operation, but a plan that says "no changes" would hide them.
func Scheduler(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || given.Options.Destroy {
		return
	}
	was, is := rulesOf(&given.Desired.Base.Spec.Scheduler), rulesOf(&given.Spec.Scheduler)
	showHardware(given, out)
	for _, r := range is {
		if at := slices.IndexFunc(was, r.hasSameAddress); at >= 0 {
			showRule(out, r.address, "edited", was[at].settings, r.settings)
		} else {
			showRule(out, r.address, "added", nil, r.settings)
		}
	}
	for _, r := range was {
		if !slices.ContainsFunc(is, r.hasSameAddress) {
			showRule(out, r.address, "removed", r.settings, nil)
		}
	}
}

// rule is a part of a scheduler block that has a line of its own.
type rule struct {
	address  spec.Address
	settings map[string]string // in HCL, by the names in ruleSettings
}

var ruleSettings = []string{
	"condition", "error_message", "value", "external", "external_timeout", "multiplier",
	"make_room", "loss", "on_failure", "strategy", "by", "max_moves", "interval",
	"cpu_dedicated_set", "cpu_shared_set", "reserved_huge_pages", "device_spec", "devices",
}

func (r rule) hasSameAddress(other rule) bool { return r.address == other.address }

func rulesOf(s *spec.Scheduler) (rules []rule) {
	rules = append(maintenanceRules(s), aliasRules(s)...)
	for _, f := range s.OwnFilters {
		rules = append(rules, rule{spec.NewAddress("filter", f.Name), map[string]string{
			"condition": hcltext.Expr(f.Condition), "error_message": hcltext.Expr(f.Message),
		}})
	}
	for _, w := range s.OwnWeighers {
		rules = append(rules, rule{spec.NewAddress("weigher", w.Name), map[string]string{
			"value": hcltext.Expr(w.Value), "multiplier": hcltext.Number(w.Multiplier),
		}})
	}
	if s.External == "" {
		return rules
	}
	settings := map[string]string{"external": hcltext.Quote(spec.WithoutLogins(s.External))}
	if s.ExternalTimeout != 0 {
		settings["external_timeout"] = s.ExternalTimeout.String()
	}
	if m, named := s.Multipliers[spec.ExternalName]; named {
		settings["multiplier"] = hcltext.Number(m)
	}
	return append(rules, rule{spec.NewAddress("scheduler", spec.ExternalName), settings})
}

func maintenanceRules(s *spec.Scheduler) (rules []rule) {
	if s.MakeRoom {
		rules = append(rules, rule{"scheduler.make_room", map[string]string{"make_room": "true"}})
	}
	if v := s.Survive; v != nil {
		rules = append(rules, rule{"scheduler.survive",
			map[string]string{"loss": string(v.Loss), "on_failure": cmp.Or(v.OnFailure, "warn")}})
	}
	if r := s.Rebalance; r != nil {
		rules = append(rules, rule{"scheduler.rebalance", map[string]string{
			"strategy": string(cmp.Or(r.Strategy, spec.Spread)), "by": string(cmp.Or(r.By, spec.ByPromise)),
			"max_moves": strconv.Itoa(r.MaxMoves),
			"interval":  phrase.Duration(cmp.Or(r.Interval, spec.DefaultRebalanceInterval)),
		}})
	}
	return rules
}

func showRule(out *draft.Draft, a spec.Address, verb string, was, is map[string]string) {
	var edits []plan.AttributeChange
	for _, name := range ruleSettings {
		if was[name] != is[name] {
			edits = append(edits,
				plan.AttributeChange{Name: name, Old: cmp.Or(was[name], "none"), New: cmp.Or(is[name], "none")})
		}
	}
	if a != "scheduler.rebalance" {
		verb += "; instances stay where they are"
	}
	if len(edits) > 0 {
		out.AddChange(&plan.Change{
			Address: a, Name: a.Short(), Action: plan.ActUpdate, Attributes: edits,
			Reason: state.Reason{Code: plan.ReasonSettings, Message: verb},
		})
	}
}
