package cli_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// TestConfirm: only a line that says yes and nothing else agrees.
func TestConfirm(t *testing.T) {
	for typed, want := range map[string]error{
		"yes\n": nil, "yes": nil, " yes \r\n": nil,
		"yes no\n": cli.ExitCode(cli.ExitFailure), "no\n": cli.ExitCode(cli.ExitFailure),
		"y\n":     cli.ExitCode(cli.ExitFailure),
		"\nyes\n": cli.ExitCode(cli.ExitFailure),
		"":        cli.ExitCode(cli.ExitFailure),
	} {
		c := &cli.Context{In: strings.NewReader(typed), Err: io.Discard}
		if err := c.Confirm(t.Context(), "Delete %d%%?", 100); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", typed, err, want)
		}
	}
}

// TestConfirmTwice: a second question gets the second line, though both came at once.
func TestConfirmTwice(t *testing.T) {
	c := &cli.Context{In: strings.NewReader("yes\nyes\nno\n"), Err: io.Discard}
	for i, want := range []error{nil, nil, cli.ExitCode(cli.ExitFailure)} {
		if err := c.Confirm(t.Context(), "Go on?"); !errors.Is(err, want) {
			t.Errorf("question %d: %v, want %v", i+1, err, want)
		}
	}
}

// TestConfirmInterrupted: Ctrl-C ends the wait for an answer.
func TestConfirmInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, typing := io.Pipe()
		defer typing.Close()
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		c := &cli.Context{In: in, Err: io.Discard}
		go func() { ended <- c.Confirm(ctx, "Go on?") }()
		synctest.Wait()
		interrupt()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}
