package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// ownPolicy is the part of a scheduler that a spec defines: expressions, and an external scheduler.
//
// Its filters come last and count as dynamic, whatever they read. Best and Index thus evaluate them for the same hosts,
// those that pass all earlier filters, and agree on whether one fails.
type ownPolicy struct {
	first    int // the index of its first filter among the scheduler's
	rules    []*rule
	external *oracle // nil if there is none
	failures []Failure
	steps    int // taken by all evaluations

	request *Request // the request of facts and of the rules' rows
	facts   expr.Request
	key     []byte

	fleet *Fleet // the fleet of hosts and of the rules' host classes
	hosts []expr.Candidate
}

// Failure is a filter or weigher of the spec that has no result for a host, or an external scheduler that gave none.
// That host is rejected with the problem as its reason.
type Failure struct {
	Rule         string // `filter "fast_disk"`
	Source       spec.Source
	Instance     spec.Address // "" if the rule is invalid whatever it is applied to
	Host         string       // its name; "" if the failure is about all hosts
	Problem      string
	Inputs       string // the facts that the rule read
	IsAboutValue bool   // the rule met a value that it can't use, as opposed to a limit
}

// addOwn appends the filters and weighers that a block defines.
func (s *Scheduler) addOwn(block spec.Scheduler, answers external.Answers) {
	o := &ownPolicy{first: len(s.filters)}
	s.own = o
	if problem := checkBlock(&block); problem != "" {
		o.failures = []Failure{{Rule: "the scheduler block", Source: block.Source, Problem: problem}}
		s.filters = append(s.filters, Filter{
			Name:   "scheduler",
			Passes: func(*Fleet, *Request, int) bool { return false },
			Why:    func(*Fleet, *Request, int) string { return problem },
		})
		return
	}
	for _, f := range block.OwnFilters {
		x := o.newRule("filter", f.Name, f.Source, f.Condition, expr.Condition)
		s.filters = append(s.filters, x.asFilter(f.Message))
	}
	if block.External != "" {
		o.external = newOracle(o, &block, answers)
		s.filters = append(s.filters, o.external.asFilter())
		if w := o.external.asWeigher(&block); w.Multiplier != 0 {
			s.weighers = append(s.weighers, w)
		}
	}
	for _, w := range block.OwnWeighers {
		if w.Multiplier != 0 {
			guard, weigher := o.newRule("weigher", w.Name, w.Source, w.Value, expr.Weight).asWeigher(w.Multiplier)
			s.filters, s.weighers = append(s.filters, guard), append(s.weighers, weigher)
		}
	}
}

// checkBlock describes what is wrong with a block apart from its expressions, or returns "". The language refuses all
// of it, but a spec may come from any client.
func checkBlock(block *spec.Scheduler) string {
	if max(len(block.OwnFilters), len(block.OwnWeighers)) > spec.MaxOwnRules {
		return fmt.Sprintf("it is limited to %d filters and as many weighers", spec.MaxOwnRules)
	}
	if err := spec.CheckExternalURL(block.External); err != nil && block.External != "" {
		return "external: " + err.Error()
	}
	var names []string
	for _, f := range block.OwnFilters {
		names = append(names, f.Name)
	}
	for _, w := range block.OwnWeighers {
		if names = append(names, w.Name); !(math.Abs(w.Multiplier) <= spec.MaxMultiplier) {
			return "a multiplier is from -1e12 to 1e12"
		}
	}
	for _, name := range names {
		if !spec.IsRuleName(name) || spec.IsBuiltInRule(name) {
			return fmt.Sprintf("a filter or weigher can't be called %.64q", name)
		}
	}
	return ""
}

// classOf turns to a request, and returns all that the policy reads of it. It is "" for a nil policy.
func (o *ownPolicy) classOf(r *Request) string {
	if o == nil {
		return ""
	}
	o.request, o.facts, o.key = r, requestFacts(r), o.key[:0]
	for _, x := range o.rules {
		o.key = x.turnTo(o.key, &o.facts)
	}
	if o.external != nil {
		o.key = o.external.turnTo(o.key, &o.facts)
	}
	return string(o.key)
}

// readsUsage reports whether a filter is one of the spec's and depends on host usage. o may be nil.
func (o *ownPolicy) readsUsage(filter string) bool {
	return o != nil && slices.ContainsFunc(o.rules, func(x *rule) bool { return x.name == filter && !x.fixed })
}

