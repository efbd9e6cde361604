package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/charmbracelet/colorprofile"
	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/escape"
)

// The exit codes.
const (
	exitOK          = 0
	exitError       = 1
	exitChanges     = 2   // plan -detailed-exitcode
	exitUnformatted = 3   // fmt -check
	exitRemoved     = 4   // server: an operator took this member out; the service doesn't start it again
	exitInterrupted = 130 // Ctrl-C
)

// cli is what a command talks to: data goes to Out, everything else to Err. Both escape what would control a
// terminal; escape.Raw gives the file behind them.
type cli struct {
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	Env     []string
	NoColor bool
	Addr    string // of the server, see remote.go
	Build   buildInfo

	began time.Time     // of the command
	typed *bufio.Reader // In for who answers questions, see question.go
}

// exit is an error that only carries an exit code: everything was said already.
type exit int

func (e exit) Error() string { return fmt.Sprintf("exit %d", int(e)) }

// run carries out one command line and returns the exit code. No panic leaves it.
func run(ctx context.Context, args []string, c *cli) (code int) {
	c.Out, c.Err = escape.NewWriter(c.Out), escape.NewWriter(c.Err)
	defer func() {
		if v := recover(); v != nil {
			code = c.bug(v, debug.Stack())
		}
	}()
	c.began, c.Build = time.Now(), buildInfo{Version: version, Commit: commit, Release: release()}
	// The first signal cancels ctx. Commands that must finish running operations also watch the signals themselves.
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newRoot(c)
	root.SetArgs(doubleDashes(args))
	err := root.ExecuteContext(ctx)
	return c.conclude(ctx, err)
}

func (c *cli) conclude(ctx context.Context, err error) int {
	var code exit
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &code):
		return int(code)
	}
	c.fail(err)
	switch {
	case errors.Is(err, cluster.ErrRemoved):
		return exitRemoved
	case errors.Is(err, context.Canceled) || ctx.Err() != nil:
		return exitInterrupted
	}
	return exitError
}

// fail writes an error with its details.
func (c *cli) fail(err error) {
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(c.Err, "Interrupted.")
		return
	}
	fmt.Fprintf(c.Err, "%s %s\n", c.palette(c.Err).Bad("Error:"), strings.TrimSpace(err.Error()))
	var detailed *wire.Error
	if errors.As(err, &detailed) {
		for _, d := range detailed.Detail {
			fmt.Fprintf(c.Err, "  %s\n", strings.ReplaceAll(d, "\n", "\n  "))
		}
	}
}

// bug says that novaplan itself failed and keeps the stack in a file instead of on the terminal.
func (c *cli) bug(value any, stack []byte) int {
	fmt.Fprintf(c.Err, "Error: this is a bug of novaplan %s: %v\n", version, value)
	path := filepath.Join(os.TempDir(), fmt.Sprintf("novaplan-bug-%d.txt", os.Getpid()))
	if err := os.WriteFile(path, fmt.Appendf(nil, "novaplan %s %s\n%v\n\n%s", version, commit, value, stack),
		0o600); err == nil {
		fmt.Fprintf(c.Err, "  Please report it with %s. What was under way is finished by the next apply.\n", path)
	}
	return exitError
}

// palette has colours when w is a terminal that wants them.
func (c *cli) palette(w io.Writer) render.Palette {
	if c.NoColor || colorprofile.Detect(escape.Raw(w), c.Env) < colorprofile.ANSI {
		return render.Palette{}
	}
	return render.TrustedColours()
}

// verbatim is Out for the content of files: a pipe or a file gets every byte as it is, a terminal doesn't.
func (c *cli) verbatim() io.Writer {
	if f, ok := escape.Raw(c.Out).(*os.File); ok && term.IsTerminal(f.Fd()) {
		return c.Out
	}
	return escape.Raw(c.Out)
}

// note writes a message beside the data.
func (c *cli) note(format string, args ...any) { fmt.Fprintf(c.Err, format+"\n", args...) }

// env looks a variable up.
func (c *cli) env(name string) string {
	for _, e := range c.Env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}

// buildInfo identifies the running binary.
type buildInfo struct {
	Version string
	Commit  string
	Release string // the version that a spec's required_version is compared with
}

// warn writes a warning to Err.
func (c *cli) warn(format string, args ...any) {
	c.note("%s %s", c.palette(c.Err).Warn("Warning:"), fmt.Sprintf(format, args...))
}
