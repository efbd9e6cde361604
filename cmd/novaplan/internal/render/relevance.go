package render

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// About returns the plan of a command about some guests, without the warnings about other guests, volumes and hosts.
// A host may be why nothing can be done, so then its warnings stay. So does a host that a start has left out, because
// nobody has looked for the guest there. No guests stand for all.
func About(guests []string, p *wire.Plan) *wire.Plan {
	if len(guests) == 0 {
		return p
	}
	subjects := map[spec.Address]bool{}
	note := func(addresses ...string) {
		for _, a := range addresses {
			subjects[spec.Address(a).Local()] = true
		}
	}
	note(guests...)
	for i := range p.Changes {
		note(p.Changes[i].Address, p.Changes[i].From, p.Changes[i].To)
	}
	isOther := func(address string) bool {
		a := spec.Address(address).Local()
		isStuck := p.Blocked() || len(p.Changes) == 0
		return (a.Kind() == "instance" || a.Kind() == "volume" || a.Kind() == "host" && !isStuck) &&
			!subjects[a] && !subjects[a.Block()]
	}
	shown := *p
	if !slices.ContainsFunc(p.Changes, func(ch wire.Change) bool { return ch.Action == "start" }) {
		shown.LeftOut = slices.DeleteFunc(slices.Clone(p.LeftOut), func(h wire.LeftOut) bool { return isOther(h.Address) })
	}
	shown.Outdated = slices.DeleteFunc(slices.Clone(p.Outdated), func(g wire.Outdated) bool { return isOther(g.Address) })
	shown.Warnings = slices.DeleteFunc(slices.Clone(p.Warnings), func(m wire.Message) bool {
		return isOther(m.Address) && !slices.ContainsFunc(guests, func(guest string) bool { return mentions(&m, guest) })
	})
	return &shown
}

// Said remembers the warnings of the last plan that was written. A warning that ends and comes back is news again.
type Said struct{ texts map[string]bool }

// news returns the warnings of a plan and its lines on outdated guests, as far as they are new or are about something
// that the plan changes. For a nil receiver that is all.
func (s *Said) news(p *wire.Plan) (warnings []wire.Message, outdated string) {
	outdated = outdatedLines(p.Outdated)
	if s == nil {
		return p.Warnings, outdated
	}
	changed := map[string]bool{}
	for i := range p.Changes {
		changed[p.Changes[i].Address] = true
	}
	before := s.texts
	s.texts = map[string]bool{outdated: true}
	for _, m := range p.Warnings {
		text := m.Summary + strings.Join(m.Detail, "\n")
		s.texts[text] = true
		if !before[text] || changed[m.Address] {
			warnings = append(warnings, m)
		}
	}
	if before[outdated] {
		outdated = ""
	}
	return warnings, outdated
}
