package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/charmbracelet/colorprofile"
	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/escape"
)

// Context is what a command talks to: data goes to Out, everything else to Err. Both escape what would control a
// terminal; escape.Raw gives the file behind them.
type Context struct {
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	Env     []string
	NoColor bool
	Addr    string // of the server, see remote.go
	Build   Build

	Started time.Time     // of the command
	input   *bufio.Reader // In for who answers questions, see question.go
}

// Build identifies the running binary.
type Build struct {
	Version string
	Commit  string
	Release string // the version that a spec's required_version is compared with
}

// Notef writes a message beside the data.
func (c *Context) Notef(format string, args ...any) { fmt.Fprintf(c.Err, format+"\n", args...) }

// Warnf writes a warning to Err.
func (c *Context) Warnf(format string, args ...any) {
	c.Notef("%s %s", c.Palette(c.Err).Warn("Warning:"), fmt.Sprintf(format, args...))
}

// PrintError writes an error with its details.
func (c *Context) PrintError(err error) {
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(c.Err, "Interrupted.")
		return
	}
	fmt.Fprintf(c.Err, "%s %s\n", c.Palette(c.Err).Bad("Error:"), strings.TrimSpace(err.Error()))
	var detailed *wire.Error
	if errors.As(err, &detailed) {
		for _, d := range detailed.Detail {
			fmt.Fprintf(c.Err, "  %s\n", strings.ReplaceAll(d, "\n", "\n  "))
		}
	}
}

// Palette has colours when w is a terminal that wants them.
func (c *Context) Palette(w io.Writer) render.Palette {
	if c.NoColor || colorprofile.Detect(escape.Raw(w), c.Env) < colorprofile.ANSI {
		return render.Palette{}
	}
	return render.TrustedColours()
}

// Width of the terminal that messages go to; 0 when it is none.
func (c *Context) Width() int {
	if f, ok := escape.Raw(c.Err).(*os.File); ok {
		if w, _, err := term.GetSize(f.Fd()); err == nil {
			return min(w, 120)
		}
	}
	return 0
}

// Verbatim is Out for the content of files: a pipe or a file gets every byte as it is, a terminal doesn't.
func (c *Context) Verbatim() io.Writer {
	if f, ok := escape.Raw(c.Out).(*os.File); ok && term.IsTerminal(f.Fd()) {
		return c.Out
	}
	return escape.Raw(c.Out)
}

// Getenv looks a variable up.
func (c *Context) Getenv(name string) string {
	for _, e := range c.Env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
