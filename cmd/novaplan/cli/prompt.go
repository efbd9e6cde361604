package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/platform"
)

// Confirm asks before what may not be undone. Only a line that says yes and nothing else agrees; the end of ctx, as by
// Ctrl-C, ends the wait.
func (c *Context) Confirm(ctx context.Context, question string, args ...any) error {
	question = fmt.Sprintf(question, args...) + " Type yes to go on; anything else changes nothing: "
	text, err := c.prompt(ctx, question, "-auto-approve doesn't ask")
	switch {
	case err != nil:
		return err
	case text == "yes":
		return nil
	}
	c.Notef("Nothing was changed.")
	return ExitCode(ExitFailure)
}

// prompt returns the line that somebody answers with, without white space around it. On a terminal, what was typed
// before the question was there is no answer to it. A script may write its answers ahead, a line for each question;
// where nobody is there to be asked, it is told what to use instead.
func (c *Context) prompt(ctx context.Context, question, instead string) (string, error) {
	noAnswer := "(no answer: standard input is at its end; " + instead + ")"
	if c.input == nil {
		c.input = bufio.NewReader(c.In) // one for all questions: it may have read the next answer already
	}
	terminal := terminalOf(c.In)
	if terminal != nil {
		discardTypeahead(terminal, c.input)
	}
	fmt.Fprint(c.Err, question)
	answer := make(chan string, 1)
	go func(typed *bufio.Reader) {
		line, err := typed.ReadString('\n')
		if err != nil && line == "" {
			line = noAnswer
		}
		answer <- strings.TrimSpace(line)
	}(c.input)
	select {
	case <-ctx.Done():
		c.Notef("")
		return "", ctx.Err()
	case text := <-answer:
		if text == noAnswer || terminal == nil {
			c.Notef("%s", render.Printable(text)) // as if it had been typed
		}
		return text, nil
	}
}

// terminalOf returns in when it is a terminal, else nil.
func terminalOf(in io.Reader) *os.File {
	if file, ok := in.(*os.File); ok && term.IsTerminal(file.Fd()) {
		return file
	}
	return nil
}

// discardTypeahead throws away what was typed at a terminal and not read yet, a line that was only begun included. In
// the background it does nothing: the kernel would stop the process for it, as it does for reading.
func discardTypeahead(terminal *os.File, read *bufio.Reader) {
	if !platform.InForeground(terminal) {
		return
	}
	_ = platform.FlushInput(terminal) // a terminal that is gone has nothing
	_, _ = read.Discard(read.Buffered())
}

// ConfirmName has somebody type the name of what is about to go for good: a yes is typed too easily. given is what a
// script said instead.
func (c *Context) ConfirmName(ctx context.Context, name, given, what string) error {
	if given != "" {
		return c.checkName(given, name)
	}
	text, err := c.prompt(ctx, fmt.Sprintf("\n%s Type %s to go on; anything else changes nothing: ", what, name),
		"-confirm says the name")
	if err != nil {
		return err
	}
	return c.checkName(text, name)
}

func (c *Context) checkName(given, name string) error {
	if given == name {
		return nil
	}
	c.Notef("That isn't %s. Nothing was changed.", name)
	return ExitCode(ExitFailure)
}
