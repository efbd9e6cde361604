package lang

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const syntaxHead = `host "kvm1" { uri = "sim://kvm1" }
flavor "small" {
  vcpus = 2
  ram   = "4GiB"
  disk  = "20GiB"
}
flavor "m1.small" {
  vcpus = 2
  ram   = "4GiB"
  disk  = "20GiB"
}
image "debian" { source = "https://images.example.org/debian.qcow2" }
network "lan" {
  bridge = "br0"
  cidr   = "10.0.0.0/24"
}
`

// webInstance is an instance with some more lines.
func webInstance(lines string) string {
	return syntaxHead + "instance \"web\" {\n  flavor = flavor.small\n  image = image.debian\n" + lines + "\n}\n"
}

// Invisible characters don't change the spec.
func TestInvisibleCharacters(t *testing.T) {
	want := mustLoad(t, map[string]string{"a.np.hcl": webInstance("  user_data = <<EOT\n#!/bin/sh\n\u00a0x\nEOT")},
		Options{}).Spec
	for name, src := range map[string]string{
		"no-break spaces of a web page": strings.ReplaceAll(webInstance("  user_data = <<EOT\n#!/bin/sh\n!x\nEOT"),
			"  ", "\u00a0 "),
		"a zero-width space of a chat": strings.Replace(webInstance("  user_data = <<EOT\n#!/bin/sh\n!x\nEOT"),
			"image \"debian\"", "\u200bima\u200bge \"debian\"", 1),
		"files with marks put together": strings.Replace(webInstance("  user_data = <<EOT\n#!/bin/sh\n!x\nEOT"),
			"flavor \"small\"", "\ufeffflavor \"small\"", 1),
		"a space behind the marker": webInstance("  user_data = <<EOT \t\n#!/bin/sh\n!x\nEOT"),
		"an ideographic space, a line end": strings.Replace(
			webInstance("  user_data = <<EOT\u00a0\n#!/bin/sh\n!x\nEOT  "),
			" = ", "\u3000=\u2009", 1),
		"the end of a DOS file": webInstance("  user_data = <<EOT\n#!/bin/sh\n!x\nEOT") + "\x1a",
	} {
		t.Run(name, func(t *testing.T) {
			f, diags := load(t, map[string]string{"a.np.hcl": strings.Replace(src, "!x", "\u00a0x", 1)}, Options{})
			if diags.HasErrors() {
				t.Fatal(diagnosticsText(f, diags))
			}
			if diff := cmp.Diff(want, f.Spec, sameSecrets); diff != "" {
				t.Error(diff)
			}
		})
	}
	// Notepad writes no final newline.
	f := mustLoad(t, map[string]string{"a.np.hcl": "variable \"x\" {}\nzone \"a\" { name = trimspace(var.x) }\n",
		"a.auto.npvars": "x = <<EOT\naz1\nEOT"}, Options{})
	if f.Spec.Zones[0].Name != "az1" {
		t.Errorf("read %q", f.Spec.Zones[0].Name)
	}
}

func TestInvisibleInUserData(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh\necho\u00a0x": "Line 2 of the text has a character that looks like a " +
			"space or like nothing and is none to a program: U+00A0",
		"#!/bin/sh\n\u200becho x":                         "U+200B",
		"#cloud-config\npackages:\n\u00a0 - nginx":        "Line 3",
		"#!/bin/sh\necho \"10\u00a0GB\" # a\u00a0comment": "",
		"#cloud-config\nmotd: 10\u00a0GB":                 "",
		"#!/bin/sh\necho Grüße":                           "",
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": webInstance("  user_data = <<EOT\n" + script + "\nEOT")},
			Options{})
		if got := diagnosticsText(f, diags); diags.HasErrors() || !strings.Contains(got, want) ||
			want == "" && got != "" {
			t.Errorf("%q: got %s, want %s", script, got, want)
		}
	}
}

