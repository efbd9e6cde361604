package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/internal/textfile"
)

// maxSecret limits the bytes that AskSecret reads from a pipe or file.
const maxSecret = 16 << 10

// AskSecret reads one word from standard input. On a terminal it asks for it, and doesn't show what is typed.
func (c *Context) AskSecret(ctx context.Context, question string) (string, error) {
	text, err := c.readHidden(ctx, question)
	words := strings.Fields(text)
	if err == nil && len(words) != 1 {
		err = fmt.Errorf("standard input has %d words: want the secret alone", len(words))
	}
	if err != nil {
		return "", err
	}
	return words[0], nil
}

// AskNewPassword reads one line from standard input. On a terminal it asks twice, and doesn't show what is typed.
func (c *Context) AskNewPassword(ctx context.Context, question string) (string, error) {
	password, err := c.readHidden(ctx, question)
	if err != nil || terminalOf(c.In) == nil {
		return strings.TrimRight(password, "\r\n"), err
	}
	again, err := c.readHidden(ctx, "Once more: ")
	if err == nil && again != password {
		err = errors.New("the two passwords differ, and nothing was changed")
	}
	return password, err
}

func (c *Context) readHidden(ctx context.Context, question string) (string, error) {
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(c.In, maxSecret)) }
	if terminal := terminalOf(c.In); terminal != nil {
		if c.NoInput {
			return "", errors.New("-input=false was given: send the secret to standard input from a file or a pipe")
		}
		before, err := term.GetState(terminal.Fd())
		if err != nil {
			return "", err
		}
		defer c.Notef("")
		defer term.Restore(terminal.Fd(), before) // After an interrupt, the terminal would stay without echo.
		fmt.Fprint(c.Err, question)
		read = func() ([]byte, error) { return term.ReadPassword(terminal.Fd()) }
	}
	var data []byte
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case err := <-done:
		if err != nil {
			return "", fmt.Errorf("read standard input: %w", err)
		}
	}
	text, _, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("standard input: %w", err)
	}
	return string(text), nil
}
