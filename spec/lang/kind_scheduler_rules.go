package lang

import (
	"fmt"
	"math"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// This file describes the parts of a scheduler block that go beyond the built-in filters and weighers.

var filterTable = newBodyTable("filter block",
	deferredField("condition", "bool expression", expr.Condition,
		func(f *spec.Filter, e spec.Expr) { f.Condition = e }).
		mandatory().withDoc("true for a `candidate` that may take the `request`"),
	deferredField("error_message", "string expression", expr.Message,
		func(f *spec.Filter, e spec.Expr) { f.Message = e }).
		withDefaultDoc("the values that the condition read").withDoc("why a host is rejected"),
)

// weigherBlock is a weigher block. Each flag says that the argument is written, even if it has a mistake.
type weigherBlock struct {
	value                   spec.Expr
	multiplier              float64
	hasValue, hasMultiplier bool
}

var weigherTable = newBodyTable("weigher block",
	deferredField("value", "number expression", expr.Weight,
		func(w *weigherBlock, e spec.Expr) { w.value, w.hasValue = e, true }).
		withDoc("defines the weigher: how much a `candidate` is preferred for the `request`"),
	newField("multiplier", "number", setMultiplier).
		withDefaultDoc("1 with a `value`, else required").
		withDoc("what its normalised weight counts; negative inverts it"),
)

func setMultiplier(a *arg, w *weigherBlock) {
	f, ok := a.float()
	if ok && math.Abs(f) > spec.MaxMultiplier {
		a.invalid("A multiplier is from -1e12 to 1e12, this is %g.", f)
	}
	w.multiplier, w.hasMultiplier = f, !a.null
}

func addFilter(a *arg, s *spec.Scheduler, label string, f spec.Filter) {
	taken := slices.ContainsFunc(s.OwnFilters, func(other spec.Filter) bool { return other.Name == label })
	if a.checkRuleName("filter", label, taken, len(s.OwnFilters)) {
		f.Name, f.Source = label, sourceOf(a.rng)
		s.OwnFilters = append(s.OwnFilters, f)
	}
}

func addWeigher(a *arg, s *spec.Scheduler, label string, w weigherBlock) {
	if !w.hasValue {
		setWeigherMultiplier(a, s, label, w)
		return
	}
	if !w.hasMultiplier {
		w.multiplier = 1
	}
	taken := slices.ContainsFunc(s.OwnWeighers, func(other spec.Weigher) bool { return other.Name == label })
	if a.checkRuleName("weigher", label, taken, len(s.OwnWeighers)) {
		s.OwnWeighers = append(s.OwnWeighers,
			spec.Weigher{Name: label, Value: w.value, Multiplier: w.multiplier, Source: sourceOf(a.rng)})
	}
}

// checkRuleName reports whether a filter or weigher may be defined under a name, after count others.
func (a *arg) checkRuleName(kind, name string, taken bool, count int) bool {
	switch {
	case spec.IsBuiltInRule(name):
		a.ev.errorOnce(a.rng, "Name of a built-in filter or weigher", fmt.Sprintf(
			"%q is built in, and can't be defined again. Give this %s another name, such as %q.",
			name, kind, "my_"+name))
	case !spec.IsRuleName(name):
		a.ev.errorOnce(a.rng, "Invalid name", fmt.Sprintf(
			"The name of a %s begins with a letter and has up to 63 letters, digits, - and _, this is %q.", kind, name))
	case taken:
		a.ev.errorOnce(a.rng, "Duplicate "+kind, fmt.Sprintf("The %s %q is written twice.", kind, name))
	case count >= spec.MaxOwnRules:
		a.ev.errorOnce(a.rng, "Limit exceeded",
			fmt.Sprintf("A scheduler block can define %d %ss.", spec.MaxOwnRules, kind))
	default:
		return true
	}
	return false
}

// setWeigherMultiplier handles a weigher block without a value, which must name a weigher that exists anyway.
func setWeigherMultiplier(a *arg, s *spec.Scheduler, label string, w weigherBlock) {
	_, taken := s.Multipliers[label]
	switch {
	case a.broken: // The missing argument may be the one that is written wrongly.
	case label == spec.ExternalName && s.External == "": // Switching the external scheduler off must take one edit.
	case label != spec.ExternalName && !slices.Contains(schedulerWeighers, label):
		a.ev.errorOnce(a.rng, "Unknown weigher", fmt.Sprintf(
			"There is no weigher %q.%s The weighers are %s. To define one of your own, give it a value.",
			label, didYouMean(label, schedulerWeighers), joinAnd(schedulerWeighers)))
	case taken:
		a.ev.errorOnce(a.rng, "Duplicate weigher", fmt.Sprintf("The weigher %q is written twice.", label))
	case !w.hasMultiplier:
		a.ev.errorOnce(a.rng, "Missing argument",
			fmt.Sprintf("The weigher %q is built in, so its block needs a multiplier.", label))
	default:
		if s.Multipliers == nil {
			s.Multipliers = map[string]float64{}
		}
		s.Multipliers[label] = w.multiplier
	}
}

func checkExternal(a *arg, s *spec.Scheduler) {
	// An empty string lets a variable switch the external scheduler off.
	if err := spec.CheckExternalURL(s.External); err != nil && s.External != "" {
		a.invalid("This can't be the URL of an external scheduler: %s.", err)
	}
}

func checkExternalTimeout(a *arg, s *spec.Scheduler) {
	if s.ExternalTimeout <= 0 || s.ExternalTimeout > spec.MaxExternalTimeout {
		a.invalid("external_timeout is more than 0s and at most 1m, this is %s.", s.ExternalTimeout)
	}
	if s.External == "" {
		s.ExternalTimeout = 0 // It has no effect, and must not ask for a newer record.
	}
}
