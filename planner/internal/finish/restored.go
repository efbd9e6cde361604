package finish

import (
	"fmt"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// warnOfHold marks a plan that only a person may approve, because it rests on a restored record: it affects a guest of
// a held stack, or it would end a hold before a takeover has recorded what is on the hosts.
func warnOfHold(given *input.Given, p *plan.Plan) {
	st := given.State
	if st.Restoration == nil || len(given.Options.Asks) > 0 || given.Options.IsWhatIf() {
		return
	}
	for i := range p.Changes {
		if ch := &p.Changes[i]; affectsGuest(ch) && st.IsHeld(ch.Address.Tenant()) {
			p.Warnings = append(p.Warnings, plan.Message{
				Code: plan.CodeRestored, Address: ch.Address,
				Summary: fmt.Sprintf("the record was restored, and %s would change although its stack is held",
					ch.Address),
				Detail: append(describeHeldStarts(given, p),
					"Guests may have been stopped or changed on purpose since. Check the whole plan."),
			})
			return
		}
	}
	if st.Restoration.Lists(given.Options.Tenant) && st.Restoration.NeedsTakeover() {
		p.Warnings = append(p.Warnings, plan.Message{
			Code: plan.CodeRestored, Summary: "the record was restored, and no takeover has read all hosts since",
			Detail: []string{"Run `novaplan takeover`, which records the guests that the archive lacks."},
		})
	}
}

// describeHeldStarts names the guests of held stacks that the plan brings up, if there are any.
func describeHeldStarts(given *input.Given, p *plan.Plan) []string {
	const mostNamed = 20
	var names []string
	for i := range p.Changes {
		ch := &p.Changes[i]
		if (ch.Action == plan.ActStart || ch.Action == plan.ActResume) && given.State.IsHeld(ch.Address.Tenant()) {
			names = append(names, string(ch.Address))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("The plan starts %s. To keep one off, first run %s.",
		phrase.List(names, mostNamed), advise.Command("stop -record %s", "NAME"))}
}

// affectsGuest reports whether a change starts, stops, moves, changes or ends a guest or its data.
func affectsGuest(ch *plan.Change) bool {
	switch ch.Action {
	case plan.ActContinue, plan.ActScheduledCopy, plan.ActPrecache, plan.ActClaim:
		return false
	}
	return len(ch.Operations) > 0 || ch.Action == plan.ActDiscard || ch.Address.Kind() == "instance" && !ch.IsBlockEdit()
}
