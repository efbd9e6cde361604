package planner

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// withPolicy returns s with the filters, weighers and external scheduler of a scheduler block's body.
func withPolicy(t testing.TB, s *spec.Spec, body string) *spec.Spec {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte("scheduler {\n"+body+"\n}"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags.Errs())
	}
	return edit(s, func(s *spec.Spec) {
		f.Spec.Scheduler.Ratios = s.Scheduler.Ratios
		s.Scheduler = f.Spec.Scheduler
	})
}

// planAnswered plans s, and answers the questions with judge. Nothing is ever sent to the spec's URL.
func (w *testFleet) planAnswered(s *spec.Spec, o plan.Options, judge func(external.Question) external.Answer) *plan.Plan {
	for {
		p := w.plan(s, o)
		if p.Questions == nil {
			return p
		}
		if p.Blocked() == nil {
			w.t.Fatal("a plan with open questions could be approved")
		}
		for _, q := range p.Questions.Requests {
			a := judge(q)
			a.ID = q.ID
			o.Answers.Given = append(o.Answers.Given, a)
		}
	}
}

func destinations(p *plan.Plan) (hosts []spec.Address) {
	for _, op := range p.Operations {
		if op.Action == state.Create || op.Action == state.Migrate {
			hosts = append(hosts, op.To)
		}
	}
	return hosts
}

// The built-in weighers would choose h1 or h2 each time.
func TestOwnPolicyHoldsWhereverAHostIsChosen(t *testing.T) {
	policies := map[string]string{
		"filter":   `filter "last" { condition = candidate.name == "h3" }`,
		"weigher":  "weigher \"last\" {\nvalue = candidate.name == \"h3\" ? 1 : 0\nmultiplier = 100\n}",
		"external": `external = "http://127.0.0.1:1/"`,
	}
	judge := func(external.Question) external.Answer {
		return external.Answer{Reject: map[string]string{"h1": "no", "h2": "no"}}
	}
	set := func(change func(*spec.Spec)) func(*testFleet, *spec.Spec) (*spec.Spec, plan.Options) {
		return func(_ *testFleet, s *spec.Spec) (*spec.Spec, plan.Options) { return edit(s, change), plan.Options{} }
	}
	for occasion, arrange := range map[string]func(*testFleet, *spec.Spec) (*spec.Spec, plan.Options){
		"create": set(func(s *spec.Spec) { s.Instances = append(s.Instances, inst("new", "two")) }),
		"drain":  set(func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain }),
		"resize": set(func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" }),
		"migrate": func(_ *testFleet, s *spec.Spec) (*spec.Spec, plan.Options) {
			return s, plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.a"}}}
		},
		"evacuate": func(w *testFleet, s *spec.Spec) (*spec.Spec, plan.Options) {
			return w.fenceHost(s, "h1"), plan.Options{}
		},
	} {
		for name, policy := range policies {
			if occasion == "resize" && name == "weigher" {
				continue // A preference moves nothing.
			}
			s := fleetSpec(3, inst("a", "small"))
			w := newTestFleet(t, s)
			w.converge(s)
			s = withPolicy(t, s, policy)
			w.converge(s)
			next, o := arrange(w, s)
			p := w.planAnswered(next, o, judge)
			if got := destinations(p); !slices.Equal(got, []spec.Address{"host.h3"}) || p.Blocked() != nil {
				t.Errorf("%s with %s: goes to %v; %+v", occasion, name, got, p.Errors)
			}
		}
	}
}

func TestResizeDoesNotCountTheInstanceTwice(t *testing.T) {
	s := withPolicy(t, fleetSpec(2, inst("a", "small")), `filter "alone" { condition = candidate.instances == 0 }`)
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" }), plan.Options{})
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Resize {
		t.Errorf("%+v", p.Changes)
	}
}

func TestFailingRuleBlocksAllButRepairs(t *testing.T) {
	for _, rule := range []string{
		`filter "gen" { condition = candidate.labels.gen > 3 }`, `weigher "gen" { value = candidate.labels.gen }`,
	} {
		s := withPolicy(t, fleetSpec(2, many("web", "small", 3)...), rule)
		s.Hosts[0].Labels, s.Hosts[1].Labels = map[string]string{"gen": "new"}, map[string]string{"gen": "4"}
		w := newTestFleet(t, s)
		const want = `"gen" failed for instance.web[0] on h1: candidate.labels.gen is "new", where a number is needed`
		p := w.plan(s, plan.Options{})
		m := p.Blocked()
		if m == nil || !strings.HasSuffix(m.Summary, want) || m.Source.Line != 2 || len(p.Errors) != 1 {
			t.Fatalf("%s: %+v", rule, p.Errors)
		}
		w.approve(s, plan.Options{Hold: []spec.Address{"instance.web[0]", "instance.web[1]", "instance.web[2]"}})
		p = Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true})
		if to := slices.Compact(destinations(p)); p.Blocked() != nil || len(p.Errors) != 1 ||
			!slices.Equal(to, []spec.Address{"host.h2"}) {
			t.Errorf("%s: a repair goes to %v; %+v", rule, to, p.Errors)
		}
	}
}

