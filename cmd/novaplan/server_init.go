package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/operator"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
)

const serverInitLong = `Init makes this machine the first server of a fleet. It creates the certificate authority, the
secrets key and the configuration. It then prints one line that joins each further server, and one that logs you in from
your workstation. Each line works once.

With the Debian package, run it as root: it writes /etc/novaplan, creates an SSH key for the hosts and starts the
service. With -dir it needs no root, keeps everything in that folder, and leaves it to you to start the server. It then
creates no SSH key: the server logs in to hosts with the keys and known_hosts of the user who runs it.

To take over the fleet of a folder, name the folder with -from. If the folder is on another machine, run novaplan
operator move -with-key there, and name the file that it writes. Guests keep running.

Init never replaces a server's record. If it is interrupted, run it again.`

func newServerInit(c *cli.Context) *cobra.Command {
	opts := setup.InitOptions{Expires: enroll.DefaultLifetime}
	var dir string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Make the first server, and print the lines that join the others",
		Long:  serverInitLong,
		Example: `  novaplan server init
  novaplan server init -address alpha.example.org -from /srv/fleet
  ssh root@alpha novaplan server init -from - < fleet.snapshot`,
		Args: cli.MaxArgs(0, "no arguments; -from names a folder or an archive"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if problem := checkInitOptions(opts); problem != "" {
				return cli.UsageError(cmd, problem)
			}
			machine, err := setup.Open(dir)
			if err != nil {
				return err
			}
			defer machine.Close()
			founded, err := machine.Init(cmd.Context(), c, opts)
			if err != nil {
				return err
			}
			if asJSON {
				err = render.WriteJSON(c.Out, founded)
			} else {
				_, err = fmt.Fprint(c.Out, describeFounding(founded))
			}
			return cmp.Or(err, startServer(cmd.Context(), c, machine, founded.Name))
		},
	}
	addMachineFlags(cmd, &dir, &opts.Identity, "this machine's only address")
	flags := cmd.Flags()
	flags.StringVar(&opts.From, "from", "",
		"take over the fleet in `PATH`: a folder, an archive, or - for standard input")
	flags.StringVar(&opts.KeyFile, "key", "", "read that fleet's secrets key from `FILE`")
	flags.BoolVar(&opts.NewKey, "new-key", false, "make a new secrets key, because that fleet's is lost")
	flags.StringVar(&opts.Fleet, "fleet", "", "`NAME` of a new fleet, as in its novaplan block (default \"default\")")
	flags.BoolVar(&opts.Simulate, "simulate", false, "serve simulated hosts, to try servers out")
	flags.IntVar(&opts.Servers, "servers", 3, "print join lines for `N` servers in all")
	flags.Var((*config.Period)(&opts.Expires), "expires", "how long the printed lines are valid, at most 30d")
	flags.Var((*config.Period)(&opts.Lifetime), "certificate-lifetime",
		"how long the servers' certificates are valid; each is renewed after half of that (default 365d)")
	flags.BoolVar(&asJSON, "json", false, "print the tokens as one JSON document")
	return cmd
}

// addMachineFlags adds the flags that init and join share.
func addMachineFlags(cmd *cobra.Command, dir *string, id *setup.Identity, defaultAddress string) {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("addr") {
			return cli.UsageError(cmd, "-addr has no effect here; this server's own address is -address")
		}
		return nil
	}
	flags := cmd.Flags()
	flags.StringVar(dir, "dir", "", "keep the server's files in `DIR`, instead of /etc/novaplan and /var/lib/novaplan")
	flags.StringVar(&id.Name, "name", "", "`NAME` of this server (default: the host name)")
	flags.StringVar(&id.Address, "address", "",
		"`HOST[:PORT]` at which servers and clients reach this server (default: "+defaultAddress+", port 8440)")
	flags.StringVar(&id.Listen, "listen", "", "listen on `HOST:PORT`, if that differs from -address")
	flags.StringArrayVar(&id.Names, "dns", nil,
		"a further `NAME` or address that clients call this server by; repeatable")
}

func checkInitOptions(opts setup.InitOptions) string {
	switch {
	case opts.Servers < 1 || opts.Servers > 9:
		return fmt.Sprintf("-servers %d: want 1 to 9; 3 survive the loss of one, and 5 that of two", opts.Servers)
	case opts.Expires < time.Minute || opts.Expires > maxJoinTokenLife:
		return "-expires: want 1m to 30d"
	case opts.Lifetime != 0 && (opts.Lifetime < config.MinCertificateLifetime || opts.Lifetime > pki.AuthorityLife):
		return fmt.Sprintf("-certificate-lifetime: want %s to ten years", config.MinCertificateLifetime)
	case opts.NewKey && opts.KeyFile != "":
		return "give either -key or -new-key"
	}
	return ""
}

func describeFounding(f *setup.Founded) string {
	text := fmt.Sprintf("Server %s of fleet %s is set up at %s", f.Name, f.Fleet, f.Address)
	if n := f.Record.Instances.Len(); n > 0 {
		text += ", with " + render.Count(n, "instance")
	}
	text += ".\n"
	if len(f.JoinTokens) > 0 {
		text += "\nOn each of the other servers, run one of these lines:\n"
		for _, token := range f.JoinTokens {
			text += "  novaplan server join " + token + "\n"
		}
	}
	text += "\nOn your workstation, log in as an admin:\n  novaplan login " + f.LoginToken + "\n"
	text += "\nEach line works once, until " + f.Expires.Local().Format(render.TimeFormat) + ". Keep them secret.\n"
	if f.SSHKey != "" {
		text += "\nThen run `novaplan server authorize` there, " +
			"which lets the servers log in to the hosts with this key:\n  " + f.SSHKey + "\n"
	}
	if f.Record.Desired != nil {
		text += "\nName the server in the fleet's folder, so that copies of the folder find it too:\n  novaplan { " +
			connect.ServersSetting("https://"+f.Address) + " }\n"
		if len(f.JoinTokens) > 0 {
			text += "Add the other servers to that list as they join, so that it outlasts this one.\n"
		}
	}
	if steps := operator.AdviseOnRestore(f.Record); steps != "" {
		text += steps
	} else if f.NeedsSurvey {
		text += "\nThe hosts may have changed since the archive was saved: run `novaplan takeover`. Revoke again the " +
			"tokens that were revoked since.\n"
	}
	return text + operator.AdviseOnMove(f.Record) +
		"\nThe servers save archives of the record in their data folders, unless an archive block says where.\n" +
		"Keep a copy of " + f.SecretsKey + " off the servers. Archives of the record need it.\n"
}

// startServer starts the service and waits for it, or says how to run the server.
func startServer(ctx context.Context, c *cli.Context, machine *setup.Machine, name string) error {
	if !machine.HasService() {
		c.Notef("\nStart the server now, and whenever the machine boots:\n  %s", machine.StartCommand())
		return nil
	}
	c.Notef("\nStarting the service. A new member gets its vote within half a minute.")
	voters, err := machine.Start(ctx, name)
	switch {
	case err != nil:
		return err
	case voters == 1:
		c.Notef("Server %s is running.", name)
	case voters == 2:
		c.Notef("Server %s is running. Join a third soon: two servers stop working if either fails.", name)
	default:
		c.Notef("Server %s is running. The %d servers survive the loss of %d.", name, voters, (voters-1)/2)
	}
	return nil
}
