// Command novaplan plans and builds fleets of virtual machines from files.
//
// Each subcommand is in the file of its name; only operator, which opens the record itself, is a
// package. addCommands in root.go registers them all. A subcommand parses its flags and leaves the work to the
// packages below internal: typically it loads a folder (specdir), opens a session with a controller (connect), obtains
// a plan (planning), carries it out (apply) and prints the result (render). The long-running commands are in watcher
// and daemon. A subcommand that only lists hosts or instances can begin with fetchStatus.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/platform"
)

// Set by the linker; see the Makefile.
var (
	version = "dev"
	commit  = ""
)

func main() { os.Exit(realMain()) }

func realMain() int {
	tuning.ForCommand()
	stopProfile, err := tuning.StartProfile()
	if err != nil {
		fmt.Fprintln(escape.NewWriter(os.Stderr), "Error:", err)
		return cli.ExitFailure
	}
	defer stopProfile()
	defer platform.EnableEscapes(os.Stdout)()
	defer platform.EnableEscapes(os.Stderr)()
	if version == "dev" {
		version = buildVersion(version, debug.ReadBuildInfo)
	}
	return run(context.Background(), os.Args[1:],
		&cli.Context{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ(), Read: &sync.Map{}})
}

// run executes one command line and returns the exit code. It recovers from panics.
func run(ctx context.Context, args []string, c *cli.Context) (code int) {
	c.Out, c.Err = escape.NewWriter(c.Out), escape.NewWriter(c.Err)
	defer func() {
		if v := recover(); v != nil {
			code = reportPanic(c, v, debug.Stack())
		}
	}()
	c.Started, c.Build = time.Now(), cli.Build{Version: version, Commit: commit, Release: release()}
	// The first signal cancels ctx. Commands that must finish running operations also watch the signals themselves.
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newRoot(c)
	args, err := translate(root, cli.NormalizeFlags(root, args))
	if err != nil {
		return exitCode(ctx, c, err)
	}
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	defer warnIfMoved(c, cmd, err)
	return exitCode(ctx, c, err)
}

// warnIfMoved ends a command by saying that its folder's fleet has moved to servers, unless its error says so. The
// server and the commands outside the help's groups are about no folder.
func warnIfMoved(c *cli.Context, cmd *cobra.Command, failure error) {
	top := topCommand(cmd)
	if _, said := errors.AsType[*cluster.MovedError](failure); said || top.GroupID == "" || top.Name() == "server" {
		return
	}
	if err := connect.CheckMoved(c, cmd.Flags().Args()); err != nil {
		c.Warnf("%v", err)
	}
}

func exitCode(ctx context.Context, c *cli.Context, err error) int {
	var code cli.ExitCode
	switch {
	case err == nil:
		return cli.ExitOK
	case errors.As(err, &code):
		return int(code)
	}
	c.PrintError(err)
	switch {
	case errors.Is(err, cluster.ErrRemoved):
		return cli.ExitRemoved
	case errors.Is(err, context.Canceled) || ctx.Err() != nil:
		return cli.ExitInterrupted
	}
	return cli.ExitFailure
}

// reportPanic reports a panic as a bug, and writes the stack to a file instead of the terminal.
func reportPanic(c *cli.Context, value any, stack []byte) int {
	fmt.Fprintf(c.Err, "Error: this is a bug of novaplan %s: %v\n", version, value)
	path := filepath.Join(os.TempDir(), fmt.Sprintf("novaplan-bug-%d.txt", os.Getpid()))
	if err := os.WriteFile(path, fmt.Appendf(nil, "novaplan %s %s\n%v\n\n%s", version, commit, value, stack),
		0o600); err == nil {
		fmt.Fprintf(c.Err, "  Please report it with %s. What was under way is finished by the next apply.\n", path)
	}
	return cli.ExitFailure
}
