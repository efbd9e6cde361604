package lang

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec/hcltext"
)

func TestMistakesInConditions(t *testing.T) {
	inFilter := func(s string) string {
		return "variable \"secret\" {\n default = \"x\"\n sensitive = true\n}\n" +
			"scheduler {\n filter \"f\" {\n condition = " + s + "\n}\n}"
	}
	checkCases(t, inFilter, []valueCase{
		{`candidate.labels.any == request.metadata.thing`, ""},
		{`candidate.lables.disk == "ssd"`, "error Did you mean labels?"},
		{`request.memory > 1`, "error Did you mean ram?"},
		{`request.flavor.nam == ""`, `error request.flavor has no attribute "nam"`},
		{`request.flavor == null`, "error such as request.flavor.name"},
		{`request.ram.x == 1`, "error request.ram is a number, where a list or a map is needed"},
		{`request.networks.lan == "x"`, "error use contains"},
		{`candidate.ram`, "error where a bool is needed"},
		{`candidate.name > 3`, "error candidate.name is a string, where a number is needed"},
		{`candidate.ram > "4GiB"`, "error plain numbers of MiB"},
		{`candidate.labels.gen == 4`, "error never equal; put the number in quotes"},
		{`candidate.labels.ssd == true`, `error compare with "true"`},
		{`contains([4, 5], candidate.labels.gen)`, "error never equal"},
		{`(request.ram > 1 ? "a" : true) == "a"`, "error give both the same type"},
		{`"x${request.networks}" == ""`, "error use join"},
		{`startwith(candidate.name, "a")`, "error Did you mean startswith?"},
		{`file(candidate.name) == ""`, `error "file" can't be applied to request or candidate`},
		{`startswith(candidate.name)`, "error startswith takes (a string, a string)"},
		{`max([request.ram]...) > 1`, "error can't be expanded"},
		{`length(request.networks[*]) > 0`, "error for a splat"},
		{`length({ for n in request.networks : n => 1 }) > 0`, "error can only make a list"},
		{`host.labels.disk == "ssd"`, "error the host is called candidate"},
		{`instance.name == "x"`, "error the instance is called request"},
		{`candidate.name == var.nothing`, `error There is no variable "nothing"`},
		{`candidate.name == var.secret`, "error var.secret is sensitive"},
		{`null`, "error is required"},
		{`contains(flatten([for i in range(11) : range(1000)]), request.ram)`, "error limited to 10000 terms"},
		{`request.ram` + strings.Repeat(" + 1", 100) + " > 0", "error nested 100 deep"},
		{`request.name == join("", [for i in range(300) : format("%1000s", "")])`, "error bytes of text"},
	})
}

func TestMistakesInSchedulerBlocks(t *testing.T) {
	checkCases(t, func(s string) string { return "scheduler {\n" + s + "\n}" }, []valueCase{
		{`filter "ram" { condition = true }`, `error such as "my_ram"`},
		{`filter "external" { condition = true }`, "error is built in"},
		{`weigher "cpu" { value = 1 }`, "error is built in"},
		{`filter "a b" { condition = true }`, "error begins with a letter"},
		{`filter "f" {}`, `error "condition" is required`},
		{"filter \"f\" { condition = true }\nfilter \"f\" { condition = true }", "error written twice"},
		{"weigher \"w\" { value = 1 }\nweigher \"w\" { value = 2 }", "error written twice"},
		{"filter \"f\" {\ncondition = true\nerror_message = request.ram\n}", "error where a string is needed"},
		{`weigher "w" { value = candidate.zone == "a" }`, "error CONDITION ? 1 : 0"},
		{`weigher "w" { value = local.none }`, "error There is no local value"},
		{`weigher "w" { multiplier = 1 }`, "error give it a value"},
		{`weigher "ram" {}`, "error needs a multiplier"},
		{`weigher "ram" { multiplier = candidate.ram }`, "error can be read only in"},
		{`weigher "external" { multiplier = 1 }`, ""},
		{"dynamic \"filter\" {\nfor_each = range(65)\nlabels = [\"f${filter.key}\"]\ncontent { condition = true }\n}",
			"error can define 64 filters"},
		{`external = "https://[::1]:8790/place?x=1"`, ""},
		{`external = "unix:///run/x"`, "error http or https URL"},
		{`external = "http://ann:pw@localhost/"`, "error can't have a login"},
		{`external_timeout = "2m"`, "error at most 1m"},
	})
}

func TestAllElseIsEvaluatedAtOnce(t *testing.T) {
	const want = `candidate.labels.rack != "R1" && request.ram < 2048`
	for name, text := range map[string]string{
		"a.np.hcl": `scheduler {
			dynamic "filter" {
				for_each = local.racks
				labels   = ["not_${filter.value}"]
				content { condition = candidate.labels.rack != upper(filter.value) && request.ram < var.gib * 1024 }
			}
		}`,
		"a.np.json": `{"scheduler": {"filter": {"not_r1": {"condition":
			"${candidate.labels.rack != upper(local.racks[0]) && request.ram < var.gib * 1024}"}}}}`,
	} {
		f := mustLoad(t, map[string]string{
			name: text, "b.np.hcl": "variable \"gib\" { default = 2 }\nlocals { racks = [\"r1\"] }",
		}, Options{})
		got := f.Spec.Scheduler.OwnFilters[0]
		if text := hcltext.Expr(got.Condition); text != want || got.Name != "not_r1" || got.Source.File != name {
			t.Errorf("%s: %s at %v is %s", name, got.Name, got.Source, text)
		}
	}
}

func TestEmptyExternalNeedsNoNewerRecord(t *testing.T) {
	f := mustLoad(t, oneFile("scheduler {\nexternal = \"\"\nexternal_timeout = \"1s\"\n}"), Options{})
	if f.Spec.Scheduler.HasOwn() {
		t.Errorf("%+v", f.Spec.Scheduler)
	}
}
