package placement

import (
	"encoding/json"

	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// oracle applies the answers of an external scheduler, and collects the questions that have none.
//
// While a question is open all hosts pass, so that the plan goes on and finds the other questions too. Once the
// scheduler has failed, none does.
type oracle struct {
	policy  *ownPolicy
	url     string
	source  spec.Source
	given   map[string]*external.Answer // by ID
	failure string

	audience *external.Audience // nil until a host is judged
	class    string             // the class of the policy's request
	current  *verdicts          // those for class; nil until they are looked up
	byClass  map[string]*verdicts

	used   []external.Answer
	open   []external.Question
	failed bool // the policy has the failure
}

// verdicts is an answer, or the lack of one.
type verdicts struct {
	external.Answer
	missing bool
}

func newOracle(o *ownPolicy, block *spec.Scheduler, answers external.Answers) *oracle {
	x := &oracle{
		policy: o, url: block.External, source: block.Source, failure: answers.Failure,
		given: map[string]*external.Answer{}, byClass: map[string]*verdicts{},
	}
	for i := range answers.Given {
		x.given[answers.Given[i].ID] = &answers.Given[i]
	}
	return x
}

// turnTo appends to key all that the external scheduler is told of a request.
func (x *oracle) turnTo(key []byte, r *expr.Request) []byte {
	class, _ := json.Marshal(r) // Strings, integers and their collections always encode.
	x.class, x.current = string(class), nil
	return append(key, class...)
}

// verdictsFor returns the answer about r. Only a request that reaches this filter becomes a question.
func (x *oracle) verdictsFor(f *Fleet, r *Request) *verdicts {
	x.policy.prepare(f, r)
	if x.current == nil {
		x.current = x.byClass[x.class]
		if x.current == nil {
			x.current = x.lookUp(r)
			x.byClass[x.class] = x.current
		}
	}
	return x.current
}

func (x *oracle) lookUp(r *Request) *verdicts {
	o := x.policy
	if x.audience == nil {
		x.audience = new(external.NewAudience(x.url, o.hosts))
	}
	q := x.audience.Ask(&o.facts)
	switch answer := x.given[q.ID]; {
	case answer != nil:
		x.used = append(x.used, *answer)
		return &verdicts{Answer: *answer}
	case x.failure == "":
		x.open = append(x.open, q)
	case !x.failed:
		x.failed = true
		o.failures = append(o.failures, Failure{
			Rule: "the external scheduler " + x.url, Source: x.source, Instance: r.Instance, Problem: x.failure,
		})
	}
	return &verdicts{missing: true}
}

func (x *oracle) asFilter() Filter {
	return Filter{
		Name: spec.ExternalName,
		Passes: func(f *Fleet, r *Request, i int) bool {
			v := x.verdictsFor(f, r)
			_, rejected := v.Reject[x.policy.hosts[i].Name]
			return !rejected && (!v.missing || x.failure == "")
		},
		Why: func(f *Fleet, r *Request, i int) string {
			if v := x.verdictsFor(f, r); !v.missing {
				return external.Printable(v.Reject[x.policy.hosts[i].Name])
			}
			return "failed: " + x.failure
		},
	}
}

func (x *oracle) asWeigher(block *spec.Scheduler) Weigher {
	w := Weigher{
		Name: spec.ExternalName, Multiplier: 1, Applies: always,
		Raw: func(f *Fleet, r *Request, i int) float64 {
			weight := x.verdictsFor(f, r).Weights[x.policy.hosts[i].Name]
			return max(-spec.MaxRawWeight, min(weight, spec.MaxRawWeight)) // An approval brings its own answers.
		},
	}
	if m, named := block.Multipliers[spec.ExternalName]; named {
		w.Multiplier = m
	}
	return w
}

// Answers returns the answers of the external scheduler that were used so far, and its failure if that mattered.
func (s *Scheduler) Answers() external.Answers {
	if s.own == nil || s.own.external == nil {
		return external.Answers{}
	}
	a := external.Answers{Given: s.own.external.used}
	if s.own.external.failed {
		a.Failure = s.own.external.failure
	}
	return a
}

// Questions returns the open questions for the external scheduler, oldest first. Placements made without these answers
// are void.
func (s *Scheduler) Questions() []external.Question {
	if s.own == nil || s.own.external == nil {
		return nil
	}
	return s.own.external.open
}

// Candidates returns the facts about the hosts as an external scheduler gets them.
func (f *Fleet) Candidates() []expr.Candidate { return candidateFacts(f) }