// Each case yields one diagnostic, at the right position and with a correction.
func TestCommonSyntaxMistakes(t *testing.T) {
	for lines, want := range map[string]string{
		// Values without quotes.
		`  trash_retention = 1d12h`:   `Write it in quotes: "1d12h".`,
		`  trash_retention = 5m`:      `Write it in quotes: "5m".`,
		`  trash_retention = 5 m`:     `Write it in quotes: "5m".`,
		`  trash_retention = 2 weeks`: `Write it in quotes: "2w".`,
		"  nic {\n    network = network.lan\n    fixed_ip = 10.0.0.5\n  }": `Write it in quotes: "10.0.0.5".`,
		"  nic {\n    network = network.lan\n    fixed_ip = fd00::5\n  }":  `Write it in quotes: "fd00::5".`,
		"  nic {\n    network = network.lan\n    mac = 52:54:00:12:34:56\n  }": `Write it in quotes: ` +
			`"52:54:00:12:34:56".`,
		"  metadata = { site = 10.0.0.1, b = \"x\" }": `Write it in quotes: "10.0.0.1".`,
		`  name = /srv/vms`:                           `Write it in quotes: "/srv/vms".`,
		`  name = my web server`:                      `Write it in quotes: "my web server".`,
		`  name = $HOSTNAME`:                          `Variables of the environment aren't read. Declare variable "HOSTNAME"`,
		`  name = ${var.x}`:                           `Here write var.x.`,
		// Quotes.
		`  name = 'web'`:                      `write "web".`,
		`  name = “web”`:                      `write "web".`,
		`  name = “web"`:                      `write "web".`,
		`  name = „web“`:                      `write "web".`,
		"  name = `web`":                      `write "web".`,
		`  metadata = { 'a' = "b", c = ‘d’ }`: `write "a".`,
		// Punctuation.
		`  name: "web"`:    `write name = ...`,
		`  name := "web"`:  `write name = ...`,
		`  "name" = "web"`: `write name = ...`,
		`  name = "web",`:  `leave the "," out`,
		`  name = "web";`:  `leave the ";" out`,
		// Heredocs.
		"  user_data = << EOT\n#!/bin/sh\nEOT":                  "write <<EOT.",
		"  user_data = <<\"EOT\"\n#!/bin/sh\necho ${X:-1}\nEOT": "no quotes here: write <<EOT.",
		"  user_data = <<'EOT'\n#!/bin/sh\necho ${X} %{x}\nEOT": "write $${ and %%{.",
		"  user_data = <<~EOT\n#!/bin/sh\nEOT":                  "write <<-EOT.",
		"  user_data = <<EOT # the script\n#!/bin/sh\nEOT":      "a comment neither: write <<EOT.",
		"  user_data = <<EOT\n#!/bin/sh\nEOT;":                  "write EOT, and nothing else.",
		"  user_data = <<EOT\n#!/bin/sh\nEOT # end":             "write EOT, and nothing else.",
		"  user_data = <<EOT\n#!/bin/sh\nEOF":                   "ends with EOT: write EOT here.",
		"  user_data = <<EOT\n#!/bin/sh\ncat <<EOF\nx\nEOF\n":   "has no end: a line with EOT and nothing else.",
		"  user_data = trimspace(<<EOT\n#!/bin/sh\nEOT)":        `write EOT, and ")" in the next line.`,
		"  user_data = <<EOT\n#!/bin/sh\n":                      "has no end: a line with EOT and nothing else.",
		// Shell syntax.
		"  user_data = <<EOT\n#!/bin/sh\necho ${NAME:-x}\necho ${#A} ${B%.*} ${C//a/b}\nEOT": "write $${NAME:-x}",
		"  user_data = <<EOT\n#!/bin/sh\ncurl -w '%{http_code}' x\nEOT":                      "write %%{http_code}",
		"  user_data = <<EOT\n#!/bin/sh\necho ${NAME}\nEOT": "write $${NAME}; " +
			"if it is a value of the spec",
		"  user_data = <<EOT\n#!/bin/sh\nfor host in a b; do ping ${host}; done\nEOT": "write $${host}",
		"  user_data = <<EOT\n#!/bin/sh\necho ${count}\nEOT":                          "write $${count}",
		"  user_data = <<EOT\n#!/bin/sh\necho ${instance}\nEOT":                       "write $${instance}",
		`  name = "web-${terraform.workspace}"`: "There are no " +
			"workspaces here",
		// Words where something else belongs.
		`  locked = yes`:           "Write true.",
		`  locked = no`:            "Write false.",
		`  state = stopped`:        `write it in quotes: "stopped"`,
		"  nic { network = lan }":  "Write network.lan.",
		"  nic { network = lann }": "Did you mean network.lan?",
		`  name = None`:            "Write null, or leave the argument out.",
		`  locked = True`:          "Write true.",
		`  keypair = ops`:          `Write keypair.label for a block keypair "label".`,
		// Durations in quotes.
		`  trash_retention = "1 day"`:   `write "1d"`,
		`  trash_retention = "1 month"`: `write "30d"`,
		`  trash_retention = "24"`:      `has no unit: write "24s" for seconds`,
		`  trash_retention = "6M"`:      `write "180d" for months, or "6m" for minutes`,
		`  trash_retention = 6M`:        `write "180d" for months, or "6m" for minutes`,
		`  trash_retention = -1`:        `for ever is "3650d"`,
		// References in quotes, and in words.
		`  zone = 'az1'`:            "A reference has no quotes: write zone.az1.",
		`  zone = zone az1`:         "Write zone.az1.",
		`  group = “front”`:         "write server_group.front.",
		"  nic { network = 'lan' }": "write network.lan.",
		// Stray markup and merge conflicts.
		"```hcl\n  locked = true\n```":                                          "This line is Markdown's",
		"<<<<<<< HEAD\n  name = \"a\"\n=======\n  name = \"b\"\n>>>>>>> theirs": "git conflict marker",
	} {
		t.Run(lines, func(t *testing.T) {
			f, diags := load(t, map[string]string{"a.np.hcl": webInstance(lines)}, Options{})
			got := diagnosticsText(f, diags)
			if len(diags) != 1 || !strings.Contains(got, want) || !strings.Contains(got, "on a.np.hcl line ") {
				t.Errorf("%d diagnostics, want one with %s:\n%s", len(diags), want, got)
			}
		})
	}
	for flavor, want := range map[string]string{
		"'small'": "write flavor.small.", "flavor small": "Write flavor.small.",
		"'m1.small'": `write flavor["m1.small"].`,
		"small":      "Write flavor.small.", "m1.small": `Write flavor["m1.small"].`,
		"flavour.small": "Did you mean flavor.small?", "smal": "Did you mean flavor.small?",
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": strings.Replace(webInstance(""), "flavor.small", flavor, 1)},
			Options{})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, want) {
			t.Errorf("flavor = %s: want one message with %s:\n%s", flavor, want, got)
		}
	}
	for ram, want := range map[string]string{
		"4GiB": `"4GiB"`, "8 GB": `"8GiB"`, "1.5G": `"1.5GiB"`, `"4gb"`: "write 4GiB", `"4 gigabytes"`: "write 4GiB",
		`"1,5 GiB"`: "write 1.5GiB",
		"4GiB,":     `"4GiB". Leave the "," out.`, "4,096": "Write 4096", "4 096": "Write 4096", "1,5GiB": `"1.5GiB"`,
		"4k": "it is MiB, GiB", "4 k": "it is MiB, GiB",
	} {
		f, diags := load(t, map[string]string{"a.np.hcl": strings.Replace(webInstance(""), `"4GiB"`, ram, 1)},
			Options{})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, want) ||
			!strings.Contains(got, "line 4:") {
			t.Errorf("ram = %s: want one message with %s:\n%s", ram, want, got)
		}
	}
}