func TestInvalidPolicyOfAnotherClientBlocks(t *testing.T) {
	yes := spec.Expr{{Op: spec.OpTrue}}
	for want, policy := range map[string]spec.Scheduler{
		"malformed":       {OwnFilters: []spec.Filter{{Name: "f", Condition: spec.Expr{{Op: "+", Operands: 2}}}}},
		"a number":        {OwnWeighers: []spec.Weigher{{Name: "w", Value: yes, Multiplier: 1}}},
		"can't be called": {OwnFilters: []spec.Filter{{Name: "host", Condition: yes}}},
		"http or https":   {External: "file:///x"},
	} {
		s := edit(fleetSpec(1), func(s *spec.Spec) { s.Scheduler = policy })
		if m := newTestFleet(t, s).plan(s, plan.Options{}).Blocked(); m == nil || !strings.Contains(m.Summary, want) {
			t.Errorf("want %q: %+v", want, m)
		}
	}
}

func TestAnswersReproduceAPlan(t *testing.T) {
	s := fleetSpec(3, append(many("web", "small", 3), inst("db", "two"))...)
	s = withPolicy(t, s, "external = \"http://127.0.0.1:1/\"\nweigher \"external\" { multiplier = 100 }")
	w := newTestFleet(t, s)
	var asked []string
	p := w.planAnswered(s, plan.Options{}, func(q external.Question) external.Answer {
		asked = append(asked, q.Block)
		return external.Answer{Weights: map[string]float64{fmt.Sprint("h", 1+len(asked)): 1}}
	})
	got := fmt.Sprint(asked, destinations(p))
	if got != "[instance.web instance.db] [host.h2 host.h2 host.h2 host.h3]" {
		t.Errorf("asked and placed: %s", got)
	}
	if again := w.plan(s, plan.Options{Answers: p.Answers}); !reflect.DeepEqual(again, p) {
		t.Errorf("with its answers the plan is\n%+v, not\n%+v", again, p)
	}
	failed := w.plan(s, plan.Options{Answers: external.Answers{Failure: "it is down"}})
	if m := failed.Blocked(); m == nil || !strings.HasSuffix(m.Summary, "failed for instance.web[0]: it is down") ||
		failed.Questions != nil || len(destinations(failed)) > 0 {
		t.Errorf("without answers: %+v", failed)
	}
}

func TestEditsOfThePolicyAreShown(t *testing.T) {
	s := withPolicy(t, fleetSpec(1), `
		filter "kept" { condition = true }
		filter "gone" { condition = true }
		weigher "w" { value = candidate.ram }`)
	w := newTestFleet(t, s)
	w.converge(s)
	var got []string
	for _, ch := range w.plan(withPolicy(t, s, `
		weigher "w" { value = -candidate.ram }
		filter "kept" { condition = true }
		external = "http://127.0.0.1:1/"`), plan.Options{}).Changes {
		got = append(got, fmt.Sprint(ch.Address, ch.Attributes))
	}
	want := []string{
		"weigher.w[{value candidate.ram -candidate.ram}]", `scheduler.external[{external none "http://127.0.0.1:1/"}]`,
		"filter.gone[{condition true none}]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// BenchmarkOwnPolicy places 10,000 new instances of 100 blocks on 1,000 hosts.
func BenchmarkOwnPolicy(b *testing.B) {
	s := benchSpec(0, 1000)
	for i := range s.Hosts {
		s.Hosts[i].Labels = map[string]string{"disk": []string{"ssd", "hdd"}[i%2], "gen": fmt.Sprint(i % 5)}
	}
	for n := range 100 {
		for _, in := range many(fmt.Sprint("web", n), "small", 100) {
			in.Name, in.Metadata = string(in.Address), map[string]string{"disk": []string{"fast", "any"}[n%2]}
			s.Instances = append(s.Instances, in)
		}
	}
	w := newTestFleet(b, s)
	for _, c := range [][2]string{
		{"none", ""},
		{"labels", `filter "fast" { condition = request.metadata.disk != "fast" || candidate.labels.disk == "ssd" }
			weigher "newest" { value = candidate.labels.gen }`},
		{"usage", `filter "few" { condition = candidate.used_ram + request.ram < candidate.ram }
			weigher "empty" { value = -candidate.instances }`},
		{"names", `filter "apart" { condition = !endswith(request.name, "${candidate.labels.gen}]") }`},
		{"external", `external = "http://127.0.0.1:1/"`},
	} {
		with := withPolicy(b, s, c[1])
		b.Run(c[0], func(b *testing.B) {
			for b.Loop() {
				p := w.planAnswered(with, plan.Options{}, func(external.Question) (a external.Answer) { return a })
				if p.Summary.Create != 10_000 || len(p.Errors) > 0 {
					b.Fatalf("%d creates, %v", p.Summary.Create, p.Errors)
				}
			}
		})
	}
}
