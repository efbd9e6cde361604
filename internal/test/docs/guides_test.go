package docs

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxWords is the length of a page that somebody still reads.
const maxWords = 1500

func TestTaskPagesAreShort(t *testing.T) {
	release := regexp.MustCompile(`\b(?:[Rr]elease|before|from) [0-9a-f]{7,8}\b|go test `)
	for _, page := range manual(t) {
		if folder := path.Base(path.Dir(page)); folder == "reference" || folder == "contributing" {
			continue
		}
		text, _, _ := strings.Cut(textOf(t, page), "<!-- What follows is written by")
		if found := release.FindString(text); found != "" {
			t.Errorf("%s has %q, which belongs in the changelog or the reference", page, found)
		}
		if words := len(strings.Fields(textOf(t, page))); words > maxWords {
			t.Errorf("%s has %d words, and the limit is %d: move lists to the reference and rare rules to a design "+
				"note, and drop what a message explains", page, words, maxWords)
		}
	}
}

// TestGuidesNameNoInternals checks that the pages for users name neither Go tests nor the record's feature levels.
// A figure may have the command that measures it.
func TestGuidesNameNoInternals(t *testing.T) {
	forDevelopers := []string{"architecture.md", "performance.md", "tested.md", "tenant-bounds.md"}
	internal := regexp.MustCompile(`\bTest[A-Z]\w+|_test\.go|\b(?:[Ff]eature|[Rr]ecord|before|below|needs?) level \d+|` +
		`level \d+ of the record`)
	measuring := regexp.MustCompile("go test [^`\n]*")
	for _, page := range manual(t) {
		if slices.Contains(forDevelopers, path.Base(page)) {
			continue
		}
		text := spaces.ReplaceAllString(measuring.ReplaceAllString(textOf(t, page), ""), " ")
		for _, found := range internal.FindAllString(text, -1) {
			t.Errorf("%s names %q: say what a user gets, or in which release", page, found)
		}
	}
}
