package patch

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

// maxContext is how many unchanged lines a patch has on each side, as far as these are public.
const maxContext = 3

// secrecy says whether a line may be shown to a user who can read the evaluated spec but not the files.
type secrecy int

const (
	public    secrecy = iota
	commented         // public except for a comment
	private
)

// patchOf returns a splice as a unified diff, or the zero Patch if it changes a private line or could apply in the
// wrong place.
func (e *editor) patchOf(s splice) whatif.Patch {
	src := e.files[s.at.Filename]
	old, edited := slices.Collect(bytes.Lines(src)), slices.Collect(bytes.Lines(s.applyTo(src)))
	start, oldEnd, newEnd := 0, len(old), len(edited)
	for start < min(oldEnd, newEnd) && bytes.Equal(old[start], edited[start]) {
		start++
	}
	for start < min(oldEnd, newEnd) && bytes.Equal(old[oldEnd-1], edited[newEnd-1]) {
		oldEnd, newEnd = oldEnd-1, newEnd-1
	}
	lines := e.classifyLines(s, old)
	if slices.Contains(lines[start:oldEnd], private) {
		return whatif.Patch{}
	}
	from, to := start, oldEnd
	for from > max(0, start-maxContext) && lines[from-1] == public {
		from--
	}
	for to < min(len(old), oldEnd+maxContext) && lines[to] == public {
		to++
	}
	// In a file that has shifted since, git applies a hunk wherever it matches, which must not be another block.
	for ; bytes.Count(src, bytes.Join(old[from:to], nil)) > 1; from-- {
		if from > 0 && lines[from-1] == public {
			continue
		}
		if !s.anywhere {
			return whatif.Patch{}
		}
		break
	}
	var text strings.Builder
	former := headerPath("a/" + s.at.Filename)
	if _, exists := e.files[s.at.Filename]; !exists {
		former = "/dev/null"
	}
	fmt.Fprintf(&text, "--- %s\n+++ %s\n@@ -%s +%s @@\n", former,
		headerPath("b/"+s.at.Filename), hunkRange(from, to), hunkRange(from, to+newEnd-oldEnd))
	writeLines(&text, " ", old[from:start])
	writeLines(&text, "-", old[start:oldEnd])
	writeLines(&text, "+", edited[start:newEnd])
	writeLines(&text, " ", old[oldEnd:to])
	p := whatif.Patch{
		Text: text.String(), Command: "git apply", HasComment: slices.Contains(lines[start:oldEnd], commented),
	}
	if to == oldEnd && to < len(old) { // By default, git expects a hunk without trailing context to end the file.
		p.Command += " --unidiff-zero"
	}
	return p
}

func headerPath(path string) string {
	if strings.ContainsAny(path, " \t\r\n\"\\") {
		return strconv.Quote(path)
	}
	return path
}

// hunkRange formats the lines [from, to). An empty range is named by the line before it.
func hunkRange(from, to int) string { return fmt.Sprintf("%d,%d", min(from+1, to), to-from) }

func writeLines(out *strings.Builder, sign string, lines [][]byte) {
	for _, line := range lines {
		out.WriteString(sign + string(line))
		if !bytes.HasSuffix(line, []byte("\n")) {
			out.WriteString("\n\\ No newline at end of file\n")
		}
	}
}

// classifyLines returns the secrecy of each line of the edited file. Any string or number may be a secret or a part of
// one, unless it is in a range that is known to be public.
func (e *editor) classifyLines(s splice, lines [][]byte) []secrecy {
	known := append(e.publicRanges(), s.public)
	for _, b := range e.parse(s.at.Filename).Blocks {
		if b.Range().ContainsOffset(s.at.Start.Byte) {
			known = append(known, b.LabelRanges...)
		}
	}
	out := make([]secrecy, len(lines))
	tokens, _ := hclsyntax.LexConfig(e.files[s.at.Filename], s.at.Filename, hcl.InitialPos) // The file was parsed.
	for _, t := range tokens {
		level := public
		switch t.Type {
		case hclsyntax.TokenComment:
			level = commented
		case hclsyntax.TokenQuotedLit, hclsyntax.TokenStringLit, hclsyntax.TokenNumberLit:
			if !slices.ContainsFunc(known, t.Range.Overlaps) {
				level = private
			}
		}
		first := t.Range.Start.Line - 1
		last := first + bytes.Count(bytes.TrimSuffix(t.Bytes, []byte("\n")), []byte("\n"))
		for i := first; i <= min(last, len(out)-1); i++ {
			out[i] = max(out[i], level)
		}
	}
	for i, line := range lines {
		if text := string(line); spec.WithoutLogins(text) != text {
			out[i] = private
		}
	}
	return out
}

// publicRanges returns the changed attribute, and those attributes of its block that the evaluated spec shows as they
// are written. The arguments of a function and the values of for_each may never appear there.
func (e *editor) publicRanges() (ranges []hcl.Range) {
	if e.block == nil {
		return nil
	}
	changed, _ := e.change.Attribute()
	for name, a := range e.block.Body.Attributes {
		hasPassword := bytes.Contains(a.SrcRange.SliceBytes(e.files[a.SrcRange.Filename]), []byte(spec.AdminPassKey))
		if name == changed || name != "user_data" && name != "for_each" && !hasPassword && isVerbatim(a.Expr) {
			ranges = append(ranges, a.SrcRange)
		}
	}
	return ranges
}

// isVerbatim reports whether an expression consists only of literals, references, templates, lists and objects.
func isVerbatim(expr hclsyntax.Expression) bool {
	verbatim := true
	_ = hclsyntax.VisitAll(expr, func(node hclsyntax.Node) hcl.Diagnostics {
		switch node.(type) {
		case *hclsyntax.LiteralValueExpr, *hclsyntax.ScopeTraversalExpr, *hclsyntax.TemplateExpr,
			*hclsyntax.TupleConsExpr, *hclsyntax.ObjectConsExpr, *hclsyntax.ObjectConsKeyExpr:
		default:
			verbatim = false
		}
		return nil
	})
	return verbatim
}
