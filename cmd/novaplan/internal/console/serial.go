package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/platform"
)

// PrintOutput prints the output of a serial port for the given time, or a hint if there was none.
func PrintOutput(
	ctx context.Context, c *cli.Context, address string, port io.ReadWriteCloser, wait time.Duration,
) error {
	listening, stop := context.WithTimeout(ctx, wait)
	defer stop()
	defer context.AfterFunc(listening, func() { port.Close() })()
	written, err := copyOutput(escape.Raw(c.Out), port)
	// Whatever follows our own Close is its effect.
	if err != nil && listening.Err() == nil {
		return fmt.Errorf("console: %w", err)
	}
	if written == 0 && ctx.Err() == nil {
		c.Notef("%s printed nothing on its serial port within %s. -for listens longer; without -log, "+
			"press Enter to wake a login.", address, wait)
	}
	return ctx.Err()
}

// Attach connects the terminal to a serial port until the user detaches or the port closes.
func Attach(c *cli.Context, address string, port io.ReadWriteCloser) error {
	keys := c.In
	if in, ok := c.In.(*os.File); ok && term.IsTerminal(in.Fd()) {
		c.Notef("Connected to %s. Leave with Ctrl-] or ~.", address)
		old, err := term.MakeRaw(in.Fd())
		if err != nil {
			return fmt.Errorf("console: %w", err)
		}
		defer func() { _ = term.Restore(in.Fd(), old); c.Notef("") }()
		keys = platform.Keys(in)
	}
	done := make(chan error, 2)
	go func() { _, err := copyOutput(escape.Raw(c.Out), port); done <- err }()
	go func() { done <- copyInput(port, keys) }()
	err := <-done
	port.Close()
	if err == nil || errors.Is(err, errDetached) || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return fmt.Errorf("console: %w", err)
}

// failureLine matches the line with which the controller ends the stream of a console that has failed.
var failureLine = lazy.Regexp(`\r\nnovaplan: ([^\r]+)\r\n$`)

// copyOutput copies the port's output until it ends. If it ends with a failureLine, that is the error.
func copyOutput(out io.Writer, port io.Reader) (int64, error) {
	var last tail
	written, err := io.Copy(io.MultiWriter(out, &last), port)
	if match := failureLine().FindSubmatch(last); err == nil && match != nil {
		err = errors.New(render.Printable(string(match[1])))
	}
	return written, err
}

// tail keeps the last tailSize bytes that were written to it.
type tail []byte

const tailSize = 4096

func (t *tail) Write(p []byte) (int, error) {
	all := append(*t, p...)
	*t = all[max(0, len(all)-tailSize):]
	return len(p), nil
}

var errDetached = errors.New("left")

// detachKey is Ctrl-], as in telnet and virsh.
const detachKey = 0x1d

// copyInput copies input to the port up to an escape: Ctrl-], or ~. at the start of a line. There, ~~ sends one ~.
func copyInput(port io.Writer, in io.Reader) error {
	buf := make([]byte, 1024)
	escape := escapeFilter{lineStart: true}
	for {
		n, err := in.Read(buf)
		out, left := escape.filter(buf[:n])
		if _, err := port.Write(out); err != nil {
			return err
		}
		if left {
			return errDetached
		}
		if err != nil {
			return err
		}
	}
}

// escapeFilter detects escape sequences in the input.
type escapeFilter struct {
	lineStart bool // at the beginning of a line
	tilde     bool // a leading ~ was held back
}

func (e *escapeFilter) filter(in []byte) (out []byte, left bool) {
	var b bytes.Buffer
	for _, ch := range in {
		if ch == detachKey || e.tilde && ch == '.' {
			return b.Bytes(), true
		}
		if e.tilde {
			e.tilde = false
			if ch != '~' {
				b.WriteByte('~')
			}
		} else if e.lineStart && ch == '~' {
			e.tilde = true
			continue
		}
		b.WriteByte(ch)
		e.lineStart = ch == '\r' || ch == '\n'
	}
	return b.Bytes(), false
}
