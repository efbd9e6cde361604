package guard

import (
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RevivalReason is the reason of an operation that brings an instance or a volume of a lost fleet back.
func RevivalReason(r *input.Revival) state.Reason {
	return state.Reason{Code: plan.ReasonLostFleet, Message: "restored as it was in " + r.Origin.String()}
}

// ReportNotRestored adds the error that an instance or a volume of a lost fleet stays away. The others come back.
func ReportNotRestored(out *draft.Draft, a spec.Address, at spec.Source, why string, detail ...string) {
	if len(detail) == 0 {
		detail = []string{"Mend that or name another place with -from, and run the command again. " + adviseEmpty(a)}
	}
	out.Fail(plan.Message{Code: plan.CodeNotRestored, Address: a, Source: at, Detail: detail,
		Summary: fmt.Sprintf("%s can't be restored: %s", a, why)})
}

// ReportNotRevived is ReportNotRestored for an error of input.Given.Revive.
func ReportNotRevived(given *input.Given, out *draft.Draft, a spec.Address, at spec.Source, err error) {
	var detail []string
	if _, ok := errors.AsType[input.UnreadError](err); ok {
		detail = []string{"If that is only out of reach, " + AdviseReading(given),
			"If it is lost or has nothing, " + advise.Command("restore -all -ignore-unread") + " takes the older data."}
	}
	ReportNotRestored(out, a, at, err.Error(), detail...)
}

// AdviseReading ends a sentence with the way to read a place that was out of reach.
func AdviseReading(given *input.Given) string {
	if given.IsTenant() {
		return "have the host stack scan it, and run " + advise.Command("restore -all") + "."
	}
	return "mend it, and run " + advise.Command("restore -all") + "."
}

func adviseEmpty(a spec.Address) string {
	return "To do without its data, run " + advise.Command("apply -fresh %s", a) + "."
}

// findDisplaced returns what another fleet had at the address of a new instance or volume that is to be empty, unless
// the user has said that it is to be.
func findDisplaced(given *input.Given, a spec.Address) *input.Former {
	f := given.FormerAt(a)
	if f == nil || f.WasBack || given.Options.RestoreAll != nil || given.IsToBeFilled(a) || given.WantsEmpty(a) {
		return nil
	}
	return f
}

// RefuseBlank refuses to create an empty instance or volume in place of one that is still to be restored.
func RefuseBlank(given *input.Given, out *draft.Draft, a spec.Address, at spec.Source) bool {
	if unread := given.AwaitedPlaces(a); len(unread) > 0 {
		otherwise := adviseEmpty(a)
		if given.Options.RestoreAll != nil {
			otherwise = "To do without its data, run " + advise.Command("restore -all -ignore-unread") + "."
		}
		out.Fail(plan.Message{Code: plan.CodeNotRestored, Address: a, Source: at,
			Summary: fmt.Sprintf("%s is not created empty: its backups may be in what is empty or was not read: %s",
				a, strings.Join(unread, ", ")),
			Detail: []string{"If that is only out of reach, " + AdviseReading(given), otherwise}})
		return true
	}
	f := findDisplaced(given, a)
	if f == nil || !given.ForbidsBlank(f) {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodeNotRestored, Address: a, Source: at,
		Summary: fmt.Sprintf("%s is not created empty: it is still to be restored from %s", a, f.Backups[0].ID),
		Detail:  []string{advise.Command("restore -all") + " brings it back. " + adviseEmpty(a)}})
	return true
}

// WarnOfBlank warns that a new instance or volume is empty, although another fleet's backup of it is known.
func WarnOfBlank(given *input.Given, out *draft.Draft, a spec.Address, at spec.Source) {
	if f := findDisplaced(given, a); f != nil {
		out.Warn(plan.Message{Code: plan.CodeNotRestored, Address: a, Source: at,
			Summary: fmt.Sprintf("%s is created without its data, which %s has backed up as %s",
				a, f.Origin, f.Backups[0].ID),
			Detail: []string{"If that fleet is lost, don't apply: " + advise.Command("restore -all") +
				" brings its guests back as they were."}})
	}
}
