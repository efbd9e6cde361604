package main

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/console"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
)

// consoleFlags are the flags of console.
type consoleFlags struct {
	planning.Source
	web             bool
	force, log, vnc bool
	wait            time.Duration
	spice           bool
	listen, vv      string
	back            int64
}

// wantsDisplay reports whether the flags select the display instead of the serial port.
func (f *consoleFlags) wantsDisplay() bool { return f.vnc || f.spice }

func newConsole(c *cli.Context) *cobra.Command {
	var flags consoleFlags
	cmd := &cobra.Command{
		Use:   "console ADDRESS [DIR]",
		Short: "Connect to an instance's serial port or display",
		Long: `Console connects this terminal to a guest's serial port, on whichever host it runs, and first shows its
latest output. To leave, press Ctrl-], or type ~. at the start of a line. Only one person can be
connected at a time.

For the graphical display, use -vnc, or -spice if the instance has display = "spice". Console then
listens on a local port until Ctrl-C, and prints that port and a new password for your viewer. After a
live migration, connect the viewer again.

With -web it prints a link that opens the console in a browser. This needs a server. The link works
once, by default within ten minutes, and gives access to that console alone for up to two hours. An
admin can end it with novaplan web delete.` + nameHelp,
		Example: `  novaplan console web-0
  novaplan console -web 'instance.web[0]'
  novaplan console -log 'instance.web[0]'
  novaplan console -vnc 'instance.web[0]'
  novaplan console -spice -vv web.vv 'instance.web[0]'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd, "console wants an instance, such as web-0 or 'instance.web[0]'. "+
					"To evaluate expressions, as terraform console does, run `novaplan eval`")
			}
			return cli.MaxArgs(2, "an address and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.vnc && flags.spice {
				return cli.UsageError(cmd, "-vnc and -spice are two ways to the same display: choose one")
			}
			if flags.web && flags.Simulate {
				return noPageError("-simulate works without one")
			}
			warnUnusedConsoleFlags(c, cmd, &flags)
			address, err := findGuest(c, cmd, &flags.Source, cli.DirArg(args[1:]), args[0])
			if err != nil {
				return err
			}
			return runConsole(cmd.Context(), c, address, cli.DirArg(args[1:]), &flags)
		},
	}
	addSourceFlags(cmd, &flags.Source)
	cmd.Flags().BoolVar(&flags.web, "web", false, "print a one-time link that opens the console in a browser")
	cmd.Flags().BoolVar(&flags.force, "force", false, "take over the serial port from whoever is connected")
	cmd.Flags().BoolVar(&flags.log, "log", false, "only print the guest's output, and send no input")
	cmd.Flags().DurationVar(&flags.wait, "for", 4*time.Second, "with -log, keep printing for this long")
	cmd.Flags().Int64Var(&flags.back, "back", 4096, "begin with the last `BYTES` of the guest's output")
	cmd.Flags().BoolVar(&flags.vnc, "vnc", false, "make the guest's display available to a VNC viewer on this machine")
	cmd.Flags().BoolVar(&flags.spice, "spice", false,
		"make the guest's display available to a SPICE viewer on this machine")
	cmd.Flags().StringVar(&flags.vv, "vv", "", "with -vnc or -spice, write a connection `FILE` for remote-viewer")
	cmd.Flags().StringVar(&flags.listen,
		"listen", "127.0.0.1:0", "with -vnc or -spice, listen for viewers on this `ADDRESS`; port 0 picks a free one")
	return cmd
}

func runConsole(ctx context.Context, c *cli.Context, address, dir string, flags *consoleFlags) error {
	if flags.web {
		scope := &wire.ConsoleScope{Address: address, Kind: flags.kind()}
		return printLink(ctx, c, dir, wire.LinkRequest{Console: scope})
	}
	p, err := planning.Open(ctx, c, dir, &flags.Source, "console")
	if err != nil {
		return err
	}
	defer p.Session.Close()
	address = p.Session.Qualify(address)
	if flags.wantsDisplay() {
		return newDisplayProxy(c, p, address, flags).Serve(ctx, c)
	}
	port, err := p.Session.Console(ctx, address, flags.force, flags.back)
	if err != nil {
		return suggestAddress(ctx, c, p, &flags.Source, address, err)
	}
	defer port.Close()
	if flags.log {
		return console.PrintOutput(ctx, c, address, port, flags.wait)
	}
	return console.Attach(c, address, port)
}

func newDisplayProxy(c *cli.Context, p *planning.Proposal, address string, flags *consoleFlags) console.Proxy {
	protocol, dial := console.VNC(), p.Session.Display
	if flags.spice {
		protocol, dial = console.SPICE(), p.Session.SPICE
	}
	return console.Proxy{
		Address: address, Protocol: protocol, Listen: flags.listen, ViewerFile: flags.vv,
		Dial: func(ctx context.Context) (io.ReadWriteCloser, string, error) {
			stream, others, err := dial(ctx, address)
			if err != nil {
				err = suggestAddress(ctx, c, p, &flags.Source, address, err)
			}
			return stream, others, err
		},
	}
}

// warnUnusedConsoleFlags warns about flags that have no effect in this combination.
func warnUnusedConsoleFlags(c *cli.Context, cmd *cobra.Command, flags *consoleFlags) {
	for _, f := range []struct {
		name   string
		works  bool
		reason string
	}{
		{"listen", flags.wantsDisplay(), "is about viewers of the display: add -vnc or -spice"},
		{"vv", flags.wantsDisplay(), "is about viewers of the display: add -vnc or -spice"},
		{"for", flags.log, "says how long to listen: add -log"},
		{"log", !flags.wantsDisplay(), "is about the serial port, -vnc and -spice about the display: choose one"},
		{"force", !flags.wantsDisplay(), "is about the serial port: several can look at a display"},
		{"back", !flags.wantsDisplay(), "is about the serial port, not about the display"},
	} {
		if flags.web {
			f.works, f.reason = false, "is about this terminal, -web about a browser"
		}
		if !f.works && cmd.Flags().Changed(f.name) {
			c.Warnf("-%s has no effect here: it %s", f.name, f.reason)
		}
	}
}

// kind returns the API's name for the selected console.
func (f *consoleFlags) kind() string {
	switch {
	case f.vnc:
		return "vnc"
	case f.spice:
		return "spice"
	}
	return "serial"
}
