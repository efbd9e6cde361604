package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
)

// Comment holds what the comment on a plan says besides the plan.
type Comment struct {
	Stack    string // a tenant's name
	Commit   string
	Warnings string // about the spec, as text
	WhatIf   bool   // the plan assumes lost or draining hosts
}

// The room of the parts of a comment, in bytes. Together they stay below GitHub's limit of 65,536 characters, which is
// less than GitLab's.
const (
	errorsRoom    = 4000
	highlightRoom = 1200
	warningsRoom  = 10000
	detailsRoom   = 36000
	summaryRoom   = 1000

	unfollowableRoom = 2500
)

// highlights are the kinds of change that a comment shows unfolded. A change belongs to the first that matches.
var highlights = []struct {
	title   string
	matches func(*wire.Change) bool
}{
	{"Destroys or gives up", func(c *wire.Change) bool { return signOf(c).rank == rankTerminate }},
	{"Interrupts", func(c *wire.Change) bool { return c.Interrupts }},
	{"Weakens a protection", func(c *wire.Change) bool { return len(c.Weakens) > 0 }},
	{"Can't be undone", func(c *wire.Change) bool { return c.Irreversible != "" }},
	{"Begins empty, with earlier data in the trash", func(c *wire.Change) bool { return c.Reason.Code == "successor" }},
	{"Comes back from the trash", func(c *wire.Change) bool { return c.Reason.Code == "returned" }},
}

// PlanMarkdown returns a plan as a comment on a merge request: the verdict, errors and harmful changes, and then the
// folded warnings and text of the plan.
func PlanMarkdown(p *wire.Plan, o Options, about Comment) string {
	p, o.Palette = inOneLine(p), Palette{}
	part := func(p *wire.Plan, o Options, write func(*planText)) string {
		t := &planText{p: p, o: o, fleet: newHostIndex(p.Hosts)}
		write(t)
		return t.b.String()
	}
	var whole strings.Builder
	_ = Plan(&whole, p, o) // Writing to a Builder cannot fail.
	warnings, errors := part(p, o, (*planText).writeWarnings), part(p, o, (*planText).writeErrors)
	details := strings.TrimPrefix(whole.String(), warnings)
	if len(errors) <= errorsRoom {
		details = strings.TrimPrefix(details, errors)
	}

	var m markdown
	m.paragraph("### " + verdict(p))
	m.paragraph(prose(phrase.Truncate(summaryOf(details), summaryRoom)))
	m.code("text", errors, errorsRoom)
	if lacks := unfollowable(p); len(lacks.Warnings) > 0 {
		m.paragraph("**Missing or refused after the merge:**")
		m.code("text", part(lacks, o, (*planText).writeWarnings), unfollowableRoom)
	}
	rest, brief := slices.Clone(p.Changes), Options{Concise: true}
	for _, h := range highlights {
		some := &wire.Plan{Hosts: p.Hosts}
		rest = slices.DeleteFunc(rest, func(c wire.Change) bool {
			matches := h.matches(&c)
			if matches {
				some.Changes = append(some.Changes, c)
			}
			return matches
		})
		if len(some.Changes) > 0 {
			m.paragraph("**" + h.title + ":**")
			m.code("diff", part(some, brief, (*planText).writeChanges), highlightRoom)
		}
	}
	m.recordedStops(p)
	if warnings = about.Warnings + warnings; warnings != "" {
		m.fold(Count(max(1, strings.Count("\n"+warnings, "\nWarning:")), "warning"), "text", warnings, warningsRoom)
	}
	if strings.Count(strings.TrimSpace(details), "\n") > 0 {
		m.fold("The whole plan", "diff", details, detailsRoom)
	}
	m.paragraph(footer(p, o, about))
	return m.String()
}

// CodeNotFollowable is the code of a warning that whoever follows the stack's branch would lack or refuse something.
const CodeNotFollowable = "not-followable"

