package render

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// outsideCode parses a comment as GitHub's Markdown, and returns its text and HTML that aren't code. It fails on every
// element that a comment has no use for.
func outsideCode(t *testing.T, comment string) string {
	t.Helper()
	source := []byte(comment)
	var out strings.Builder
	tree := parser.New(parser.WithExtensions(extension.NewGFMParser())).Parse(source)
	err := ast.Walk(tree, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := node.(type) {
		case *ast.CodeBlock:
			if n.CodeBlockKind != ast.CodeBlockKindFenced {
				return ast.WalkStop, errors.New("the comment has an indented block")
			}
		case *ast.CodeSpan:
			return ast.WalkSkipChildren, nil
		case *ast.Text:
			out.Write(n.Value.Bytes(source))
		case *ast.HTMLBlock:
			out.Write(n.Value.Bytes(source))
		case *ast.RawHTML:
			out.Write(n.Value.Bytes(source))
		case *ast.Document, *ast.Heading, *ast.Paragraph, *ast.Emphasis, *ast.Strong:
		default:
			return ast.WalkStop, fmt.Errorf("the comment has a %s", node.Kind())
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		t.Fatalf("%v:\n%s", err, comment)
	}
	return out.String()
}

func TestMarkdownKeepsUsersTextInCode(t *testing.T) {
	for _, odd := range []string{
		"\n```\n@EVIL", "\r```\r@EVIL", "\n   ````\n# EVIL", "</details><b>EVIL</b>", "` @EVIL `", "`` @EVIL",
		"\n/merge EVIL", "a | EVIL |\n-|-", "[EVIL](https://example.org)", "www.EVIL.org", "\x1b[31m@EVIL", "\\` @EVIL",
	} {
		message := []wire.Message{{Summary: odd, Detail: []string{odd}}}
		p := &wire.Plan{
			Changes: []wire.Change{
				{Address: odd, Action: "terminate", Details: []string{odd}, Weakens: []string{odd}},
				{Address: "output.x", Action: "update", Texts: []wire.TextDiff{{Name: odd, Lines: []string{odd}}}},
			},
			Errors: message, Warnings: message, LeftOut: []wire.LeftOut{{Name: odd}},
		}
		for _, comment := range []string{
			PlanMarkdown(p, Options{}, Comment{Stack: odd, Commit: odd, Warnings: odd}), FailureMarkdown(odd),
		} {
			outside := outsideCode(t, comment)
			if !strings.Contains(comment, "EVIL") || regexp.MustCompile(`[@#>.\[]EVIL|\|`).MatchString(outside) ||
				regexp.MustCompile(`(?m)^/|[\r\x1b]`).MatchString(comment) ||
				strings.Count(outside, "<details>") != strings.Count(outside, "</details>") {
				t.Errorf("%q gives:\n%s", odd, comment)
			}
		}
	}
}

func TestMarkdownFitsIntoAComment(t *testing.T) {
	p, long := &wire.Plan{Summary: wire.Summary{Terminate: 1667, LostDisks: 1667}}, strings.Repeat("ü\x01", 150)
	kinds := []wire.Change{
		{Action: "terminate"}, {Action: "restart", Interrupts: true}, {Action: "update", Weakens: []string{long}},
		{Action: "update", Irreversible: long}, {Action: "create", Reason: wire.Reason{Code: "successor"}},
		{Action: "create", Reason: wire.Reason{Code: "returned"}},
	}
	for i := range 10000 {
		c := kinds[i%len(kinds)]
		c.Address = fmt.Sprintf("instance.guest%d", i)
		p.Changes = append(p.Changes, c)
		if i < 200 {
			m := wire.Message{Summary: c.Address + long}
			p.Errors, p.Warnings = append(p.Errors, m), append(p.Warnings, m)
			p.LeftOut = append(p.LeftOut, wire.LeftOut{Name: long})
		}
	}
	comment := PlanMarkdown(p, Options{}, Comment{Stack: long, Commit: long, Warnings: long})
	if len(comment) > 64000 { // A workflow may add a few lines.
		t.Errorf("the comment has %d bytes", len(comment))
	}
	if outside := outsideCode(t, comment); !strings.Contains(outside, "destroys 1667 disks") ||
		!strings.Contains(comment, "lines left out here") || !strings.Contains(comment, "\nPlan: ") {
		t.Errorf("the verdict, the gap or the totals are missing:\n%s", comment)
	}
}

func TestMarkdownVerdicts(t *testing.T) {
	create, failure := []wire.Change{{Address: "instance.a", Action: "create"}}, []wire.Message{{Summary: "no"}}
	for want, p := range map[string]wire.Plan{
		"✅ No changes": {},
		"✅ This plan destroys and interrupts nothing":          {Changes: create},
		"⚠️ This plan leaves out 1 host that couldn't be read": {Summary: wire.Summary{Unseen: 1}},
		"⚠️ This plan gives up 1 object": {
			Changes: []wire.Change{{Address: "instance.a", Action: "forget"}},
		},
		"⚠️ This plan destroys 2 disks, interrupts 1 guest": {
			Changes: create, Summary: wire.Summary{LostDisks: 2, Interrupt: 1},
		},
		"⚠️ This plan will destroy or interrupt what is busy now": {
			Changes: create, Warnings: []wire.Message{{Code: "deferred-terminate"}},
		},
		"❌ This plan has errors":       {Changes: create, Errors: failure},
		"❌ This plan can't be applied": {Errors: failure},
	} {
		if got, _, _ := strings.Cut(PlanMarkdown(&p, Options{}, Comment{}), "\n"); got != "### "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
