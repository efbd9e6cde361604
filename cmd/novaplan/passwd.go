package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile"
)

func newPasswd(c *cli.Context) *cobra.Command {
	x := &sshCommand{c: c}
	cmd := &cobra.Command{
		Use:   "passwd ADDRESS",
		Short: "Set the password of a user in a running guest",
		Long: `Passwd asks for a password, and has the guest's agent set it. The password appears in no log and not in
the record. Without a terminal, it is the line on standard input.

The user is the one that ssh logs in as. Write USER@ADDRESS for another. The guest needs qemu-guest-agent.` + nameHelp,
		Example: `  novaplan passwd web-0
  novaplan passwd root@db <password.txt`,
		Args: cli.OneArg("a guest, such as web-0"),
		RunE: x.setPassword,
	}
	addLoaderFlags(cmd, &x.source.Loader)
	addSimulationFlag(cmd.Flags(), &x.source.Simulate)
	return cmd
}

func (x *sshCommand) setPassword(cmd *cobra.Command, args []string) error {
	ctx, word := cmd.Context(), args[0]
	if user, rest, found := strings.Cut(word, "@"); found && !strings.Contains(user, "[") { // A key may have an @.
		x.User, word = user, rest
	}
	address, err := findGuest(x.c, cmd, &x.source, ".", word)
	if err != nil {
		return err
	}
	session, err := connect.OpenShared(ctx, x.source.Locate(x.c, ".", "passwd"), reconcile.Options{})
	if err != nil {
		return err
	}
	defer session.Close()
	detail, err := session.WithBackups(connect.NoBackups()).Instance(ctx, session.Qualify(address))
	if err != nil {
		return err
	}
	if x.User == "" {
		x.User = x.usualUser(ctx, session, &login.Guest{InstanceDetail: *detail})
	}
	if x.User == "" {
		return fmt.Errorf("novaplan doesn't know the users of %s: name one, as in %s", detail.Address,
			advise.Command("passwd %s", "root@"+word))
	}
	password, err := x.c.AskNewPassword(ctx, fmt.Sprintf("New password of %s in %s: ", x.User, detail.Address))
	if err == nil {
		err = session.SetPassword(ctx, wire.PasswordRequest{Address: detail.Address, User: x.User, Password: password})
	}
	if err == nil {
		fmt.Fprintf(x.c.Out, "%s in %s has the new password.\n", x.User, detail.Address)
	}
	return err
}