// A mistake in the syntax causes no errors in the files that refer to its blocks, and hides none of theirs.
func TestMistakesAreReportedTogether(t *testing.T) {
	f, diags := load(t, map[string]string{
		"a.np.hcl": syntaxHead + "volume \"a\" {\n  size = 4GiB\n}\n",
		"b.np.hcl": strings.TrimPrefix(webInstance("  nam = \"x\"\n  state = \"of\""), syntaxHead),
	}, Options{})
	got := diagnosticsText(f, diags)
	wants := []string{`"4GiB"`, "Did you mean name?", "Invalid value for state"}
	for _, want := range wants {
		if !strings.Contains(got, want) || len(diags) != len(wants) {
			t.Fatalf("want %d diagnostics, one with %s:\n%s", len(wants), want, got)
		}
	}
}

func TestFormattingRemovesInvisibleCharacters(t *testing.T) {
	for src, want := range map[string]string{
		"a\u00a0=\u200b 1\nb = <<EOT \n\u00a0x \nEOT": "a = 1\nb = <<EOT\n\u00a0x \nEOT\n",
	} {
		if got, diags := Format("a", []byte(src)); diags.HasErrors() || string(got) != want {
			t.Errorf("%q became %q, %v", src, got, diags)
		}
	}
	if _, diags := Format("a", []byte("a = 4GiB\n")); !strings.Contains(diags.Error(), `"4GiB"`) {
		t.Errorf("got %v", diags)
	}
}

