package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/charmbracelet/colorprofile"
	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Context holds the streams, environment and global flags of one invocation. Data goes to Out, everything else to Err.
// Both escape terminal control sequences; escape.Raw returns the underlying writer.
type Context struct {
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	Env     []string
	NoColor bool
	NoInput bool   // -input=false: no question gets an answer
	Addr    string // the value of -addr
	Login   string // the value of -login
	Build   Build

	HostTimeouts    hypervisor.Timeouts // zero where the user has set none
	HasTimeoutsFlag bool

	Stack        string // the value of -stack
	AddressStack string // the prefix of an address among the arguments
	AllStacks    bool   // -all asks for the whole fleet
	// Guests has the addresses or names of the guests that the command is about, if it isn't about all. Warnings about
	// others are left out.
	Guests []string
	// These are set when a session is opened.
	Confined bool   // the credential is of one stack
	Selected string // the stack that the command is about; "" for the whole fleet
	Tenant   string // the stack whose prefix text output leaves out

	// These say where a saved plan belongs, if that is to a folder's record.
	PlanDir       string
	PlanSimulated bool

	Transcript *Transcript // if set, it also gets what PrintDiagnostics prints

	Read *sync.Map // the results that FromFile keeps; nil keeps none

	Started time.Time     // when the command started
	Applied []uint64      // the revisions that the command has made of its files
	input   *bufio.Reader // buffers In for questions
}

// Build identifies the running binary.
type Build struct {
	Version string
	Commit  string
	Release string // the version that a spec's required_version is compared with
}

// Notef writes a line to Err.
func (c *Context) Notef(format string, args ...any) {
	fmt.Fprintln(c.Err, render.LocalText(c.Tenant, fmt.Sprintf(format, args...)))
}

// NoteOnce writes a line to Err, unless it has done so before.
func (c *Context) NoteOnce(line string) {
	if c.IsNews(line) {
		c.Notef("%s", line)
	}
}

// IsNews reports whether this command asks about a text for the first time.
func (c *Context) IsNews(text string) bool {
	type note struct {
		c    *Context
		text string
	}
	_, said := noted.LoadOrStore(note{c, text}, true)
	return !said
}

var noted sync.Map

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
	c.Notef("%s %s", c.Palette(c.Err).Bad("Error:"), strings.TrimSpace(err.Error()))
	if detailed, ok := errors.AsType[*wire.Error](err); ok {
		for _, d := range detailed.Detail {
			c.Notef("  %s", strings.ReplaceAll(d, "\n", "\n  "))
		}
	}
}

// Palette returns a coloured palette if w is a terminal that supports colour, and a plain one otherwise.
func (c *Context) Palette(w io.Writer) render.Palette {
	if c.NoColor || colorprofile.Detect(escape.Raw(w), c.Env) < colorprofile.ANSI {
		return render.Palette{}
	}
	return render.TrustedColours()
}

// Layout returns the options for text on Out.
func (c *Context) Layout() render.Options {
	f, ok := escape.Raw(c.Out).(*os.File)
	return render.Options{Palette: c.Palette(c.Out), Terminal: ok && term.IsTerminal(f.Fd())}
}

// Width returns the width at which to wrap messages, or 0 if Err is not a terminal.
func (c *Context) Width() int {
	if f, ok := escape.Raw(c.Err).(*os.File); ok {
		if w, _, err := term.GetSize(f.Fd()); err == nil {
			return min(w, 120)
		}
	}
	return 0
}

// Verbatim returns Out for printing file contents: unescaped for a pipe or file, escaped for a terminal.
func (c *Context) Verbatim() io.Writer {
	if f, ok := escape.Raw(c.Out).(*os.File); ok && term.IsTerminal(f.Fd()) {
		return c.Out
	}
	return escape.Raw(c.Out)
}

// Getenv returns the value of a variable in Env.
func (c *Context) Getenv(name string) string {
	for _, e := range c.Env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
