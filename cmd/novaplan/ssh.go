package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
)

const sshLong = `Ssh logs in to a guest with your own ssh, or runs a command there and ends with its exit status. It
waits for a guest that is still booting. If the guest is on a libvirt network of another machine, or
can't be reached directly, ssh jumps through the guest's host.

The user is the one that the image or the user data makes. Write USER@ADDRESS for another. The guest's
host key is remembered at the first login and checked from then on, until the guest is rebuilt.

These flags of ssh work too: -4 -6 -A -a -b -C -c -D -F -f -g -K -k -m -N -n -R -s -T -v -W -X -x -Y.` + nameHelp

// sshCommand is one run of ssh.
type sshCommand struct {
	c *cli.Context
	login.SSH
	source           planning.Source
	address, network string
	hasUser          bool
}

func newSSH(c *cli.Context) *cobra.Command {
	x := &sshCommand{c: c}
	cmd := &cobra.Command{
		Use:   "ssh ADDRESS [COMMAND]",
		Short: "Log in to a guest, or run a command in it",
		Long:  sshLong,
		Example: `  novaplan ssh web-0
  novaplan ssh web-0 df -h /
  novaplan ssh root@db
  novaplan ssh -L 8080:localhost:80 web-0    # forward a port while the shell is open`,
		Args:        cli.SomeArgs("a guest, such as web-0"),
		Annotations: map[string]string{cli.TakesCommand: "true"},
		RunE:        x.run,
	}
	flags := cmd.Flags()
	flags.StringVarP(&x.User, "user", "l", "", "log in as `USER`")
	flags.StringVarP(&x.Jump, "jump", "J", "", "connect through `DESTINATION`, as with ssh -J; none connects directly")
	flags.StringVar(&x.network, "network", "", "use the guest's address on the network with this `NAME`")
	flags.DurationVar(&x.Wait, "wait", 5*time.Minute, "wait this long for the guest to answer")
	passOn := func(name, letter, usage string) {
		flags.FuncP(name, letter, usage, func(value string) error {
			x.Options = append(x.Options, "-"+letter, value)
			return nil
		})
	}
	passOn("port", "p", "connect to this `PORT` of the guest")
	passOn("identity", "i", "log in with the private key in `FILE`")
	passOn("forward", "L", "forward a local port, given as `PORT:HOST:PORT`; repeatable")
	passOn("option", "o", "give ssh an option, as `NAME=VALUE`; repeatable")
	passSwitch := func(name, letter, usage string) {
		flags.BoolFuncP(name, letter, usage, func(value string) error {
			isOn, err := strconv.ParseBool(value)
			if isOn {
				x.Options = append(x.Options, "-"+letter)
			}
			return err
		})
	}
	passSwitch("tty", "t", "give the command a terminal")
	flags.BoolVarP(&x.Quiet, "quiet", "q", false, "print none of ssh's messages, and none about the wait")
	for letter := range strings.SplitSeq("46ACKNTXYafgknsvxDFRWbcm", "") {
		if name := "ssh-" + letter; strings.Contains("DFRWbcm", letter) {
			passOn(name, letter, "")
		} else {
			passSwitch(name, letter, "")
		}
		flags.ShorthandLookup(letter).Hidden = true
	}
	addLoaderFlags(cmd, &x.source.Loader)
	addSimulationFlag(flags, &x.source.Simulate)
	return cmd
}

func (x *sshCommand) run(cmd *cobra.Command, args []string) (err error) {
	word := args[0]
	if user, rest, found := strings.Cut(word, "@"); found && !strings.Contains(user, "[") { // A key may have an @.
		x.User, word = user, rest
	}
	x.address, err = findGuest(x.c, cmd, &x.source, ".", word)
	if err != nil {
		return err
	}
	x.Command, x.Find, x.hasUser = args[1:], x.find, x.User != ""
	return x.Run(cmd.Context(), x.c)
}