func TestDurations(t *testing.T) {
	for s, want := range map[string]string{
		"1d12h": "36h0m0s", "2w": "336h0m0s", "1h30m": "1h30m0s", "7d": "168h0m0s", "0.5d": "12h0m0s",
		"1w2d3h4m5s": "219h4m5s", "0": "0s",
	} {
		if d, err := parseDuration(s); err != nil || d.String() != want {
			t.Errorf("%s is %v, %v; want %s", s, d, err, want)
		}
	}
	for s, want := range map[string]string{
		"1 day": `write "1d"`, "90 minutes": `write "90m"`, "1 day 12 hours": `write "1d12h"`,
		"1d 12h": `write "1d12h"`, "2 Weeks": `write "2w"`,
		"1y": `write "365d"`, "1M": `write "30d" for months, or "1m" for minutes`, "-1": "from 0 to ten years",
		"1e3": "write a number and ms", "soon": "write a number and ms", "": "write a number and ms",
		"99999999999999999999d": "from 0 to ten years", "-5m": "from 0 to ten years",
	} {
		if d, err := parseDuration(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %v, %v; want %s", s, d, err, want)
		}
	}
}

func TestCarriageReturnInHeredoc(t *testing.T) {
	for _, text := range []string{"\ra", "a\rb\rc", "a\r\r"} {
		src := []byte("a = <<EOT\n" + text + "\nEOT\n")
		if _, diags := Parse("a", src); len(diags) != 1 || !strings.Contains(diags[0].Detail, "carriage return") {
			t.Errorf("%q: got %v", text, diags)
		}
	}
}

// However broken a source is, parsing ends, and its diagnostics lie in the text that is shown.
func TestHintsForArbitraryInput(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	pieces := []string{
		"a", " = ", "1", "4GiB", "'", "\"", "“", "”", "`", "\n", "\n", "<<EOT", "<<", "<<-'E'", "EOT", "E", "${", "}",
		"%{", "${x:-y}", "{", "}", "[", ")", ",", ";", ":", " ",
		"\u00a0", "\u200b", "#", "//", "/*", "*/", "\\", "$", "fd00::1", "b \"c\"", "é", "\r", "\x1a",
	}
	property.Check(t, func(t *rapid.T) {
		src := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 40).Draw(t, "source"), "")
		file, diags := Parse("a", []byte(src))
		for _, d := range diags {
			if d.Subject != nil && (d.Subject.Start.Byte < 0 || d.Subject.End.Byte > len(file.Bytes)+1) {
				t.Fatalf("%v lies outside of %d bytes", d, len(file.Bytes))
			}
		}
	})
}
