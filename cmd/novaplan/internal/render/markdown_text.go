package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Text of users and hosts appears in a comment only as code. Backslashes would not do, because forges look for
// mentions, references and links after they have parsed the Markdown.

// markdown builds a comment from blocks.
type markdown struct{ strings.Builder }

// paragraph adds Markdown as it is.
func (m *markdown) paragraph(text string) {
	if m.Len() > 0 {
		m.WriteByte('\n')
	}
	m.WriteString(text + "\n")
}

// fold adds a code block that the reader has to open.
func (m *markdown) fold(title, language, text string, room int) {
	m.paragraph("<details><summary>" + title + "</summary>")
	m.code(language, text, room)
	m.paragraph("</details>")
}

// maxCodeLine limits a line of a code block, in bytes.
const maxCodeLine = 600

// code adds any text as a code block of about room bytes at most.
func (m *markdown) code(language, text string, room int) {
	if text = strings.Trim(text, "\n"); text == "" {
		return
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		line = phrase.Truncate(escape.Line(line), min(maxCodeLine, room/2))
		// Indented, a fence doesn't end the block, and GitLab takes no slash for a quick action.
		if start := strings.TrimLeft(line, " \t"); strings.HasPrefix(start, "```") || strings.HasPrefix(start, "/") {
			line = "    " + line
		}
		lines[i] = line
	}
	m.paragraph("```" + language + "\n" + strings.Join(withoutMiddle(lines, room), "\n") + "\n```")
}

// withoutMiddle drops lines until the rest fits into room bytes. The end stays, because a plan has its totals there.
func withoutMiddle(lines []string, room int) []string {
	head, tail := 0, len(lines)
	for left := room / 5; tail > 0 && len(lines[tail-1]) < left; tail-- {
		left, room = left-len(lines[tail-1])-1, room-len(lines[tail-1])-1
	}
	for ; head < tail && len(lines[head]) < room; head++ {
		room -= len(lines[head]) + 1
	}
	if head == tail {
		return lines
	}
	gap := fmt.Sprintf("... %s left out here; novaplan plan prints all", Count(tail-head, "line"))
	return append(append(lines[:head:head], gap), lines[tail:]...)
}

// plainWord matches a word that means nothing to Markdown or to a forge.
var plainWord = lazy.Regexp(`^\(?([A-Za-z0-9][A-Za-z0-9'-]*|[0-9]+\.[0-9]+|-[a-z]+)\)?[.,;:]?$`)

// prose returns a sentence in which all but plain words are code.
func prose(text string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if !plainWord().MatchString(word) {
			words[i] = codeSpan(word)
		}
	}
	return strings.Join(words, " ")
}

// codeSpan returns any text as inline code. Backticks become apostrophes, so that none can end it.
func codeSpan(text string) string {
	return "`" + strings.ReplaceAll(phrase.Truncate(escape.Line(text), maxCodeLine), "`", "'") + "`"
}