// find implements login.SSH.Find. It holds no session while ssh runs.
func (x *sshCommand) find(ctx context.Context, fresh bool) (*login.Guest, error) {
	session, err := connect.OpenExisting(ctx, x.source.Locate(x.c, ".", "ssh"))
	if err != nil {
		return nil, err
	}
	defer session.Close()
	if session.Peer.Mode == "sim" {
		return nil, errors.New("the hosts are simulated, so no guest really boots, and there is nothing to log in to")
	}
	detail, err := session.WithBackups(connect.NoBackups()).Instance(ctx, session.Qualify(x.address))
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
		e.Detail = append(e.Detail, "If it is new in the files, `novaplan apply` creates it.")
	}
	if err != nil {
		return nil, err
	}
	g := &login.Guest{InstanceDetail: *detail, OfServer: session.Remote}
	if fresh {
		session.Client = session.About(g.Address)
		s, err := session.Status(ctx, wire.StatusRequest{})
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(s.Instances, func(in wire.Instance) bool { return in.Address == g.Address })
		if at >= 0 {
			g.Instance = s.Instances[at]
		}
	}
	if !x.hasUser {
		x.User, x.hasUser = x.usualUser(ctx, session, g), true
	}
	return g, x.locate(ctx, session, g)
}

// locate finds the guest's IP address, its network and its host.
func (x *sshCommand) locate(ctx context.Context, session *connect.Session, g *login.Guest) error {
	nics := login.NICsOn(&g.Instance, x.network)
	if len(nics) == 0 && len(g.NICs) > 0 {
		return fmt.Errorf("-network %s: %s has no NIC there", x.network, g.Address)
	}
	nic, ip := login.FirstAddress(&g.Instance, nics)
	if ip == "" || g.Host == "" {
		return nil
	}
	g.IP = ip
	for query := (client.ListQuery{Limit: 1000}); g.NetworkKind == ""; {
		page, err := session.ListNetworks(ctx, query)
		if err != nil {
			return err
		}
		for _, n := range page.Networks {
			if n.Address == nic.Network {
				g.NetworkKind = n.Kind
			}
		}
		query.Next = page.Next
		if query.Next == "" {
			break
		}
	}
	if host, err := session.Host(ctx, g.Host); err == nil { // A tenant may not know it.
		g.HostURI = host.URI
	}
	return nil
}

// usualUser returns the user that the guest's image or user data makes, or "". Only the files have the user data.
func (x *sshCommand) usualUser(ctx context.Context, session *connect.Session, g *login.Guest) string {
	if g.Adopted {
		return ""
	}
	account := x.readAccounts(ctx).Of(g.Address)
	address := account.Image(spec.Address(g.Image))
	var image *spec.Image
	if found, err := session.Image(ctx, string(address)); address != "" && err == nil { // It may have left the spec.
		image = &spec.Image{
			Name: found.Name, Location: found.Source, Format: found.Format, Properties: found.Properties,
		}
	}
	return account.User(address, image)
}

// readAccounts returns the accounts of the folder's guests. Files with mistakes only have none to offer.
func (x *sshCommand) readAccounts(ctx context.Context) login.Accounts {
	accounts, ok := specdir.Recall[login.Accounts](&x.source.Loader, x.c, ".")
	if ok || !specdir.HasSpec(".") {
		return accounts
	}
	if x.source.AppliedRevision(ctx, x.c, ".") == 0 { // The files may exceed a limit, which would end this process.
		_, files, _ := x.source.EvaluateInChild(ctx, x.c, ".")
		return login.ReadAccounts(files)
	}
	if folder, diags, err := x.source.Evaluate(ctx, x.c, "."); err == nil && !diags.HasErrors() {
		accounts = login.ReadAccounts(folder.Spec)
		specdir.Remember(x.source.FingerprintOf(x.c, folder), accounts)
	}
	return accounts
}
