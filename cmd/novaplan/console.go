package main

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
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/platform"
)

// consoleFlags are the flags of console.
type consoleFlags struct {
	specFlags
	force, log, vnc bool
	wait            time.Duration
	listen          string
	back            int64
}

func newConsole(c *cli) *cobra.Command {
	var flags consoleFlags
	cmd := &cobra.Command{
		Use:   "console ADDRESS [DIR]",
		Short: "Connect to an instance's serial port or display",
		Long: `Console connects this terminal to the serial port of an instance, wherever it runs, and begins with what the guest said
last. Leave with Ctrl-] or, at the beginning of a line, with ~. as in ssh.

Only one can be connected; -force takes over. With -log it only prints what the guest says, for a while.

With -vnc it listens on a port of this machine and leads any VNC viewer that connects there to the guest's display, until
Ctrl-C. The host must be reached by qemu+ssh, or be this machine: VNC listens on its loopback only.`,
		Example: `  novaplan console 'instance.web[0]'
  novaplan console -log 'instance.web[0]'
  novaplan console -vnc 'instance.web[0]'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd, "console wants an address, such as instance.web[0]")
			}
			return atMost(2, "an address and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			c.checkConsole(cmd, &flags)
			address, err := instanceAddress(cmd, args[0])
			if err != nil {
				return err
			}
			return c.runConsole(cmd.Context(), address, folderOf(args[1:]), &flags)
		},
	}
	addSourceFlags(cmd, &flags.specFlags)
	cmd.Flags().BoolVar(&flags.force, "force", false, "disconnect whoever is connected")
	cmd.Flags().BoolVar(&flags.log, "log", false, "only print what the guest says, and type nothing")
	cmd.Flags().DurationVar(&flags.wait, "for", 4*time.Second, "with -log: how long to listen")
	cmd.Flags().Int64Var(&flags.back, "back", 4096, "begin with the last so many `BYTES` that the guest said")
	cmd.Flags().BoolVar(&flags.vnc, "vnc", false, "lead VNC viewers of this machine to the display")
	cmd.Flags().StringVar(&flags.listen,
		"listen", "127.0.0.1:0", "with -vnc: the `ADDRESS` for viewers; port 0 is any free one")
	return cmd
}

func (c *cli) runConsole(ctx context.Context, address, dir string, flags *consoleFlags) error {
	p, err := c.reach(ctx, dir, &flags.specFlags, "console")
	if err != nil {
		return err
	}
	defer p.session.close()
	if flags.vnc {
		return c.display(ctx, address, flags.listen,
			func(ctx context.Context) (io.ReadWriteCloser, string, error) {
				stream, others, err := p.session.Display(ctx, address)
				if err != nil {
					err = nearAddress(err, address, p.spec)
				}
				return stream, others, err
			})
	}
	port, err := p.session.Console(ctx, address, flags.force, flags.back)
	if err != nil {
		return nearAddress(err, address, p.spec)
	}
	defer port.Close()
	if flags.log {
		return c.listen(ctx, address, port, flags.wait)
	}
	return c.attach(address, port)
}

// checkConsole names flags that have no effect together with the others.
func (c *cli) checkConsole(cmd *cobra.Command, flags *consoleFlags) {
	for _, f := range []struct {
		name  string
		works bool
		why   string
	}{
		{"listen", flags.vnc, "is about viewers of the display: add -vnc"},
		{"for", flags.log, "says how long to listen: add -log"},
		{"log", !flags.vnc, "is about the serial port, -vnc about the display: choose one"},
		{"force", !flags.vnc, "is about the serial port: several can look at a display"},
		{"back", !flags.vnc, "is about the serial port, not about the display"},
	} {
		if !f.works && cmd.Flags().Changed(f.name) {
			c.warn("-%s has no effect here: it %s", f.name, f.why)
		}
	}
}

// listen prints what comes until the time is over, and says so when nothing came.
func (c *cli) listen(ctx context.Context, address string, port io.ReadWriteCloser, wait time.Duration) error {
	stop := time.AfterFunc(wait, func() { port.Close() })
	defer stop.Stop()
	end := context.AfterFunc(ctx, func() { port.Close() })
	defer end()
	said, err := io.Copy(escape.Raw(c.Out), port)
	if err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, io.ErrClosedPipe) &&
		!errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("console: %w", err)
	}
	if said == 0 && ctx.Err() == nil {
		c.note("%s said nothing on its serial port within %s. -for listens longer; without -log, "+
			"press Enter to wake a login.", address, wait)
	}
	return ctx.Err()
}

// attach connects the terminal until somebody leaves.
func (c *cli) attach(address string, port io.ReadWriteCloser) error {
	keys := c.In
	if in, ok := c.In.(*os.File); ok && term.IsTerminal(in.Fd()) {
		c.note("Connected to %s. Leave with Ctrl-] or ~.", address)
		old, err := term.MakeRaw(in.Fd())
		if err != nil {
			return fmt.Errorf("console: %w", err)
		}
		defer func() { _ = term.Restore(in.Fd(), old); c.note("") }()
		keys = platform.Keys(in)
	}
	done := make(chan error, 2)
	go func() { _, err := io.Copy(escape.Raw(c.Out), port); done <- err }()
	go func() { done <- typed(port, keys) }()
	err := <-done
	port.Close()
	if err == nil || errors.Is(err, errLeft) || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return fmt.Errorf("console: %w", err)
}

var errLeft = errors.New("left")

// leaveKey is Ctrl-], as in telnet and virsh.
const leaveKey = 0x1d

// typed copies what is typed until the escape: Ctrl-], or ~. at the beginning of a line. ~~ is one ~.
func typed(port io.Writer, in io.Reader) error {
	buf := make([]byte, 1024)
	escape := escapes{begin: true}
	for {
		n, err := in.Read(buf)
		out, left := escape.filter(buf[:n])
		if _, err := port.Write(out); err != nil {
			return err
		}
		if left {
			return errLeft
		}
		if err != nil {
			return err
		}
	}
}

// escapes looks for the escape in what is typed.
type escapes struct {
	begin bool // at the beginning of a line
	tilde bool // a ~ at the beginning was held back
}

func (e *escapes) filter(in []byte) (out []byte, left bool) {
	var b bytes.Buffer
	for _, ch := range in {
		if ch == leaveKey || e.tilde && ch == '.' {
			return b.Bytes(), true
		}
		if e.tilde {
			e.tilde = false
			if ch != '~' {
				b.WriteByte('~')
			}
		} else if e.begin && ch == '~' {
			e.tilde = true
			continue
		}
		b.WriteByte(ch)
		e.begin = ch == '\r' || ch == '\n'
	}
	return b.Bytes(), false
}