// unfollowable returns a plan with only those warnings of p.
func unfollowable(p *wire.Plan) *wire.Plan {
	return &wire.Plan{Warnings: slices.DeleteFunc(slices.Clone(p.Warnings), func(m wire.Message) bool {
		return m.Code != CodeNotFollowable
	})}
}

// FailureMarkdown returns the comment for errors, given as text, that left no plan to show.
func FailureMarkdown(errors string) string {
	var m markdown
	m.paragraph("### ❌ No plan could be made")
	m.code("text", cmp.Or(errors, "The command's standard error says why."), warningsRoom)
	return m.String()
}

// verdict says in one line whether a plan needs a closer look.
func verdict(p *wire.Plan) string {
	harms := harmsOf(p)
	if slices.ContainsFunc(p.Warnings, func(m wire.Message) bool {
		action, ok := plan.DeferredAction(m.Code)
		return ok && action != plan.ActUpdate
	}) {
		harms = append(harms, "will destroy or interrupt what is busy now")
	}
	switch {
	case len(p.Refused()) > 0, p.Blocked() && p.Empty():
		return "❌ This plan can't be applied"
	case p.Blocked() && len(harms) > 0:
		return "❌ This plan has errors, and its other part " + strings.Join(harms, ", ")
	case p.Blocked():
		return "❌ This plan has errors"
	case len(unfollowable(p).Warnings) > 0:
		return "❌ This plan " + strings.Join(append(harms, "needs what the followed branch won't have"), ", ")
	case len(harms) > 0:
		return "⚠️ This plan " + strings.Join(harms, ", ")
	case p.Incomplete():
		return "⚠️ This plan leaves out " + Count(p.Summary.Unseen, "host") + " that couldn't be read"
	case p.Empty() && len(p.LeftAsTheyAre()) > 0:
		return "⚠️ No changes, but not every guest is as the spec says"
	case p.Empty():
		return "✅ No changes"
	}
	return "✅ This plan destroys and interrupts nothing"
}

// harmsOf returns a clause for each kind of harm that a plan does.
func harmsOf(p *wire.Plan) (harms []string) {
	var removed, weakened, irreversible, empty int
	for i := range p.Changes {
		c := &p.Changes[i]
		if signOf(c).rank == rankTerminate {
			removed++
		}
		if weakened += len(c.Weakens); c.Irreversible != "" {
			irreversible++
		}
		if c.Reason.Code == "successor" {
			empty++
		}
	}
	add := func(n int, format, noun string) {
		if n > 0 {
			harms = append(harms, fmt.Sprintf(format, Count(n, noun)))
		}
	}
	if add(p.Summary.LostDisks, "destroys %s", "disk"); p.Summary.LostDisks == 0 {
		add(removed, "gives up %s", "object")
	}
	add(p.Summary.Interrupt, "interrupts %s", "guest")
	add(weakened, "weakens %s", "protection")
	add(irreversible, "makes %s that can't be undone", "change")
	add(empty, "makes %s in place of earlier data", "empty replacement")
	add(len(p.Cancel), "withdraws %s", "operation")
	return harms
}

// summaryOf returns the line of a plan's text that has the totals, or else its last.
func summaryOf(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, line := range slices.Backward(lines) {
		if summary, ok := strings.CutPrefix(line, "Plan: "); ok {
			return summary
		}
	}
	return lines[len(lines)-1]
}

// footer says what was compared with what, since a comment outlives both.
func footer(p *wire.Plan, o Options, about Comment) string {
	text := "Planned by novaplan"
	if about.Stack != "" {
		text += " for stack " + codeSpan(about.Stack)
	}
	if about.Commit != "" {
		text += " from commit " + codeSpan(about.Commit)
	}
	text += textIf(p.Base > 0, fmt.Sprintf(" against revision %d", p.Base))
	text += textIf(p.Mode == "sim", " on simulated hosts")
	return "<sub>" + text + "." + textIf(o.Chosen, " Only a part of the spec was chosen.") +
		textIf(about.WhatIf, " It only assumes that hosts are lost or draining.") + "</sub>"
}
