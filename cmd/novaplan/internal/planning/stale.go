package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
)

// maxCauses limits the causes that are listed for a stale plan.
const maxCauses = 10

// ExplainStale says what has made the proposal's plan stale, in at least one clause. now is the plan as it is now.
func (p *Proposal) ExplainStale(ctx context.Context, now *wire.Plan) []string {
	var causes []string
	if now.Base != p.Plan.Base {
		causes = append(causes, p.describeRevision(ctx, now.Base))
	}
	causes = append(causes, listNewObstacles(p.Plan, now)...)
	causes = append(causes, compareChanges(p.Plan, now, describeChange)...)
	if !slices.Equal(p.Plan.Cancel, now.Cancel) {
		causes = append(causes, fmt.Sprintf("it would now withdraw the operations %q instead of %q",
			now.Cancel, p.Plan.Cancel))
	}
	if len(causes) == 0 { // Details have ages and estimates too, which are no cause, so they come last.
		causes = append(p.listLaterOperations(ctx), compareChanges(p.Plan, now, describeDetails)...)
	}
	switch {
	case len(causes) > 0:
		return phrase.Abridge(causes, maxCauses, "and %d more")
	case p.Request.From.Pending != "" && now.Digest == p.Plan.Digest:
		return []string{"plan " + p.Request.From.Pending + " no longer waits for approval"}
	case p.Plan.Version != now.Version:
		return []string{fmt.Sprintf("it was made by novaplan %s, and %s computes other operations",
			p.Plan.Version, now.Version)}
	}
	return []string{"its operations differ in a detail that plans don't print, such as a host's machine type or pool"}
}

// describeRevision names the revision that has replaced the plan's base.
func (p *Proposal) describeRevision(ctx context.Context, number uint64) string {
	text := fmt.Sprintf("it was made for revision %d, and revision %d is the last", p.Plan.Base, number)
	kept, err := p.Session.Revisions(ctx)
	if err != nil {
		return text
	}
	for _, r := range kept.Revisions {
		if r.Number == number {
			text += fmt.Sprintf(", applied by %s at %s", render.Printable(r.By), r.At.Local().Format(render.TimeFormat))
			if r.Message != "" {
				text += fmt.Sprintf(" (%q)", r.Message)
			}
		}
	}
	return text
}

// listLaterOperations lists what was approved for the plan's own subjects after it was made.
func (p *Proposal) listLaterOperations(ctx context.Context) (causes []string) {
	recorded, err := p.Session.Operations(ctx)
	if err != nil || len(p.Plan.Operations) == 0 {
		return nil
	}
	subjects := map[string]bool{}
	for i := range p.Plan.Changes {
		subjects[p.Plan.Changes[i].Address] = isReviewed(&p.Plan.Changes[i])
	}
	for _, op := range slices.Backward(recorded.Operations) {
		subject := cmp.Or(op.Instance, op.Volume)
		if subjects[subject] && state.CompareIDs(op.ID, p.Plan.Operations[0].ID) >= 0 {
			causes = append(causes, fmt.Sprintf("%s has had operation %s since (%s: %s)",
				subject, op.ID, op.Action, op.Reason.Message))
		}
	}
	return causes
}

// UnseenWork lists the operations that an interrupted command has left open since the plan was saved. A controller in
// this process would resume them with the plan, whereas a server carries them out anyway.
func (p *Proposal) UnseenWork() (causes []string) {
	if p.Session.Local == nil || p.Session.Local.Record.State().Head(p.Spec.TenantName()) != p.Plan.Base {
		return nil
	}
	seen := map[string]bool{}
	for _, id := range p.Plan.Cancel {
		seen[id] = true
	}
	for i := range p.Plan.Changes {
		if ch := &p.Plan.Changes[i]; ch.Action == "continue" && len(ch.Operations) > 0 {
			seen[ch.Operations[0]] = true
		}
	}
	for op := range p.Session.Local.Record.State().Open() {
		if !seen[op.ID] && !op.Background() && op.Owner() == p.Spec.TenantName() && len(causes) < maxCauses {
			causes = append(causes, fmt.Sprintf("it would also resume operation %s (%s of %s), which was interrupted",
				op.ID, op.Action, op.Subject()))
		}
	}
	return causes
}

// listNewObstacles lists the unreadable hosts, errors and unplaced instances that only the plan now has.
func listNewObstacles(was, now *wire.Plan) (causes []string) {
	known := map[string]bool{}
	for _, p := range []*wire.Plan{was, now} {
		note := func(key, text string) {
			if !known[key] && p == now {
				causes = append(causes, text)
			}
			known[key] = true
		}
		for _, h := range p.LeftOut {
			note(h.Address, h.Address+" can't be read now")
		}
		for _, m := range p.Errors {
			note(m.Code+" "+m.Address, m.Summary)
		}
		for _, u := range p.Unplaced {
			note(u.Address, fmt.Sprintf("%s can't be placed now (%s)", u.Address, u.Reason.Message))
		}
	}
	return causes
}

// isReviewed reports whether a change needs the approval, unlike routine work and what was approved before.
func isReviewed(ch *wire.Change) bool {
	return !slices.Contains([]string{"continue", "backup", "precache", "upload"}, ch.Action)
}

// compareChanges returns a clause for each address whose changes describe tells apart in the two plans.
func compareChanges(was, now *wire.Plan, describe func(*wire.Change) string) (causes []string) {
	var addresses []string
	before, after, reasons := map[string][]string{}, map[string][]string{}, map[string]string{}
	collect := func(p *wire.Plan, into map[string][]string) {
		for i := range p.Changes {
			ch := &p.Changes[i]
			if p == now && ch.Reason.Message != "" && (isReviewed(ch) || ch.Action == "continue") {
				reasons[ch.Address] = " (" + ch.Reason.Message + ")"
			}
			if !isReviewed(ch) {
				continue
			}
			if before[ch.Address] == nil && after[ch.Address] == nil {
				addresses = append(addresses, ch.Address)
			}
			into[ch.Address] = append(into[ch.Address], describe(ch))
		}
	}
	collect(now, after)
	collect(was, before)
	list := func(changes []string) string { return cmp.Or(strings.Join(changes, " and "), "no change") }
	for _, a := range addresses {
		if !slices.Equal(before[a], after[a]) {
			causes = append(causes, fmt.Sprintf("%s was planned as %s, and would now be %s%s",
				a, list(before[a]), list(after[a]), reasons[a]))
		}
	}
	return causes
}

// describeChange returns the action of a change and its hosts.
func describeChange(ch *wire.Change) string {
	text := ch.Action
	if ch.From != "" && ch.To != "" && ch.From != ch.To {
		text += " from " + ch.From + " to " + ch.To
	} else if host := cmp.Or(ch.To, ch.From); host != "" {
		text += " on " + host
	}
	if ch.Interrupts && ch.Action != "terminate" {
		text += " with an interruption"
	}
	return text
}

// describeDetails returns the action of a change with its details and its short values.
func describeDetails(ch *wire.Change) string {
	details := slices.Clone(ch.Details)
	for _, a := range ch.Attributes {
		details = append(details, fmt.Sprintf("%s %.60q -> %.60q", a.Name, a.Old, a.New))
	}
	return ch.Action + " [" + strings.Join(details, ", ") + "]"
}
