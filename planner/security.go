package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// secured gives the record of an instance what its block says may pass its NICs.
func (c *computation) secured(in *spec.Instance, b *state.Instance) {
	b.Security = &state.Security{Closed: len(in.SecurityGroups) > 0, Rules: c.rulesOf(in)}
	if len(in.NICs) != len(b.NICs) {
		return
	}
	for i, n := range nicsFor(in, b.NICs) {
		nic := b.NICs[i]
		nic.Open, nic.Allowed = n.PortSecurity == spec.PortSecurityOff, strings.Join(n.AllowedAddresses, " ")
		if nic != b.NICs[i] {
			b.NICs = slices.Clone(b.NICs)
			b.NICs[i] = nic
		}
	}
}

// guards reports whether every member of the cluster knows of Security.
func (c *computation) guards() bool { return c.st.Level == 0 || c.st.Level >= state.LevelLifecycle }

// rulesOf are all that the security groups of an instance allow, in an order of their own.
func (c *computation) rulesOf(in *spec.Instance) []string {
	if len(in.SecurityGroups) == 0 {
		return nil
	}
	key := fmt.Sprint(in.SecurityGroups)
	if known, ok := c.rules[key]; ok {
		return known
	}
	var rules []string
	for _, a := range in.SecurityGroups {
		if g := c.index.SecurityGroups[a]; g != nil {
			for _, r := range g.Rules {
				rules = append(rules, r.String())
			}
		}
	}
	slices.Sort(rules)
	c.rules[key] = slices.Compact(rules)
	return c.rules[key]
}

// securedAgain is secured for an instance that there was before. One from before there were security groups stays
// unguarded until its block says something about it.
func (c *computation) securedAgain(in *spec.Instance, b *state.Instance) {
	spoken := len(in.SecurityGroups) > 0 || slices.ContainsFunc(in.NICs, spec.NIC.Guarded)
	if (spoken || b.Security != nil) && !in.Ignores("security_groups") {
		c.secured(in, b)
	}
}

// guard has what may pass an instance's NICs changed under its guest.
func (c *computation) guard(r *record) {
	build := *r.have
	c.securedAgain(r.want, &build)
	diffs := securityChange(r.have, &build)
	if len(diffs) == 0 || len(r.want.NICs) != len(r.have.NICs) {
		return
	}
	if r.domain != nil && r.domain.Power == PowerSaved && !sameGuards(r.have, &build) {
		c.impossibleNow(r, "have its NICs guarded otherwise", "running or stopped")
		return
	}
	reason := state.Reason{Code: ReasonSecurity, Message: "what may pass its NICs changed"}
	for _, j := range c.work[r.address()] {
		if j.op.Action == state.Redefine && !j.existing { // that is one definition for all of it
			j.op.Build = &build
			j.change.Attributes = append(j.change.Attributes, diffs...)
			return
		}
	}
	j := c.act(r, state.Redefine, ActUpdate, reason)
	j.change.Attributes, j.change.Details = diffs, []string{"no interruption"}
	j.op.Build = &build
}

// securityChange says what passes now and didn't, and the other way round.
func securityChange(have, want *state.Instance) []AttributeChange {
	if have.Security == want.Security {
		return nil // nothing is said about it
	}
	had := have.Security
	if had == nil {
		had = &state.Security{}
	}
	var diffs []AttributeChange
	for i := range want.NICs {
		was, now := have.NICs[i], want.NICs[i]
		if a, b := have.Guards(was), want.Guards(now); a != b {
			diffs = append(diffs, AttributeChange{now.Name + " port_security", fmt.Sprint(a), fmt.Sprint(b)})
		}
		if !sameAddresses(was.Allowed, now.Allowed) {
			diffs = append(diffs, AttributeChange{now.Name + " allowed_addresses", was.Allowed, now.Allowed})
		}
	}
	const open, closed = "open", "closed"
	if had.Closed != want.Security.Closed {
		diffs = append(diffs, AttributeChange{"passes", allThatPasses(had), allThatPasses(want.Security)})
	} else {
		rules, recorded := want.Security.Rules, canonicalRules(had.Rules)
		diffs = append(diffs,
			few(append(only(rules, recorded, closed, open), only(recorded, rules, open, closed)...))...)
	}
	if len(diffs) == 0 && had.Unsure {
		diffs = []AttributeChange{{"security_groups", "not known", "as written"}}
	}
	return diffs
}

func allThatPasses(s *state.Security) string {
	if !s.Closed {
		return "everything"
	}
	return cmp.Or(joinNames(s.Rules, fewRules), "nothing")
}

// fewRules is how many are written out.
const fewRules = 5

// only lists the rules of a that b doesn't have.
func only(a, b []string, old, now string) []AttributeChange {
	var diffs []AttributeChange
	for _, rule := range a {
		if !slices.Contains(b, rule) {
			diffs = append(diffs, AttributeChange{rule, old, now})
		}
	}
	return diffs
}

// few shows the first rules and counts the others.
func few(diffs []AttributeChange) []AttributeChange {
	if len(diffs) <= fewRules+1 {
		return diffs
	}
	return append(diffs[:fewRules:fewRules],
		AttributeChange{counted(len(diffs)-fewRules, "more rule", "more rules"), "as it was", "changed"})
}

// sameGuards reports whether the same NICs are guarded: a guest whose memory is saved comes back with those that it
// had.
func sameGuards(a, b *state.Instance) bool {
	for i := range a.NICs {
		if a.Guards(a.NICs[i]) != b.Guards(b.NICs[i]) {
			return false
		}
	}
	return true
}
