package phrase

import (
	"fmt"
	"strconv"
	"strings"
)

// Count formats a number with the matching noun: "1 host", "2 hosts".
func Count(n int, one, many string) string { return strconv.Itoa(n) + " " + Plural(n, one, many) }

// Plural returns one if n is 1, and many otherwise.
func Plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// MaxNames is the usual number of names that one line of a message lists.
const MaxNames = 8

// List joins the first names, up to most of them, and counts the rest: "a, b and 3 more".
func List[S ~string](names []S, most int) string {
	var shown []string
	for _, name := range names[:min(len(names), most)] {
		shown = append(shown, string(name))
	}
	return AndMore(strings.Join(shown, ", "), len(names)-most)
}

// Addresses joins the first three addresses and counts the rest.
func Addresses[S ~string](all []S) string { return List(all, 3) }

// AndMore adds the number of the items that a text doesn't name, if there are any: "a and 3 more".
func AndMore(text string, more int) string {
	if more <= 0 {
		return text
	}
	return fmt.Sprintf("%s and %d more", text, more)
}

// Abridge keeps the first items, up to most of them. It replaces the rest with one item, which has their number in the
// given format, such as "and %d more".
func Abridge(items []string, most int, format string) []string {
	if len(items) <= most {
		return items
	}
	return append(items[:most:most], fmt.Sprintf(format, len(items)-most))
}

// Join lists all words, with a conjunction before the last: "a, b or c".
func Join(words []string, conjunction string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}

// Truncate cuts text that is longer than limit bytes, and marks the cut.
func Truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:max(limit, 0)], "") + "..."
}
