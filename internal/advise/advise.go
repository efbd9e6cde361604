// Package advise writes and finds the commands that messages advise. Such a command stands in backticks, has all its
// arguments, and can be pasted into a POSIX shell. Messages begin with Command or Quote.
package advise

import (
	"fmt"
	"strings"
)

// Command returns a novaplan command in backticks. Each operand of the format becomes one word for the shell:
//
//	Command("restore %s -from %s", address, id)
func Command(format string, operands ...any) string {
	words := make([]any, len(operands))
	for i, operand := range operands {
		words[i] = Quote(fmt.Sprint(operand))
	}
	return prefix + fmt.Sprintf(format, words...) + "`"
}

// prefix begins every advised command.
const prefix = "`novaplan "

// Quote returns text as one word for a shell. Brackets are quoted too, because zsh refuses instance.web[0].
func Quote[T ~string](text T) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,:/@%="
	if text != "" && strings.Trim(string(text), plain) == "" {
		return string(text)
	}
	return "'" + strings.ReplaceAll(string(text), "'", `'\''`) + "'"
}

// Cut slices text around the first advised command, and returns what follows the word novaplan in it.
func Cut(text string) (before, arguments, after string, found bool) {
	before, rest, _ := strings.Cut(text, prefix)
	quoted := false
	for i := 0; i < len(rest); i++ {
		switch {
		case rest[i] == '\'':
			quoted = !quoted
		case rest[i] == '\\' && !quoted:
			i++
		case rest[i] == '`' && !quoted:
			return before, rest[:i], rest[i+1:], true
		}
	}
	return text, "", "", false
}

// Replace passes the arguments of each advised command in text through edit.
func Replace(text string, edit func(arguments string) string) string {
	var b strings.Builder
	for {
		before, arguments, after, found := Cut(text)
		if !found {
			return b.String() + text
		}
		b.WriteString(before + prefix + edit(arguments) + "`")
		text = after
	}
}

// Fields splits text at white space, except within advised commands, which a line break would spoil.
func Fields(text string) []string {
	const glue = "\x00"
	text = Replace(text, func(arguments string) string { return glue + strings.ReplaceAll(arguments, " ", glue) })
	words := strings.Fields(strings.ReplaceAll(text, " "+glue, glue))
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], glue, " ")
	}
	return words
}
