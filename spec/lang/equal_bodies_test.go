package lang

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const equalBodiesFleet = `host "a" { uri = "sim://a" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
}
image "linux" { source = "https://images.example.org/linux.qcow2" }
network "lan" {
  bridge = "br0"
  cidr   = "10.0.0.0/24"
}
`

// equalBodiesFolder writes two files of instances that all have the given lines.
func equalBodiesFolder(t *testing.T, lines, other string) string {
	dir := t.TempDir()
	for n, name := range []string{"a.np.hcl", "b.np.hcl"} {
		text := []string{equalBodiesFleet, other}[n]
		for i := range 20 {
			text += fmt.Sprintf("instance \"vm%d\" {\n  flavor = flavor.small\n  image = image.linux\n  %s\n}\n",
				n*20+i, lines)
			text += []string{"", "\n", "# a comment\n"}[i%3]
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// sameAsUnshared loads dir with and without sharing, and reports whether the result shares bodies.
func sameAsUnshared(t *testing.T, dir string) bool {
	opts := Options{Limits: Limits{Iterations: 2000, Elements: 100}}
	got, gotDiags := Load(t.Context(), dir, opts)
	want, wantDiags := newLoader(t.Context(), dir, opts).loadFolder(dir)
	if a, b := fmt.Sprint(gotDiags.Errs(), len(gotDiags)), fmt.Sprint(wantDiags.Errs(), len(wantDiags)); a != b {
		t.Fatalf("messages: got %s, want %s", a, b)
	}
	if wantDiags.HasErrors() {
		return false
	}
	if !reflect.DeepEqual(gotDiags, wantDiags) {
		t.Errorf("warnings: got %v, want %v", gotDiags, wantDiags)
	}
	if !reflect.DeepEqual(got.Spec, want.Spec) || !reflect.DeepEqual(got.Graph(), want.Graph()) {
		t.Errorf("got %+v, want %+v", got.Spec, want.Spec)
	}
	for _, in := range want.Spec.Instances {
		for _, attribute := range []string{"image", "zone"} {
			if a, b := got.Locate(in.Address, attribute), want.Locate(in.Address, attribute); *a != *b {
				t.Errorf("%s of %s: at %#v, want %#v", attribute, in.Address, a, b)
			}
		}
	}
	last := got.ev.kinds["instance"].byLabel["vm39"]
	return last != nil && last.original != nil
}

var equalBodiesCases = []struct {
	name, lines, other string
	shares             bool
}{
	{"plain", `nic { network = network.lan }`, "", true},
	{"count", "count = 2\n metadata = { n = count.index }", "", true},
	{"for_each", "for_each = toset([\"a\", \"b\"])\n metadata = { for k in [each.key] : k => k }", "", true},
	{"a block in a heredoc", "user_data = <<E\n#!/bin/sh\n}\ninstance \"x\" {\nE", "", true},
	{"a warning elsewhere", "", "flavor \"odd \" {\n vcpus = 1\n ram = \"1GiB\"\n}\n", true},
	{"a warning in each", `user_data = "no header"`, "", false},
	{"an error in each", `zone = zone.none`, "", false},
	{"a later one names itself", `depends_on = [instance.vm30]`, "", false},
	{"a later one shuns itself", `different_host = [instance.vm30]`, "", false},
	{"one name for all", `name = "web"`, "", false},
	{"one address for all", "nic {\n network = network.lan\n fixed_ip = \"10.0.0.9\"\n}", "", false},
	{"a label twice", "", "instance \"vm3\" {\n}\n", false},
	{"a syntax error", "", "x = = 1\n", false},
	{"the budget", `metadata = { for i in range(100) : "k${i}" => "v" }`, "", false},
}

func TestEqualBodiesReadAsAnyOthers(t *testing.T) {
	for _, c := range equalBodiesCases {
		t.Run(c.name, func(t *testing.T) {
			if shares := sameAsUnshared(t, equalBodiesFolder(t, c.lines, c.other)); shares != c.shares {
				t.Errorf("bodies are shared: %t, want %t", shares, c.shares)
			}
		})
	}
}

func FuzzEqualBodies(f *testing.F) {
	for _, c := range equalBodiesCases {
		f.Add(c.lines, c.other)
	}
	f.Fuzz(func(t *testing.T, lines, other string) {
		if !strings.Contains(lines+other, "file") {
			sameAsUnshared(t, equalBodiesFolder(t, lines, other))
		}
	})
}

// A spec on its way to a server loses the difference between an empty list and none.
func TestEmptyFiltersCountAsNotWritten(t *testing.T) {
	f, diags := Load(t.Context(), equalBodiesFolder(t, "", "scheduler { filters = [] }\n"), Options{})
	if len(diags) != 1 || diags.HasErrors() || f.Spec.Scheduler.Filters != nil {
		t.Errorf("filters %#v, messages %v; want none, and a warning", f.Spec.Scheduler.Filters, diags)
	}
}
