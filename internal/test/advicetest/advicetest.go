// Package advicetest does what a message advises, for the scenario scripts and the lab tests. Begin with Command.
package advicetest

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
)

var (
	lineBreak   = regexp.MustCompile(`[ \t]*\r?\n[ \t]*`)
	placeholder = regexp.MustCompile(`(^|[=.:/])[A-Z][A-Z_]*$|\.\.\.|…|%!`)
	question    = regexp.MustCompile(`Type (\S.*?) to go on; anything else changes nothing: $`)
)

// Command returns the arguments of the first command in output that matches pattern. The pattern sees the command
// without its backticks and the word novaplan. It is an error if a user could not paste that command.
func Command(output, pattern string) ([]string, error) {
	want, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	for rest := lineBreak.ReplaceAllString(output, " "); ; {
		_, command, after, found := advise.Cut(rest)
		if !found {
			return nil, fmt.Errorf("no advised command matches %q in:\n%s", pattern, output)
		}
		if rest = after; !want.MatchString(command) {
			continue
		}
		words, err := split(command)
		if err != nil {
			return nil, fmt.Errorf("`novaplan %s` can't be pasted: %w", command, err)
		}
		return words, nil
	}
}

// split divides a command into words as a shell does. It refuses placeholders, and whatever a shell would expand.
func split(command string) (words []string, err error) {
	for rest := strings.TrimSpace(command); rest != ""; rest = strings.TrimLeft(rest, " ") {
		var word string
		if word, rest, err = cutWord(rest); err != nil {
			return nil, err
		}
		if placeholder.MatchString(word) {
			return nil, fmt.Errorf("%s is a placeholder", word)
		}
		words = append(words, word)
	}
	return words, nil
}

func cutWord(text string) (word, rest string, err error) {
	for text != "" && text[0] != ' ' {
		switch c := text[:1]; {
		case c == "'":
			quoted, after, closed := strings.Cut(text[1:], "'")
			if !closed {
				return "", "", errors.New("a quote isn't closed")
			}
			word, text = word+quoted, after
		case c == `\` && len(text) > 1:
			word, text = word+text[1:2], text[2:]
		case strings.Contains(`"[]*?$<>|&;(){}#!~`, c):
			return "", "", fmt.Errorf("%s isn't quoted", c)
		default:
			word, text = word+c, text[1:]
		}
	}
	return word, text, nil
}

// Confirmer reads a command's standard error, and types what each request for confirmation asks for.
type Confirmer struct {
	Stdin io.Writer // the command's standard input
	line  string
}

func (c *Confirmer) Write(p []byte) (int, error) {
	c.line += string(p)
	c.line = c.line[strings.LastIndexByte(c.line, '\n')+1:]
	if asked := question.FindStringSubmatch(c.line); asked != nil {
		c.line = ""
		_, _ = fmt.Fprintln(c.Stdin, asked[1]) // A command that has ended reports that itself.
	}
	return len(p), nil
}
