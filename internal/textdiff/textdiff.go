// Package textdiff compares texts by line, for `novaplan fmt -diff` and for plans.
package textdiff

import (
	"fmt"
	"strings"
)

// diffContext is how many unchanged lines a hunk shows around a change.
const diffContext = 3

// Lines returns the lines that go and come, after "- " and "+ ". A line such as "@ line 3" precedes each run of them.
func Lines(before, after string) []string {
	return Masked(before, after, strings.Split(before, "\n"), strings.Split(after, "\n"))
}

// Masked is Lines, but shows the elements of old and now in place of the texts' own lines.
func Masked(before, after string, old, now []string) (lines []string) {
	for _, e := range matchLines(splitLines([]byte(before)), splitLines([]byte(after))) {
		lines = append(lines, fmt.Sprint("@ line ", e.bFrom+1))
		for _, line := range old[e.aFrom:e.aTo] {
			lines = append(lines, "- "+line)
		}
		for _, line := range now[e.bFrom:e.bTo] {
			lines = append(lines, "+ "+line)
		}
	}
	return lines
}

// Unified returns the difference between two versions of a file as a patch.
func Unified(name string, before, after []byte) string {
	a, b := splitLines(before), splitLines(after)
	var out strings.Builder
	fmt.Fprintf(&out, "--- old/%s\n+++ new/%s\n", name, name)
	edits := matchLines(a, b)
	for start := 0; start < len(edits); {
		end := start + 1
		for end < len(edits) && edits[end].aFrom-edits[end-1].aTo <= 2*diffContext {
			end++
		}
		writeHunk(&out, a, b, edits[start:end])
		start = end
	}
	return out.String()
}

func splitLines(src []byte) []string {
	s := strings.Split(string(src), "\n")
	if s[len(s)-1] == "" {
		s = s[:len(s)-1]
	}
	return s
}

// lineEdit replaces lines [aFrom,aTo) by [bFrom,bTo).
type lineEdit struct{ aFrom, aTo, bFrom, bTo int }

// matchLines matches greedily: the next equal line within a window ends a change.
func matchLines(a, b []string) []lineEdit {
	const window = 200
	var edits []lineEdit
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		if i < len(a) && j < len(b) && a[i] == b[j] {
			i, j = i+1, j+1
			continue
		}
		di, dj := len(a)-i, len(b)-j
	search:
		for total := 1; total < min(window, di+dj); total++ {
			for x := 0; x <= total; x++ {
				if y := total - x; i+x < len(a) && j+y < len(b) && a[i+x] == b[j+y] {
					di, dj = x, y
					break search
				}
			}
		}
		edits = append(edits, lineEdit{i, i + di, j, j + dj})
		i, j = i+di, j+dj
	}
	return edits
}

func writeHunk(out *strings.Builder, a, b []string, edits []lineEdit) {
	first, last := edits[0], edits[len(edits)-1]
	from, to := max(0, first.aFrom-diffContext), min(len(a), last.aTo+diffContext)
	bFrom := first.bFrom - (first.aFrom - from)
	fmt.Fprintf(out, "@@ -%d,%d +%d,%d @@\n", from+1, to-from, bFrom+1, last.bTo+(to-last.aTo)-bFrom)
	at := from
	for _, e := range edits {
		for ; at < e.aFrom; at++ {
			out.WriteString(" " + a[at] + "\n")
		}
		for ; at < e.aTo; at++ {
			out.WriteString("-" + a[at] + "\n")
		}
		for _, l := range b[e.bFrom:e.bTo] {
			out.WriteString("+" + l + "\n")
		}
	}
	for ; at < to; at++ {
		out.WriteString(" " + a[at] + "\n")
	}
}
