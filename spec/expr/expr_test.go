package expr_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
)

var (
	request = &expr.Request{
		Name: "db-0", Block: "instance.db", Stack: "shop", VCPUs: 2, RAM: 4096, Zone: new("az1"),
		Metadata: expr.Texts{"disk": "fast", "key": "rack", "escape": "\x1b[2J", "long": strings.Repeat("x", 64<<10)},
		Flavor:   expr.Flavor{Name: "small"}, Networks: []string{"lan", "dmz"},
	}
	candidate = &expr.Candidate{
		Name: "kvm1", RAM: 65536, UsedRAM: 1024, Labels: expr.Texts{"rack": "r1", "gen": "5"},
		Aggregates: map[string]expr.Texts{"gpu": {"model": "a100"}},
	}
)

// translate returns what the language makes of a condition.
func translate(t *testing.T, condition string) spec.Expr {
	t.Helper()
	dir := t.TempDir()
	text := fmt.Sprintf("locals {\n costs = { r1 = 3, r2 = 4 }\n}\nscheduler {\n filter \"f\" {\n condition = %s\n}\n}",
		condition)
	if err := os.WriteFile(filepath.Join(dir, "a.np.hcl"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, diags := lang.Load(t.Context(), dir, lang.Options{})
	if diags.HasErrors() {
		t.Fatalf("%s: %v", condition, diags.Errs())
	}
	return f.Spec.Scheduler.OwnFilters[0].Condition
}

func compile(t *testing.T, condition string) *expr.Program {
	t.Helper()
	p, mistakes := expr.Compile(translate(t, condition), expr.Condition)
	if len(mistakes) > 0 {
		t.Fatalf("%s: %v", condition, mistakes)
	}
	return p
}

// Each condition is true, its negation is false, and its text means the same.
func TestConditions(t *testing.T) {
	for _, condition := range []string{
		`request.metadata.disk == "fast" && candidate.labels.disk == null`,
		`candidate.aggregates.gpu.model == "a100" && candidate.aggregates.none.model == null`,
		`candidate.labels[request.metadata.key] == "r1" && candidate.labels[request.metadata.none] == null`,
		`local.costs[candidate.labels.rack] == 3 && local.costs[candidate.name] == null`,
		`request.zone == "az1" && request.group == null && request.flavor.name == lower("SMALL")`,
		`candidate.labels.gen >= 5 && candidate.labels.gen + 1 == 6 && tonumber(candidate.labels.gen) == 5`,
		`candidate.labels.none == null || candidate.labels.none > 3`,
		`!(candidate.labels.none != null && candidate.labels.none > 3)`,
		`request.vcpus - (3 - request.vcpus) * 2 == 0 && 7 % request.vcpus == 1 && 8 / request.vcpus / 2 == 2`,
		`-(-request.vcpus) == 2 && request.vcpus - -1 == 3 && request.vcpus < 3 && request.vcpus <= 2`,
		`(request.vcpus > 1 ? (request.vcpus > 2 ? 1 : 2) : 3) == 2`,
		`"${request.name} on ${candidate.labels.none}, ${request.ram}" == "db-0 on null, 4096"`,
		`"%{if request.vcpus > 1}many%{else}one%{endif}" == "many" && "${"$"}${request.vcpus}" == "$2"`,
		`contains(request.networks, "dmz") && !contains(["a", "b"], candidate.name) && request.networks[1] == "dmz"`,
		`[for i, n in request.networks : "${i}${n}" if n != "lan"] == ["1dmz"]`,
		`[for k, v in candidate.labels : [for n in request.networks : k]] == [["gen", "gen"], ["rack", "rack"]]`,
		`[for request in request.networks : upper(request)] == ["LAN", "DMZ"]`,
		`anytrue([for n in request.networks : n == "dmz"]) && !alltrue([for n in request.networks : n == "dmz"])`,
		`{ (candidate.name) = 1, b = request.vcpus } == { kvm1 = 1, b = 2 } && candidate.labels != { gen = "5" }`,
		`keys(candidate.labels) == ["gen", "rack"] && values(candidate.labels) == ["5", "r1"]`,
		`lookup(candidate.labels, "x", "y") == "y" && lookup(candidate.labels, "gen", "") == "5"`,
		`coalesce(candidate.labels.none, "", candidate.name) == "kvm1" && tostring(request.vcpus) == "2"`,
		`try(candidate.labels.rack + 1, 7) == 7 && !can(candidate.labels.none + 1) && can(request.ram + 1)`,
		`join("+", split("-", request.name)) == "db+0" && trimspace(" ${candidate.name} ") == "kvm1"`,
		`startswith(request.name, "db") && endswith(request.name, "0") && !strcontains(request.name, "x")`,
		`length(request.name) == 4 && length(request.networks) == 2 && length(candidate.aggregates) == 1`,
		`min(request.vcpus, 1, 5) == 1 && max(request.vcpus, 1) == 2 && sum([request.vcpus, "3"]) == 5`,
		`floor(request.vcpus / 3) == 0 && ceil(request.vcpus / 3) == 1 && abs(-request.vcpus) == 2`,
	} {
		for text, want := range map[string]bool{condition: true, "!(" + condition + ")": false} {
			if got, _, err := compile(t, text).Eval(request, candidate); got != want || err != nil {
				t.Errorf("%s is %v, %v", text, got, err)
			}
		}
		e := translate(t, condition)
		if text := hcltext.Expr(e); !slices.Equal(translate(t, text), e) {
			t.Errorf("%s is written as %s, which is another expression", condition, text)
		}
	}
}

func TestErrorsNameTheValue(t *testing.T) {
	const runaway = `[for a in range(100) : [for b in range(100) : [for c in range(100) : request.ram]]]`
	for condition, want := range map[string]string{
		`candidate.labels.none > 3`:                    `candidate.labels.none is null, where a number is needed`,
		`candidate.labels.rack > 3`:                    `candidate.labels.rack is "r1", where a number is needed`,
		`request.metadata.escape > 3`:                  `is "\u001b[2J", where`,
		`tonumber(candidate.name) > 3`:                 `candidate.name is "kvm1", where a number is needed`,
		`request.ram / candidate.instances > 1`:        `candidate.instances is 0, where a divisor other than 0`,
		`request.ram * 1e300 * 1e300 > 1`:              `where a finite number is needed`,
		`request.networks[2] == "x"`:                   `2 is 2, where an index into a list of 2 is needed`,
		`startswith(request.group, "x")`:               `request.group is null, where a string is needed`,
		`sum(values(candidate.labels)) > 1`:            `an element of values(candidate.labels) is "r1"`,
		`{ kvm2 = true }[candidate.name]`:              `is null, where a bool is needed`,
		`length(` + runaway + `) > 0`:                  `more than 50000 steps`,
		`try(length(` + runaway + `) > 0, true)`:       `more than 50000 steps`,
		`length(split("", request.metadata.long)) > 0`: `more than 50000 steps`,

		`join(request.metadata.long, [for n in range(1000) : request.name]) == ""`: `more than 50000 steps`,
	} {
		_, steps, err := compile(t, condition).Eval(request, candidate)
		if err == nil || !strings.Contains(err.Error(), want) || steps > 2*expr.MaxSteps {
			t.Errorf("%s: %v after %d steps, want %s", condition, err, steps, want)
		}
	}
}

func TestKeysHoldOnlyWhatIsRead(t *testing.T) {
	p := compile(t, `request.metadata.disk == candidate.labels.disk`)
	key := func(metadata expr.Texts) string {
		return string(p.AppendRequestKey(nil, &expr.Request{Metadata: metadata}))
	}
	if key(expr.Texts{"disk": "a"}) != key(expr.Texts{"disk": "a", "other": "b"}) {
		t.Error("a key that isn't read tells requests apart")
	}
	if key(nil) == key(expr.Texts{"disk": ""}) || key(nil) == key(expr.Texts{"disk": "null"}) {
		t.Error("null shares a key with a string")
	}
	if p.ReadsUsage() || !compile(t, `candidate.used_ram < 1`).ReadsUsage() {
		t.Error("ReadsUsage is wrong")
	}
}

// A spec comes from a client, whose terms may be anything.
func FuzzCompile(f *testing.F) {
	ops := []spec.Op{
		spec.OpName, spec.OpGet, spec.OpString, spec.OpNumber, spec.OpNull, spec.OpTrue, spec.OpList, spec.OpMap,
		spec.OpTemplate, spec.OpCall, spec.OpNot, spec.OpNegate, spec.OpIf, spec.OpFor, "==", "&&", "/", "<", "junk",
	}
	texts := append([]string{"request", "candidate", "labels", "networks", "ram", "x", "", "\x1b"},
		expr.FunctionNames()...)
	f.Add([]byte{17, 2, 0, 1, 2, 0, 0, 0, 0, 2, 0, 4, 3, 0, 9})
	f.Add([]byte{9, 1, 10, 13, 2, 5, 1, 2, 0, 0, 0, 1, 2, 0, 2, 0, 0, 5})
	f.Add([]byte{8, 2, 0, 7, 0, 0, 0, 0, 7})
	f.Fuzz(func(t *testing.T, data []byte) {
		var e spec.Expr
		for ; len(data) >= 3; data = data[3:] {
			e = append(e, spec.Term{
				Op: ops[int(data[0])%len(ops)], Operands: int(int8(data[1])) % 5, Text: texts[int(data[2])%len(texts)],
				Number: float64(data[2] % 4),
			})
		}
		said := hcltext.Expr(e)
		for purpose, want := range []string{expr.Condition: "bool", expr.Weight: "float64", expr.Message: "string"} {
			p, mistakes := expr.Compile(e, expr.Purpose(purpose))
			if p == nil {
				said += mistakes[0].Problem
			} else if v, _, err := p.Eval(request, candidate); err != nil {
				said += err.Error() + p.Inputs(request, candidate)
			} else if got := fmt.Sprintf("%T", v); got != want {
				t.Errorf("%s gives a %s, want a %s", said, got, want)
			}
		}
		if strings.Contains(said, "\x1b") {
			t.Errorf("an escape reaches the terminal: %q", said)
		}
	})
}
