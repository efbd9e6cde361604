package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// bashScript follows cobra's script, and takes addresses out of its hands. That one inserts the common beginning of
// several matches unquoted, and fails within an open quote.
const bashScript = `
__novaplan_addresses()
{
    local line
    COMPREPLY=()
    while IFS= read -r line; do
        COMPREPLY+=("$line")
    done < <("${1/#\~/$HOME}" completion bash --line="${COMP_LINE:0:COMP_POINT}" --word="$2" \
        --list="$((COMP_TYPE == 63))" 2>/dev/null)
    ((${#COMPREPLY[@]})) || __start_novaplan "$@"
}

if [[ $(type -t compopt) = "builtin" ]]; then
    complete -o default -F __novaplan_addresses novaplan
fi
`

// Bash prints the addresses or names with which a command line can go on, quoted so that each can replace word, which
// ends the line. If they are only to be listed, they aren't quoted.
func (x *completer) Bash(ctx context.Context, w io.Writer, line, word string, list bool) error {
	before, ok := strings.CutSuffix(line, word)
	if !ok {
		return nil
	}
	words, kept := splitBashLine(line).all, splitBashLine(before)
	x.root.SetArgs(append([]string{cobra.ShellCompNoDescRequestCmd}, cli.NormalizeFlags(x.root, words[1:])...))
	x.root.SetOut(io.Discard)
	x.root.SetErr(io.Discard)
	if err := x.root.ExecuteContext(ctx); err != nil {
		return err
	}
	// bash begins a new word after an open quote, and after the = of a flag.
	begun := kept.all[len(kept.all)-1]
	if strings.HasPrefix(begun, "-") {
		_, begun, _ = strings.Cut(begun, "=")
	}
	var text strings.Builder
	for _, name := range x.offered {
		if rest, ok := strings.CutPrefix(name, begun); ok && list {
			text.WriteString(name + "\n")
		} else if ok {
			text.WriteString(escapeForBash(rest, kept.open) + "\n")
		}
	}
	_, err := fmt.Fprint(w, text.String())
	return err
}

// bashWords is an unfinished command line, without its quoting.
type bashWords struct {
	all  []string // the last is the one being typed, and may be empty
	open rune     // the quote that is still open, or 0
}

// splitBashLine reads a line as a shell does, but expands nothing.
func splitBashLine(line string) (w bashWords) {
	var word strings.Builder
	escaped, begun := false, false
	for _, r := range line {
		switch {
		case escaped:
			if escaped = false; w.open == '"' && !strings.ContainsRune("\"\\$`", r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
		case r == '\\' && w.open != '\'':
			escaped = true
		case w.open != 0 && r == w.open:
			w.open = 0
		case w.open == 0 && (r == '\'' || r == '"'):
			w.open = r
		case w.open == 0 && (r == ' ' || r == '\t'):
			if begun {
				w.all = append(w.all, word.String())
			}
			word.Reset()
			begun = false
			continue
		default:
			word.WriteRune(r)
		}
		begun = true
	}
	w.all = append(w.all, word.String())
	return w
}

// escapeForBash returns text as it has to be typed while a quote is open, or none.
func escapeForBash(text string, open rune) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case open == '\'' && r == '\'':
			out.WriteString(`'\''`)
		case open == '"' && r == '!': // A backslash would stay.
			out.WriteString(`"\!"`)
		case open == '"' && strings.ContainsRune("\"\\$`", r),
			open == 0 && strings.ContainsRune(" !\"#$&'()*,:;<=>?@[\\]^`{|}~", r):
			out.WriteString(`\` + string(r))
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}