// prepare turns to a fleet and a request, unless it is there already.
func (o *ownPolicy) prepare(f *Fleet, r *Request) {
	if f != o.fleet {
		o.fleet, o.hosts, o.request = f, candidateFacts(f), nil
		for _, x := range o.rules {
			x.classifyHosts(o.hosts)
		}
	}
	if r != o.request {
		o.classOf(r)
	}
}

// candidate returns the present facts about host i, for the prepared request.
func (o *ownPolicy) candidate(i int) *expr.Candidate {
	c := &o.hosts[i]
	setUsage(c, o.fleet.Hosts[i])
	c.GroupMembers = 0
	if o.request.Group != nil {
		c.GroupMembers = o.fleet.Members(o.request.Group.Address, i)
	}
	return c
}

// requestFacts describes a request. No collection is nil, so that JSON has {} and [] for empty ones.
func requestFacts(r *Request) expr.Request {
	facts := expr.Request{
		Address: string(r.Instance), Block: string(r.Instance.Block()), Stack: r.Stack,
		VCPUs: r.Size.VCPUs, RAM: r.Size.MemoryMiB, Disk: r.Size.DiskMiB + r.Size.EphemeralMiB + r.Size.SwapMiB,
		Metadata: noTexts, Flavor: expr.Flavor{ExtraSpecs: noTexts}, Image: expr.Image{Properties: noTexts},
		Networks: make([]string, len(r.Networks)),
	}
	if r.Wanted != nil {
		facts.Name, facts.Metadata = r.Wanted.Name, orEmpty(r.Wanted.ShownMetadata())
	}
	if r.Flavor != nil {
		facts.Flavor = expr.Flavor{Name: r.Flavor.Name, ExtraSpecs: orEmpty(r.Flavor.ExtraSpecs)}
	}
	if r.Image != nil {
		facts.Image = expr.Image{Name: r.Image.Name, Properties: orEmpty(r.Image.Properties)}
	}
	if r.Zone != "" {
		facts.Zone = new(r.Zone)
	}
	if r.Group != nil {
		facts.Group = &r.Group.Name
	}
	for k, n := range r.Networks {
		facts.Networks[k] = n.Name
	}
	return facts
}

// noTexts is never written to.
var noTexts = expr.Texts{}

func orEmpty(texts expr.Texts) expr.Texts {
	if texts == nil {
		return noTexts
	}
	return texts
}

func candidateFacts(f *Fleet) []expr.Candidate {
	all := make([]expr.Candidate, len(f.Hosts))
	for i, h := range f.Hosts {
		all[i] = expr.Candidate{
			Name: cmp.Or(h.Name, h.Address.Short()), Zone: h.Zone, Arch: h.Arch, Labels: orEmpty(h.Labels),
			Capabilities: orEmpty(h.Capabilities), Aggregates: map[string]expr.Texts{},
			VCPUs: h.Limits.VCPUs, RAM: h.Limits.MemoryMiB,
		}
		for _, a := range h.Aggregates {
			all[i].Aggregates[a.Name] = orEmpty(a.Metadata)
		}
		setUsage(&all[i], h)
	}
	return all
}

func setUsage(c *expr.Candidate, h *Host) {
	c.UsedVCPUs, c.UsedRAM, c.UsedDisk, c.Instances = h.used.VCPUs, h.used.MemoryMiB, h.used.DiskMiB, h.used.Instances
}

// OwnObjection describes why a filter of the spec, or its external scheduler, rejects host i. It returns "" if none
// does. The text becomes part of an operation's reason, so for a tenant's instance it tells nothing about the host.
func (s *Scheduler) OwnObjection(f *Fleet, r *Request, i int) string {
	if s.own == nil {
		return ""
	}
	s.own.classOf(r)
	for k := s.own.first; k < len(s.filters); k++ {
		switch x := &s.filters[k]; {
		case x.Passes(f, r, i):
		case r.Instance.Tenant() != "":
			return "doesn't pass the filter " + x.Name
		default:
			return x.message(f, r, i)
		}
	}
	return ""
}

// Failures returns the first failure of each of the spec's own filters and weighers so far.
func (s *Scheduler) Failures() []Failure {
	if s.own == nil {
		return nil
	}
	return slices.Clone(s.own.failures)
}
