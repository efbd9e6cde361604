package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updateSecurity plans to change the traffic filters of an instance without interrupting its guest.
func (u *Updater) updateSecurity(inst *fleet.Instance) {
	if port.IsSecurityCurrent(u.given, inst.Want, inst.Have) {
		return
	}
	build := *inst.Have
	port.ReapplySecurity(u.given, inst.Want, &build)
	diffs := diffSecurity(inst.Have, &build)
	if len(diffs) == 0 || len(inst.Want.NICs) != len(inst.Have.NICs) {
		return
	}
	if inst.Domain != nil && inst.Domain.Power == observed.PowerSaved && !sameFilteredNICs(inst.Have, &build) {
		guard.ReportWrongPower(u.draft, inst, "have its network filters changed", "running or stopped")
		return
	}
	reason := state.Reason{Code: plan.ReasonSecurity, Message: "its network filters changed"}
	for _, j := range u.draft.JobsOf(inst.Address()) {
		if j.Op.Action == state.Redefine && !j.Approved { // One redefinition covers all changes.
			j.Op.Build = &build
			j.Change.Attributes = append(j.Change.Attributes, diffs...)
			return
		}
	}
	j := u.draft.Act(inst, state.Redefine, plan.ActUpdate, reason)
	j.Change.Attributes, j.Change.Details = diffs, []string{"no interruption"}
	j.Op.Build = &build
}

// diffSecurity lists the traffic that is newly allowed or no longer allowed.
func diffSecurity(have, want *state.Instance) []plan.AttributeChange {
	had := have.Security
	if had == nil {
		had = &state.Security{}
	}
	var diffs []plan.AttributeChange
	for i := range want.NICs {
		was, now := have.NICs[i], want.NICs[i]
		if a, b := have.Guards(was), want.Guards(now); a != b {
			diffs = append(diffs, plan.AttributeChange{
				Name: now.Name + " port_security", Old: fmt.Sprint(a), New: fmt.Sprint(b),
			})
		}
		if a, b := describeAllow(was), describeAllow(now); a != b && want.Guards(now) &&
			(have.Guards(was) || now.Allow != "") {
			diffs = append(diffs, plan.AttributeChange{Name: now.Name + " allow", Old: a, New: b})
		}
		if !sameAddresses(was.Allowed, now.Allowed) {
			diffs = append(diffs, plan.AttributeChange{
				Name: now.Name + " allowed_addresses", Old: was.Allowed, New: now.Allowed,
			})
		}
	}
	if have.Security == want.Security {
		return diffs // The block leaves the rules as they are.
	}
	if had.Closed != want.Security.Closed {
		diffs = append(diffs, plan.AttributeChange{
			Name: "passes", Old: describeAllowed(had), New: describeAllowed(want.Security),
		})
	} else {
		diffs = append(diffs, diffRules(canonicalRules(had.Rules), want.Security.Rules)...)
	}
	if len(diffs) == 0 && had.Unsure {
		diffs = []plan.AttributeChange{{Name: "security_groups", Old: "not known", New: "as written"}}
	}
	return diffs
}

func describeAllow(n state.NIC) string {
	if !n.Strict {
		return "all"
	}
	return cmp.Or(n.Allow, "none")
}

func diffRules(had, want []string) []plan.AttributeChange {
	const open, closed = "open", "closed"
	return truncateRules(append(rulesOnlyIn(want, had, closed, open), rulesOnlyIn(had, want, open, closed)...))
}

// maxRules is the number of rules that a plan lists in full.
const maxRules = 5

func describeAllowed(s *state.Security) string {
	switch {
	case !s.Closed:
		return "all traffic (no security group)"
	case len(s.Rules) == 0:
		return "no traffic"
	}
	return "only traffic matching " + phrase.List(s.Rules, maxRules)
}

// rulesOnlyIn lists the rules of a that b doesn't have.
func rulesOnlyIn(a, b []string, old, now string) []plan.AttributeChange {
	var diffs []plan.AttributeChange
	for _, rule := range a {
		if !slices.Contains(b, rule) {
			diffs = append(diffs, plan.AttributeChange{Name: rule, Old: old, New: now})
		}
	}
	return diffs
}

// truncateRules keeps the first changes and counts the others.
func truncateRules(diffs []plan.AttributeChange) []plan.AttributeChange {
	if len(diffs) <= maxRules+1 {
		return diffs
	}
	return append(diffs[:maxRules:maxRules],
		plan.AttributeChange{
			Name: phrase.Count(len(diffs)-maxRules, "more rule", "more rules"), Old: "as it was", New: "changed",
		})
}

// sameFilteredNICs reports whether the same NICs are filtered in a and b. A suspended guest resumes with the filters
// that it had.
func sameFilteredNICs(a, b *state.Instance) bool {
	for i := range a.NICs {
		if a.Guards(a.NICs[i]) != b.Guards(b.NICs[i]) {
			return false
		}
	}
	return true
}

// sameAddresses compares two space-separated lists of IP addresses, ignoring order and spelling.
func sameAddresses(a, b string) bool {
	return a == b || slices.Equal(canonicalAddresses(a), canonicalAddresses(b))
}

func canonicalAddresses(list string) []string {
	all := strings.Fields(list)
	for i := range all {
		all[i] = spec.CanonicalIP(all[i])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// canonicalRules returns recorded rules with their subnets in canonical form; see spec.SecurityRule.String.
func canonicalRules(rules []string) []string {
	fresh := slices.Clone(rules)
	for i, rule := range fresh {
		if at := strings.LastIndexByte(rule, ' '); at >= 0 {
			fresh[i] = rule[:at+1] + spec.CanonicalIP(rule[at+1:])
		}
	}
	return fresh
}
