// Package textdiff compares texts by line, for plans.
package textdiff

import (
	"fmt"
	"strings"
)

// Lines returns the lines that go and come, after "- " and "+ ". A line such as "@ line 3" precedes each run of them.
func Lines(before, after string) []string {
	return Masked(before, after, strings.Split(before, "\n"), strings.Split(after, "\n"))
}

// Masked is Lines, but shows the elements of old and now in place of the texts' own lines.
func Masked(before, after string, old, now []string) (lines []string) {
	for _, e := range matchLines(splitLines(before), splitLines(after)) {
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

func splitLines(text string) []string {
	s := strings.Split(text, "\n")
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
