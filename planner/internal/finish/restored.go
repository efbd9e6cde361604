package finish

import (
	"fmt"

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
				Detail: []string{"Guests may have been stopped or changed on purpose since. Check the whole plan."},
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

// affectsGuest reports whether a change starts, stops, moves, changes or ends a guest or its data.
func affectsGuest(ch *plan.Change) bool {
	switch ch.Action {
	case plan.ActContinue, plan.ActBackup, plan.ActPrecache, plan.ActClaim:
		return false
	}
	return len(ch.Operations) > 0 || ch.Action == plan.ActDiscard || ch.Address.Kind() == "instance" && !ch.IsBlockEdit()
}
