package lsp

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"go.lsp.dev/protocol"
	"go.lsp.dev/uri"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec/lang"
)

func TestMain(m *testing.M) { fixture.Main(m, specdir.RunChild) }

const (
	fleet = `variable "size" {
  description = "How many web servers run."
  type        = object({ web = number, label = string })
}
locals { racks = { a = { ip = "10.0.0.1" } } }
host "kvm" {
  for_each = local.racks
  uri      = "sim://${each.key}"
}
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = 10
}
flavor "m1.big" {
  vcpus = 8
  ram   = "8GiB"
}
network "lan" { bridge = "br0" }
instance "db" { flavor = flavor.small }
module "team" {
  source   = "./team"
  for_each = toset(["shop"])
  flavor   = flavor.small
}
`
	team = `variable "flavor" { description = "The size of the guests." }
variable "servers" { default = 1 }
instance "web" { flavor = var.flavor }
output "names" { value = instance.web.name }
`
)

// newFolder returns a folder whose path needs escapes in a URI.
func newFolder(t testing.TB) string {
	dir := filepath.Join(t.TempDir(), "my flöte #1")
	for name, text := range map[string]string{
		"fleet.np.hcl": fleet, "team/team.np.hcl": team, "zones.np.json": `{"zone": {"az1": {}}}`,
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// typeIn opens a file with a text in which | marks the cursor.
func typeIn(s *server, path, text string) protocol.TextDocumentPositionParams {
	before, after, _ := strings.Cut(text, "|")
	s.edit(uri.File(path), before+after)
	lines := strings.Split(before, "\n")
	at := protocol.Position{Line: uint32(len(lines) - 1)}
	for _, r := range lines[at.Line] {
		at.Character++
		if r > 0xffff {
			at.Character++
		}
	}
	return protocol.TextDocumentPositionParams{
		TextDocument: protocol.TextDocumentIdentifier{URI: uri.File(path)}, Position: at,
	}
}

func complete(t testing.TB, s *server, at protocol.TextDocumentPositionParams) map[string]*protocol.TextEdit {
	result, err := s.Completion(t.Context(), &protocol.CompletionParams{TextDocumentPositionParams: at})
	if err != nil {
		t.Fatal(err)
	}
	edits := map[string]*protocol.TextEdit{}
	for _, item := range result.(*protocol.CompletionList).Items {
		edits[item.Label] = item.TextEdit.(*protocol.TextEdit)
	}
	return edits
}

func TestEveryBlockArgumentAndChoiceIsOffered(t *testing.T) {
	s, path, count := &server{workspace: newWorkspace()}, filepath.Join(t.TempDir(), "a.np.hcl"), 0
	expect := func(text, label string) {
		if count++; complete(t, s, typeIn(s, path, text))[label] == nil {
			t.Errorf("%s isn't offered in\n%s", label, text)
		}
	}
	var walk func(before, after string, b lang.BlockDoc)
	walk = func(before, after string, b lang.BlockDoc) {
		for _, a := range b.Arguments {
			expect(before+"|"+after, a.Name)
			for _, value := range a.Values {
				cursor := map[bool]string{true: "[|]", false: "|"}[strings.HasPrefix(a.Type, "list")]
				expect(before+a.Name+" = "+cursor+after, value)
				expect(strings.TrimRight(before, "\n ")+" "+a.Name+" = "+cursor+" "+after[1:], value)
			}
			for _, key := range a.Keys {
				expect(before+a.Name+" = {\n    |\n  }"+after, key.Name)
				for _, value := range key.Values {
					expect(before+a.Name+` = { "`+key.Name+`" = | }`+after, value)
				}
			}
		}
		for _, nested := range b.Blocks {
			expect(before+"|"+after, nested.Name)
			label := map[bool]string{true: ` "x"`}[nested.Label != "none"]
			walk(before+nested.Name+label+" {\n  ", "\n}"+after, nested)
		}
	}
	walk("", "\n", lang.BlockDoc{Blocks: lang.Blocks()})
	for name := range lang.Functions() {
		expect("locals {\n  a = "+name[:2]+"|\n}\n", name)
	}
	if count < 500 {
		t.Errorf("only %d names were tried", count)
	}
}

func TestCompletion(t *testing.T) {
	dir := newFolder(t)
	in := func(line string) string { return "instance \"a\" {\n  " + line + "\n}\n" }
	out := func(value string) string { return "output \"a\" {\n  value = " + value + "\n}\n" }
	for _, c := range []struct{ text, label, line, not string }{
		{"inst|", "instance", "instance", "image"},
		{in("fla|"), "flavor", "  flavor", "image"},
		{"instance \"a\" {\n  fla|", "flavor", "  flavor", ""},
		{in("fl|av = 1"), "flavor", "  flavor = 1", ""},
		{in("nic { net| }"), "network", "  nic { network }", "name"},
		{in("nic { network = | }"), "network.lan", "  nic { network = network.lan }", "flavor"},
		{in("nic { network = |}"), "network.lan", "  nic { network = network.lan}", "flavor"},
		{in("nic { network = |"), "network.lan", "  nic { network = network.lan", "flavor"},
		{in("nic { network = network.| }"), "lan", "  nic { network = network.lan }", ""},
		{in("nic { | }"), "network", "  nic { network }", "flavor"},
		{`host "a" { mode = | }`, "drain", `host "a" { mode = "drain" }`, "uri"},
		{in("properties = { hw_f| }"), "hw_firmware_type", "  properties = { hw_firmware_type }", "os_type"},
		{in(`properties = { os_type = "w|" }`), "windows", `  properties = { os_type = "windows" }`, "linux"},
		{in(`properties = merge(local.a, { a = 1, os_t| })`), "os_type",
			`  properties = merge(local.a, { a = 1, os_type })`, ""},
		{in("properties = { os_type = var.| }"), "size", "  properties = { os_type = var.size }", "linux"},
		{in("properties = {}\n  nic { hw| }"), "", "", "hw_firmware_type"},
		{in("metadata = { hw| }"), "", "", "hw_firmware_type"},
		{`flavor "a" { extra_specs = { "hw:cpu_m|" = "x" } }`, "hw:cpu_mode",
			`flavor "a" { extra_specs = { "hw:cpu_mode" = "x" } }`, "hw:tpm_model"},
		{`flavor "a" { extra_specs = { quota| } }`, "quota:cpu_shares",
			`flavor "a" { extra_specs = { "quota:cpu_shares" } }`, ""},
		{in("flavor = |"), "flavor.small", "  flavor = flavor.small", "network.lan"},
		{in("flavor = fl|"), `flavor["m1.big"]`, `  flavor = flavor["m1.big"]`, ""},
		{in("flavor = flavor.|"), "small", "  flavor = flavor.small", ""},
		{in("flavor = flavor.|"), "m1.big", `  flavor = flavor["m1.big"]`, ""},
		{in("flavor = true ? fla| : null"), "flavor.small", "  flavor = true ? flavor.small : null", ""},
		{in("zone = |"), "zone.az1", "  zone = zone.az1", ""},
		{in(`state = "st|"`), "stopped", `  state = "stopped"`, ""},
		{in(`state = "|`), "stopped", `  state = "stopped"`, ""},
		{in(`name = "😀é${var.size.l|`), "label", `  name = "😀é${var.size.label`, "web"},
		{in(`name = "see var.|"`), "", "", "size"},
		{in(`# fla|`), "", "", "flavor"},
		{in(`name = upper(va|`), "var.size", `  name = upper(var.size`, ""},
		{in(`name = |`), "network.lan", "  name = network.lan", "instance.db"},
		{in("depends_on = [|]"), "instance.db", "  depends_on = [instance.db]", "flavor.small"},
		{in(`depends_on = [module.team["shop"].instance.|]`), "web",
			`  depends_on = [module.team["shop"].instance.web]`, ""},
		{in("count = 2\n  name = cou|"), "count.index", "  name = count.index", ""},
		{in("name = cou|"), "", "", "count.index"},
		{in("for_each = local.racks\n  name = each.value.|"), "ip", "  name = each.value.ip", ""},
		{in("for_each = host.kvm\n  name = host.kvm[each.key].u|"), "uri", "  name = host.kvm[each.key].uri", ""},
		{in("dynamic \"nic\" {\n for_each = []\n content {\n fixed|\n}\n}"), "fixed_ip", " fixed_ip", ""},
		{in("dynamic \"nic\" {\n for_each = []\n content {\n mac = nic.|\n}\n}"), "value", " mac = nic.value", ""},
		{out("[for h in host.kvm : h.|]"), "labels", "  value = [for h in host.kvm : h.labels]", ""},
		{out("{ a = [local.|] }"), "racks", "  value = { a = [local.racks] }", ""},
		{out("instance.db.nic[*].|"), "fixed_ip", "  value = instance.db.nic[*].fixed_ip", ""},
		{out(`module.team["shop"].|`), "names", `  value = module.team["shop"].names`, "instance"},
		{"module \"b\" {\n  source = \"./team\"\n  ser|\n}\n", "servers", "  servers", ""},
		{"variable \"b\" {\n  type = str|\n}\n", "string", "  type = string", ""},
		{"locals {\n  |\n}\n", "", "", "name"},
		{"zone \"broken {\n  a = [\n\n" + in("image = image.|") + "image \"later\" {}\n", "later",
			"  image = image.later", ""},
		{"/*\nimage \"off\" {}\n*/\nimage \"on\" {}\n" + in("image = image.o|n"), "on",
			"  image = image.on", "off"},
		{"\ufeffinst|\r\n", "instance", "\ufeffinstance\r", ""},
		{"instance \"a\" {\r\n  flavor = flavor.s|\r\n}\r\n", "small", "  flavor = flavor.small\r", ""},
	} {
		s := &server{workspace: newWorkspace()}
		at := typeIn(s, filepath.Join(dir, "new.np.hcl"), c.text)
		edits := complete(t, s, at)
		if edit := edits[c.label]; edits[c.not] != nil || edit == nil && c.label != "" {
			t.Errorf("%q: want %q and not %q among %v", c.text, c.label, c.not, slices.Sorted(maps.Keys(edits)))
		} else if edit != nil {
			line := utf16.Encode([]rune(strings.Split(strings.Replace(c.text, "|", "", 1), "\n")[at.Position.Line]))
			from, to := edit.Range.Start.Character, edit.Range.End.Character
			if got := string(utf16.Decode(line[:from])) + edit.NewText + string(utf16.Decode(line[to:])); got != c.line {
				t.Errorf("%q becomes %q, want %q", c.text, got, c.line)
			}
		}
	}
	s := &server{workspace: newWorkspace()}
	if complete(t, s, typeIn(s, filepath.Join(dir, "env", "prod.npvars"), "si|"))["size"] == nil {
		t.Error("a file of variables isn't offered the folder's variables")
	}
}

func describe(locations []protocol.Location) string {
	var all []string
	for _, l := range locations {
		all = append(all, fmt.Sprintf("%s:%d", filepath.Base(l.URI.FsPath()), l.Range.Start.Line+1))
	}
	return strings.Join(all, " ")
}

func TestHoverAndDefinition(t *testing.T) {
	dir := newFolder(t)
	for _, c := range []struct{ text, hover, definition string }{
		{`inst|ance "a" {}`, "A virtual machine.", ""},
		{`instance "a" { sta|te = "" }`, `Default: "running".`, ""},
		{`locals { a = up|per("") }`, "upper case", ""},
		{`locals { a = "😀${va|r.size.web}" }`, "How many web servers run.", "fleet.np.hcl:1"},
		{`locals { a = flavor.small.r|am }`, "_number_", "fleet.np.hcl:10"},
		{`locals { a = flavor.sm|all }`, "`vcpus = 1`, `ram = \"1GiB\"`, `disk = 10`", "fleet.np.hcl:10"},
		{`image "a" { properties = { hw_firm|ware_type = "uefi" } }`, "Choices: bios, uefi.", ""},
		{`flavor "a" { extra_specs = { "hw:cpu_|policy" = "shared" } }`, "pinned", ""},
		{`locals { a = flavor["m1.|big"] }`, "flavor", "fleet.np.hcl:15"},
		{`locals { a = host.k|vm[local.k].name }`, "host with for_each", "fleet.np.hcl:6"},
		{`locals { a = local.ra|cks }`, "local value", "fleet.np.hcl:5"},
		{`locals { a = zone.a|z1 }`, "zone", "zones.np.json:1"},
		{`locals { a = module.team[local.k].na|mes }`, "output", "team.np.hcl:4"},
		{"module \"b\" {\n  source = \"./team\"\n  fla|vor = 1\n}", "The size of the guests.", "team.np.hcl:1"},
		{`module "b" { source = "./te|am" }`, "", "team.np.hcl:1"},
		{`moved { to = module.team["shop"].instance.w|eb }`, "A virtual machine.", "team.np.hcl:3"},
		{"variable \"v\" { description = \"![a](b) <i>\" }\nlocals { a = var.|v }", `!\[a](b) \<i>`, "new.np.hcl:1"},
	} {
		s := &server{workspace: newWorkspace()}
		at := typeIn(s, filepath.Join(dir, "new.np.hcl"), c.text)
		text := ""
		if hover, _ := s.Hover(t.Context(), &protocol.HoverParams{TextDocumentPositionParams: at}); hover != nil {
			text = hover.Contents.(*protocol.MarkupContent).Value
		}
		found, _ := s.Definition(t.Context(), &protocol.DefinitionParams{TextDocumentPositionParams: at})
		if got := describe(found.(protocol.LocationSlice)); got != c.definition || !strings.Contains(text, c.hover) {
			t.Errorf("%s: got %q at %q, want %q at %q", c.text, text, got, c.hover, c.definition)
		}
	}
}

func TestReferences(t *testing.T) {
	s, dir := &server{workspace: newWorkspace()}, newFolder(t)
	for _, c := range []struct{ file, text, want string }{
		{"fleet.np.hcl", strings.Replace(fleet, `"small"`, `"sm|all"`, 1), "fleet.np.hcl:20 fleet.np.hcl:24"},
		{"team/team.np.hcl", strings.Replace(team, "var.fl", "var.fl|", 1), "fleet.np.hcl:24 team.np.hcl:3"},
	} {
		at := typeIn(s, filepath.Join(dir, c.file), c.text)
		found, _ := s.References(t.Context(), &protocol.ReferenceParams{TextDocumentPositionParams: at})
		if got := describe(found); got != c.want {
			t.Errorf("%s: got %s, want %s", c.file, got, c.want)
		}
	}
}

// askEverything makes each request, without the recovery that Serve has.
func askEverything(t testing.TB, s *server, at protocol.TextDocumentPositionParams) {
	for label, edit := range complete(t, s, at) {
		if r := edit.Range; r.Start.Line != r.End.Line || r.Start.Character > r.End.Character {
			t.Errorf("%s replaces %v", label, r)
		}
	}
	ctx := t.Context()
	_, _ = s.Hover(ctx, &protocol.HoverParams{TextDocumentPositionParams: at})
	_, _ = s.SignatureHelp(ctx, &protocol.SignatureHelpParams{TextDocumentPositionParams: at})
	_, _ = s.Definition(ctx, &protocol.DefinitionParams{TextDocumentPositionParams: at})
	_, _ = s.References(ctx, &protocol.ReferenceParams{TextDocumentPositionParams: at})
	_, _ = s.DocumentSymbol(ctx, &protocol.DocumentSymbolParams{TextDocument: at.TextDocument})
	_, _ = s.Formatting(ctx, &protocol.DocumentFormattingParams{TextDocument: at.TextDocument})
}

func TestHalfTypedFilesAreAnswered(t *testing.T) {
	s, path := &server{workspace: newWorkspace()}, filepath.Join(newFolder(t), "fleet.np.hcl")
	for i := 0; i < len(fleet); i += 3 {
		askEverything(t, s, typeIn(s, path, fleet[:i]+"|"))
		askEverything(t, s, typeIn(s, path, fleet[:i]+"|"+fleet[i+strings.IndexByte(fleet[i:], '\n'):]))
	}
}

func FuzzRequests(f *testing.F) {
	f.Add(team, uint8(2), uint8(30), false)
	f.Add("\ufeffa = {\r\n b = \"😀${", uint8(9), uint8(200), true)
	f.Add("locals { a = "+strings.Repeat("[", 5000), uint8(0), uint8(200), false)
	dir := newFolder(f)
	f.Fuzz(func(t *testing.T, text string, line, column uint8, variables bool) {
		s := &server{workspace: newWorkspace()}
		name := map[bool]string{true: "a.npvars", false: "a.np.hcl"}[variables]
		at := typeIn(s, filepath.Join(dir, name), strings.ToValidUTF8(text, "?"))
		at.Position = protocol.Position{Line: uint32(line), Character: uint32(column)}
		askEverything(t, s, at)
	})
}

// BenchmarkCompletion edits a file of 800 instance blocks.
func BenchmarkCompletion(b *testing.B) {
	var text strings.Builder
	for i := range 800 {
		fmt.Fprintf(&text, "instance \"vm%d\" {\n  flavor = flavor.small\n  nic { network = network.lan }\n}\n", i)
	}
	s, path := &server{workspace: newWorkspace()}, filepath.Join(newFolder(b), "a.np.hcl")
	for b.Loop() {
		complete(b, s, typeIn(s, path, text.String()+"instance \"a\" {\n  flavor = |\n}\n"))
	}
}
