package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/test/advicetest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// operand stands for a value that is known only when the program runs.
const operand = "1"

var (
	formatVerb = regexp.MustCompile(`%(\[\d\])?[sdvq]`)
	// mention matches a command outside backticks, with the flags that follow it directly.
	mention = regexp.MustCompile(`novaplan((?: [a-z][a-z0-9-]*)+)((?: -[a-z][a-z-]*)+)`)
)

// unaddressed lists the sources that name commands without their arguments, because they can't know them.
var unaddressed = []string{
	"internal/server/cloud/",       // tells API clients what to ask an operator for
	"internal/server/api/export/",  // says in a file what has written it
	"reconcile/hypervisor/",        // knows domains, but no addresses
	"spec/lang/instance_resize.go", // is the reference of an attribute
}

//tier:race all
func TestAdvisedCommandsExist(t *testing.T) {
	checked, root := 0, quietRoot()
	forEachText(t, func(at, text string) {
		text = formatVerb.ReplaceAllString(text, operand)
		whole := !slices.ContainsFunc(unaddressed, func(p string) bool { return strings.HasPrefix(at, p) })
		advise.Replace(text, func(command string) string {
			if checked++; strings.HasPrefix(command, "{") || strings.HasPrefix(command, operand) {
				return "" // This is the block of the language, or the name is computed.
			}
			if err := checkAdvice(command, whole); err != nil {
				t.Errorf("%s: `novaplan %s`: %v", at, command, err)
			}
			return ""
		})
		for _, m := range mention.FindAllStringSubmatch(text, -1) {
			if _, rest, _ := root.Find(strings.Fields(m[1])); len(rest) == 0 {
				if err := checkAdvice(m[1]+m[2], false); err != nil {
					t.Errorf("%s: %s: %v", at, m[0], err)
				}
			}
		}
	})
	if t.Logf("%d commands", checked); checked < 200 {
		t.Errorf("only %d advised commands were found", checked)
	}
}

func TestWrongAdviceIsFound(t *testing.T) {
	for _, command := range []string{
		"resume 1", "trash empty", "operator raft peers", "stop -now 1", "reboot", "fence HOST", "revert '1'",
		"plan -out",
	} {
		if checkAdvice(command, true) == nil {
			t.Errorf("novaplan %s passes", command)
		}
	}
}

func quietRoot() *cobra.Command { return newRoot(&cli.Context{Out: io.Discard, Err: io.Discard}) }

// checkAdvice checks that a command and its flags exist. A whole one must also have its arguments, ready for a shell.
func checkAdvice(command string, whole bool) error {
	root := quietRoot()
	cmd, rest, err := root.Find(cli.NormalizeFlags(root, strings.Fields(command)))
	if err != nil || cmd == root {
		return errors.New("there is no such command")
	}
	var args []string
	for i := 0; i < len(rest); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(rest[i], "-"), "=")
		flag := cmd.Flag(name)
		if len(name) == 1 {
			flag = cmd.Flags().ShorthandLookup(name)
		}
		switch {
		case rest[i][0] != '-':
			args = append(args, rest[i])
		case name == "help":
			return nil
		case flag == nil:
			return fmt.Errorf("there is no flag -%s", name)
		case whole && flag.NoOptDefVal == "" && !hasValue:
			if i++; i == len(rest) {
				return fmt.Errorf("-%s has no value", name)
			}
			_ = flag.Value.Set(rest[i]) // The operand needn't be of the flag's type.
		case !hasValue:
			_ = flag.Value.Set(flag.NoOptDefVal)
		}
	}
	if !whole {
		return nil
	}
	if strings.Contains(command, "'"+operand+"'") {
		return errors.New("an address may contain a quote: use advise.Command")
	}
	_, err = advicetest.Command("`novaplan "+command+"`", "")
	return cmp.Or(err, cmd.ValidateArgs(args))
}

// forEachText calls visit with each string of the program. Concatenations are joined.
func forEachText(t *testing.T, visit func(at, text string)) {
	tree, positions := os.DirFS("../.."), token.NewFileSet()
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (name == "internal/test" || name != "." && d.Name()[0] == '.' ||
			d.Name() == "testdata" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		ast.Inspect(file, func(n ast.Node) bool {
			if text := textOf(n); strings.Contains(text, "novaplan ") {
				visit(positions.Position(n.Pos()).String(), text)
				return false
			}
			return true
		})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// textOf returns the text of an expression, with operand for what isn't constant.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // A number has no text.
		return text
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return textOf(n.X) + textOf(n.Y)
		}
	case *ast.CallExpr:
		if types.ExprString(n.Fun) == "advise.Command" {
			return "`novaplan " + textOf(n.Args[0]) + "`"
		}
	}
	return operand
}

func TestAdviceActsOnTheSameFleet(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("it's", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ running, advised, added string }{
		{"plan .", "apply", ""},
		{"plan -var password=secret", "apply", ""},
		{"plan -var-file a -var-file b", "apply", " -var-file a -var-file b"},
		{"plan -simulate it's", "trash purge a", ` -simulate -chdir 'it'\''s'`},
		{"plan -simulate -chdir up it's", "apply saved.plan", " -chdir up"},
		{"plan -simulate", "validate", ""},
		{"init -simulate", "plan", ""},
		{"status -addr https://a:1 -stack shop", "trash", " -stack shop -addr https://a:1"},
		{"status -stack shop", "fence kvm1", ""},
		{"status -stack shop", "token create", ""},
		{"status -login prod", "server token list", " -login prod"},
		{"status -login prod", "server token create", ""},
		{"status -stack shop", "trash -stack other", ""},
	} {
		in := &invocation{c: &cli.Context{}}
		root := newRoot(in.c)
		cmd, rest, err := root.Find(cli.NormalizeFlags(root, strings.Fields(c.running)))
		if err = cmp.Or(err, cmd.ParseFlags(rest)); err != nil {
			t.Fatal(err)
		}
		in.cmd, in.args = cmd, cmd.Flags().Args()
		if got := in.complete(c.advised); got != c.advised+c.added {
			t.Errorf("%s advises %s, want %s", c.running, got, c.advised+c.added)
		}
	}
}

func TestQuoteSurvivesAShell(t *testing.T) {
	tooltest.Need(t, "sh")
	for _, text := range []string{"", "/srv/vms", "my vms", "it's", "$HOME", "a*b", "~", "a\nb", `a\b`, "x?a=1&b=2"} {
		out, err := exec.Command("sh", "-c", "printf '<%s>' "+advise.Quote(text)).Output()
		if err != nil || string(out) != "<"+text+">" {
			t.Errorf("%q arrives as %s: %v", text, out, err)
		}
	}
}
