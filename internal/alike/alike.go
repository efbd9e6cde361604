// Package alike finds the messages that have one cause, so that a command can print the first with a count. Begin with
// Group. It reads texts only, and so works for a new kind of message and for those of an older server. The page has
// the same rules in alike.js.
package alike

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Few is the number of similar messages up to which their differences are worth reading.
const Few = 3

// Key says which messages belong together.
type Key struct {
	Same    string // is equal if they differ in their subjects only; see Without
	Similar string // is equal if they also differ in particulars; see Blur
}

// Group groups the items that are the same, and those that are similar if they would make more than Few groups. Groups
// are in the order of their first items.
func Group[T any](items []T, keyOf func(T) Key) (groups [][]T) {
	keys, seen, variants := make([]Key, len(items)), map[Key]bool{}, map[string]int{}
	for i, item := range items {
		keys[i] = keyOf(item)
		if !seen[keys[i]] {
			seen[keys[i]] = true
			variants[keys[i].Similar]++
		}
	}
	at := map[Key]int{}
	for i, key := range keys {
		if variants[key.Similar] > Few {
			key.Same = ""
		}
		if _, ok := at[key]; !ok {
			at[key], groups = len(groups), append(groups, nil)
		}
		groups[at[key]] = append(groups[at[key]], items[i])
	}
	return groups
}

// mask takes the place of what is not compared.
const mask = "\x00"

// Without masks the names of a text's subject, where they stand as whole words. It also masks the article "a",
// which it could not tell from a subject of that name.
func Without(text string, names ...string) string {
	for _, name := range append(slices.Clip(names), "a") {
		if name == "" {
			continue
		}
		parts := strings.Split(text, name)
		var b strings.Builder
		b.WriteString(parts[0])
		for i, after := range parts[1:] {
			if before := parts[i]; before != "" && isInWord(before[len(before)-1]) || after != "" && isInWord(after[0]) {
				b.WriteString(name)
			} else {
				b.WriteString(mask)
			}
			b.WriteString(after)
		}
		text = b.String()
	}
	return unquoteMasks(text)
}

// unquoteMasks removes the quotes that only some subjects need in a command.
func unquoteMasks(text string) string { return strings.ReplaceAll(text, "'"+mask+"'", mask) }

func isInWord(c byte) bool {
	return c == '-' || c == '_' || c >= 0x80 || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
}

var (
	// word matches a word, name, address, path or URI, without the punctuation after it.
	word = lazy.Regexp(`(?:[.:+@?=&]*(?:[\w/\x00-]+|\[(?:\d+|"(?:[^"\\]|\\.)*")\]))+`)
	// particular matches the words that begin with a digit, paths, URIs, elements, UUIDs, MAC and IPv6 addresses, the
	// names of domains, and the addresses of blocks of which a fleet has many.
	particular = lazy.Regexp(`^(?:[\d/]|np-|[\da-f]{8}-|[\da-f]+:|(?:[\w-]+/)?` +
		`(?:instance|volume|snapshot|host|module)[.\[])|://|\x00|^[\w-]+\[`)
	maskedList = lazy.Regexp(`\x00(?:(?:, | and )\x00(?: more)?)+`)
)

// Blur masks what differs between guests and hosts whatever the cause: addresses, paths, numbers and the given names.
func Blur(text string, names map[string]bool) string {
	return maskedList().ReplaceAllString(unquoteMasks(word().ReplaceAllStringFunc(text, func(w string) string {
		if names[w] || strings.ContainsAny(w, "0123456789/.:["+mask) && particular().MatchString(w) {
			return mask
		}
		return w
	})), mask)
}

// List names the first subjects of a group, and counts the rest.
func List[T any](group []T, subjectOf func(T) string) string {
	var names []string
	seen := map[string]bool{}
	for _, item := range group {
		if name := subjectOf(item); !seen[name] {
			seen[name], names = true, append(names, name)
		}
	}
	return phrase.List(names, phrase.MaxNames)
}

// ListOthers is List without the subject of the first message, which may have several.
func ListOthers[T any](group []T, subjectOf func(T) string) string {
	first := subjectOf(group[0])
	return List(slices.DeleteFunc(slices.Clone(group), func(item T) bool { return subjectOf(item) == first }),
		subjectOf)
}

// Count returns the suffix for the first of n messages, which is "" if that is the only one.
func Count(n int) string {
	if n < 2 {
		return ""
	}
	return fmt.Sprintf(" (1 of %d alike)", n)
}

// Others is Count with the subjects of the other messages, for a text of one line.
func Others[T any](group []T, subjectOf func(T) string) string {
	if others := ListOthers(group, subjectOf); others != "" {
		return fmt.Sprintf(" (1 of %d alike; also %s)", len(group), others)
	}
	return Count(len(group))
}

// Line is a message of one line. Its text contains its subject.
type Line struct{ Subject, Text string }

// Fold returns one text for each cause.
func Fold(lines []Line) (texts []string) {
	for _, group := range Group(lines, func(l Line) Key {
		same := Without(l.Text, l.Subject)
		return Key{Same: same, Similar: Blur(same, nil)}
	}) {
		texts = append(texts, group[0].Text+Others(group, func(l Line) string { return l.Subject }))
	}
	return texts
}
