package lang

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

const docsFile = "../../docs/reference/language.md"

// documented lists the blocks of the language with what describes them.
func documented() map[string]struct {
	doc    string
	schema *schema
} {
	type d = struct {
		doc    string
		schema *schema
	}
	out := map[string]d{}
	for _, b := range Blocks() {
		out[b.Name] = d{tableOf(b.Name).description(), tableOf(b.Name).schema()}
	}
	out["backup"] = d{defaultBackupTable.doc, newBodyTable("", backupLimitFields...).sch}
	return out
}

func attributeTable(s *schema) string {
	var b strings.Builder
	if len(s.fields) > 0 {
		b.WriteString("| argument | type | default | meaning |\n|---|---|---|---|\n")
	}
	for _, f := range s.fields {
		if f.name == "count" || f.name == "for_each" {
			continue // The page describes these once, for all blocks.
		}
		def := f.def
		switch {
		case f.required:
			def = "required"
		case def == "":
			def = "none"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", f.name, f.typ, def, f.doc)
	}
	for _, n := range s.blocks {
		label := ""
		switch {
		case n.labelRequired:
			label = ` "name"`
		case n.labelled:
			label = ` ["name"]`
		}
		times := "any number"
		if n.max == 1 {
			times = "at most one"
		}
		fmt.Fprintf(&b, "\n`%s%s { ... }`, %s: %s.\n\n%s", n.name, label, times, n.doc, attributeTable(n.schema))
	}
	return b.String()
}

func generated(t *testing.T, marker string) string {
	if name, ok := strings.CutPrefix(marker, "attributes: "); ok {
		d, ok := documented()[name]
		if !ok {
			t.Fatalf("no block %q", name)
		}
		doc := ""
		if d.doc != "" {
			doc = d.doc + "\n\n"
		}
		return doc + attributeTable(d.schema)
	}
	switch marker {
	case "functions":
		var names []string
		for _, name := range sortedKeys(newEvaluator(context.Background(), "", Options{}).base.Functions) {
			if _, no := refusedFunctions[name]; !no {
				names = append(names, "`"+name+"`")
			}
		}
		return strings.Join(names, ", ") + ".\n"
	case "check functions":
		return "`" + strings.Join(expr.CheckFunctionNames(), "`, `") + "`.\n"
	case "image properties":
		b := strings.Builder{}
		b.WriteString("| property | values | meaning |\n|---|---|---|\n")
		for _, name := range sortedKeys(imageProperties) {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n",
				name, imageProperties[name].describeValues(), imageProperties[name].doc)
		}
		return b.String()
	case "limits":
		l := Limits{}.withDefaults()
		return fmt.Sprintf("| limit | value |\n|---|---|\n"+
			"| bytes per file | %d |\n"+
			"| bytes in all spec and variable files of a folder | %d |\n"+
			"| nesting of brackets, templates and blocks | %d |\n"+
			"| operators in one expression | %d |\n"+
			"| nesting of `for` expressions | %d |\n"+
			"| iterations of all `for` expressions and ranges in a folder | %d |\n"+
			"| elements of one block's `count` or `for_each` | %d |\n"+
			"| instances outside modules | %d |\n"+
			"| length of a chain of references | %d |\n"+
			"| characters in a local value, counting 64 per list or map element | %d |\n"+
			"| modules, counting each element of a `count` or `for_each` | %d |\n"+
			"| nesting of modules | %d |\n"+
			"| different folders of modules | %d |\n"+
			"| bytes in the files of modules, counted once for each use | %d |\n"+
			"| elements of all blocks in modules | %d |\n"+
			"| steps of all checks in a plan | %d |\n",
			l.FileBytes, l.FolderBytes, l.Nesting, l.Operators, l.ForNesting, l.Iterations, l.Elements, l.Elements,
			l.References, l.Value, l.Modules, spec.MaxModuleDepth, maxModuleFolders, l.FolderBytes, l.Elements,
			expr.MaxCheckSteps)
	}
	t.Fatalf("unknown marker %q", marker)
	return ""
}

var (
	markers  = regexp.MustCompile(`(?s)<!-- ([a-z][a-z_: ]*) -->\n.*?<!-- end -->`)
	examples = regexp.MustCompile("(?s)```hcl\n(.*?)```")
)

func TestDocsMatchTheTables(t *testing.T) {
	src, err := os.ReadFile(docsFile)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	want := markers.ReplaceAllStringFunc(string(src), func(old string) string {
		m := markers.FindStringSubmatch(old)[1]
		seen[m] = true
		return "<!-- " + m + " -->\n" + generated(t, m) + "<!-- end -->"
	})
	for name := range documented() {
		if !seen["attributes: "+name] {
			t.Errorf("%s has no section for %s", docsFile, name)
		}
	}
	if *update {
		if err := os.WriteFile(docsFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, string(src)); diff != "" {
		t.Errorf("%s (-want +got); -update rewrites it:\n%s", docsFile, diff)
	}
}

func TestEveryArgumentIsDescribed(t *testing.T) {
	var walk func(where string, s *schema)
	walk = func(where string, s *schema) {
		for _, f := range s.fields {
			if f.doc == "" || f.typ == "" {
				t.Errorf("%s.%s has no description or type", where, f.name)
			}
		}
		for _, b := range s.blocks {
			if b.doc == "" {
				t.Errorf("%s.%s has no description", where, b.name)
			}
			walk(where+"."+b.name, b.schema)
		}
	}
	for name, d := range documented() {
		walk(name, d.schema)
	}
}

func TestEveryFieldOfAnInstanceCanBeWritten(t *testing.T) {
	for f := range reflect.TypeFor[spec.Instance]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		_, isField := instanceTable.sch.index[strings.TrimSuffix(name, "_written")]
		_, isBlock := instanceTable.sch.nested[strings.Replace(name, "nics", "nic", 1)]
		if name != "address" && name != "source" && name != spec.AdminPassKey && !isField && !isBlock {
			t.Errorf("spec.Instance.%s needs a row named %q in instanceTable", f.Name, name)
		}
	}
}

func TestDocsExamplesLoad(t *testing.T) {
	src, err := os.ReadFile(docsFile)
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, m := range examples.FindAllStringSubmatch(string(src), -1) {
		if formatted, diags := Format("example", []byte(m[1])); diags.HasErrors() || string(formatted) != m[1] {
			t.Errorf("not formatted: %v\n%s", diags, m[1])
		}
		all.WriteString(m[1] + "\n")
	}
	f := mustLoad(t, map[string]string{"docs.np.hcl": all.String()}, Options{Version: "0.1.0"})
	if len(f.Spec.Instances) != 4 || len(f.Spec.Hosts) != 4 {
		t.Errorf("%d instances, %d hosts", len(f.Spec.Instances), len(f.Spec.Hosts))
	}
}
