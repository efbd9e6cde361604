package lang

import (
	"strings"
	"testing"
)

// A shell's arguments look like numbers of the language.
func TestShellArguments(t *testing.T) {
	script := func(line string) string { return "user_data = <<-EOT\n  #!/bin/sh\n  " + line + "\nEOT\n" }
	checkCases(t, inInstance, []valueCase{
		{script(`log() { echo "${1}" >> /var/log/setup; }`), "error write $${1}"},
		{script(`echo ${10} ${0}`), "error write $${10}"},
		{script(`echo ${~ 2 ~}`), "error write $${2}"},
		{script(`echo $${1} $1`), ""},
		{script(`echo ${1 + 1}`), ""},
		{`metadata = { run = "echo ${1} > /x" }`, "warning write $${1}"},
		{`metadata = { run = "${1}" }`, ""},
	})
	for json, want := range map[string]string{
		`{"locals": {"x": "#!/bin/sh\necho ${1}\n"}, "zone": {"a": {}}}`: "Error: A number in a text",
		`{"locals": {"x": "echo ${1}"}, "zone": {"a": {}}}`:              "Warning: A number in a text",
		`{"zone": {"a": {"count": "${1}"}}, "locals": {"x": "$${1}"}}`:   "",
	} {
		f, diags := load(t, map[string]string{"a.np.json": json}, Options{})
		if got := diagnosticsText(f, diags); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", json, got, want)
		}
	}
	f, diags := load(t, map[string]string{"a.np.hcl": "zone \"a\" {}\nlocals { x = templatefile(\"s.sh\", {}) }\n",
		"s.sh": "#!/bin/sh\necho ${1}\n"}, Options{})
	if got := diagnosticsText(f, diags); !strings.Contains(got, `template "s.sh", line 2: ${1} is the number 1 here`) {
		t.Error(got)
	}
}

// An unquoted value where a string is expected would reach the guest altered.
func TestNumbersMeantAsTexts(t *testing.T) {
	checkCases(t, inInstance, []valueCase{
		{`metadata = { date = 2026-12-24 }`,
			`warning the number 1990. Write it in quotes if it is meant as it stands: "2026-12-24"`},
		{`metadata = { date = 2026 - 12 - 24 }`, `warning "2026-12-24"`}, // as fmt leaves it
		{`metadata = { v = 1.10 }`, `warning "1.10"`},
		{`metadata = { z = 007 }`, `warning "007"`},
		{`metadata = { phone = 030-1234 }`, `warning "030-1234"`},
		{`metadata = merge({ v = 1.10 }, {})`, `warning "1.10"`},
		{`metadata = { n = 5, m = -3, r = 1.5, s = "1.10", sum = 10 - 3 }`, ""},
		{`name = 1.10`, `warning "1.10"`},
		{`metadata = { commit = 97e3145 }`, "error Write it in quotes if it is a text, such as a commit"},
		{`metadata = { commit = 1e100000000 }`, "error more than a thousand digits"},
	})
	checkCases(t, func(s string) string { return s }, []valueCase{
		{"locals { tags = { v = 1.10 } }\naggregate \"g\" { metadata = local.tags }", `warning "1.10"`},
		{"locals { tags = { v = 1.10 } }\naggregate \"g\" { metadata = { x = local.tags.v } }", `warning "1.10"`},
		{"variable \"v\" { default = 1.10 }\naggregate \"g\" { metadata = { x = var.v } }", `warning "1.10"`},
		{"scheduler { cpu_allocation_ratio = 1.50 }", ""},
	})
	checkCases(t, inImage, []valueCase{{"os_version = 22.10", `warning "22.10"`}})
	for typ, value := range map[string]string{
		"string": "2026-12-24", "map(string)": "{ a = 2026-12-24 }", "list(string)": "[2026-12-24]",
		"object({ a = string })": "{ a = 2026-12-24 }",
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": "zone \"a\" {}\nvariable \"s\" { type = " + typ + " }\n",
			"a.auto.npvars": "s = " + value + "\n"}, Options{})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, `on a.auto.npvars line 1`) ||
			!strings.Contains(got, `"2026-12-24"`) {
			t.Errorf("%s: %s", typ, got)
		}
	}
	f, diags := load(t,
		map[string]string{"a.np.hcl": "variable \"n\" { type = number }\nzone \"a\" { name = \"z${var.n}\" }\n"},
		Options{Vars: map[string]string{"n": "1e100000000"}})
	if got := diagnosticsText(f, diags); !strings.Contains(got, "at most a thousand digits") {
		t.Error(got)
	}
}

// Unquoted words are diagnosed in variable files too.
func TestWordsInValues(t *testing.T) {
	for _, c := range []struct{ typ, value, want string }{
		{"bool", "yes", "Write true."},
		{"bool", "False", "Write false."},
		{"bool", "maybe", "maybe isn't a bool"},
		{"string", "hello", `Write it in quotes: "hello".`},
		{"string", "yes", `Write it in quotes: "yes".`},
		{"set(string)", "[a, b]", `Write it in quotes: "a".`},
		{"any", "no", `write false; if as a text, write it in quotes: "no"`},
		{"any", "m1.small", `Write it in quotes: "m1.small".`},
		{"string", "var.x", "it can't use variables or functions.\n"},
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": "zone \"a\" {}\nvariable \"s\" { type = " + c.typ + " }\n",
			"a.auto.npvars": "s = " + c.value + "\n"}, Options{})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, c.want) {
			t.Errorf("%s as %s: got %s, want %s", c.value, c.typ, got, c.want)
		}
		f, diags = load(t,
			map[string]string{"a.np.hcl": "zone \"a\" {}\nvariable \"s\" {\n type = " + c.typ + "\n default = " +
				c.value + "\n}\n"}, Options{})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, c.want) {
			t.Errorf("%s as default: got %s, want %s", c.value, got, c.want)
		}
	}
}
