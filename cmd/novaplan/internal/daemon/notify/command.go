package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
)

// Command runs a program, without a shell, with the message as a line of JSON on its standard input.
type Command struct {
	Program string
	Args    []string
}

// Send implements Transport.
func (c *Command) Send(ctx context.Context, m *Message) error {
	var complaint tail
	cmd := exec.CommandContext(ctx, c.Program, c.Args...)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(m.encode()), &complaint, time.Second
	platform.KillWithChildren(cmd)
	switch err := cmd.Run(); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // It has succeeded, and a child of it works on.
		return nil
	case len(complaint) > 0:
		return fmt.Errorf("%s: %w: %s", c.Program, err, bytes.TrimSpace(complaint))
	default:
		return fmt.Errorf("%s: %w", c.Program, err)
	}
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	const most = 500
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-most):]
	return len(p), nil
}
