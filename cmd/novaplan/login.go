package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newLogin(c *cli.Context) *cobra.Command {
	var fleet, asJSON bool
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Log in to a server as yourself, by single sign-on",
		Long: `Login shows a code to confirm at the server's identity provider, in a browser on any machine. It saves a
token, which later commands send to the same addresses until it expires. If your groups have roles in several stacks,
it asks which you want, unless -stack or -fleet says so.`,
		Example: "  novaplan login\n  novaplan login -stack shop",
		Args:    cli.MaxArgs(0, "no argument; -addr names the server"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("stack") && (fleet || c.Stack == "") {
				return cli.UsageError(cmd, "give either -stack with a name, or -fleet")
			}
			var stack *string
			if fleet || c.Stack != "" {
				stack = &c.Stack
			}
			server, files, err := findLogin(cmd, c)
			if err != nil {
				return err
			}
			t, err := logIn(cmd.Context(), c, *server, stack)
			if err != nil {
				return err
			}
			if asJSON {
				return render.WriteJSON(c.Out, t)
			}
			if err := files.Write(t.Secret); err != nil {
				return err
			}
			if name := connect.CredentialVariable(c); name != "" {
				c.Warnf("%s is set. Commands use this login only once you unset it.", name)
			}
			_, err = fmt.Fprintf(c.Out, "Logged in as %s, %s, until %s.\n",
				t.Name, wire.Grant{Role: t.Role, Stack: t.Stack}, t.Expires.Local().Format(render.TimeFormat))
			return err
		},
	}
	cmd.Flags().BoolVar(&fleet, "fleet", false, "take your role in the whole fleet, not that in a stack")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the token as one JSON document instead of saving it")
	return cmd
}

// findLogin returns the named server, and the files of its login.
func findLogin(cmd *cobra.Command, c *cli.Context) (*client.Remote, connect.LoginFiles, error) {
	server := connect.Server(c)
	if server == nil {
		return nil, nil, cli.UsageError(cmd, "name the server with -addr or "+connect.EnvAddr+": https://HOST:PORT")
	}
	files, err := connect.LoginFilesOf(server.Addresses)
	return server, files, err
}

// answerTimeout limits one request of a login, for which the server may send several to the provider.
const answerTimeout = time.Minute

func logIn(ctx context.Context, c *cli.Context, server client.Remote, stack *string) (*wire.NewToken, error) {
	server.Token = "" // An expired one would count as a failed login.
	api, err := server.Open()
	if err != nil {
		return nil, err
	}
	defer api.Close()
	wait, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	begun, err := api.BeginLogin(wait)
	if err != nil {
		return nil, connect.ExplainDialError(err, &server)
	}
	fmt.Fprintf(c.Err, "Open %s\nand confirm the code %s. Waiting...\n", begun.URL, begun.UserCode)
	finish := func(req wire.FinishLoginRequest) (*wire.Login, error) {
		wait, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return api.FinishLogin(wait, req)
	}
	login, err := awaitConfirmation(ctx, begun, func() (*wire.Login, error) {
		return finish(wire.FinishLoginRequest{Secret: begun.Secret, Stack: stack})
	})
	if err == nil && login.Status == wire.LoginChoose {
		if stack, err = askForStack(ctx, c, login.Choices); err == nil {
			login, err = finish(wire.FinishLoginRequest{Ticket: login.Ticket, Stack: stack})
		}
	}
	if err != nil {
		return nil, err
	}
	if login.Token == nil {
		return nil, fmt.Errorf("the server sent no token, but the status %q", login.Status)
	}
	return login.Token, nil
}

// awaitConfirmation polls until the person has answered or the code has expired. It outlasts elections and outages.
func awaitConfirmation(
	ctx context.Context, begun *wire.BegunLogin, poll func() (*wire.Login, error),
) (login *wire.Login, err error) {
	interval := time.Duration(max(begun.IntervalSeconds, 1)) * time.Second
	for end := time.Now().Add(time.Duration(begun.Seconds) * time.Second); time.Until(end) > interval; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(interval):
		}
		switch login, err = poll(); {
		case err != nil && !isTemporary(err):
			return nil, err
		case err != nil, login.Status == wire.LoginSlowDown:
			interval += 5 * time.Second
		case login.Status != wire.LoginPending:
			return login, nil
		}
	}
	return nil, errors.Join(errors.New("the code has expired: run `novaplan login` again"), err)
}

func isTemporary(err error) bool {
	e, answered := errors.AsType[*wire.Error](err)
	return !answered || e.Code == wire.CodeNoLeader || e.Code == wire.CodeUnavailable || e.Code == wire.CodeOverloaded
}

func askForStack(ctx context.Context, c *cli.Context, choices []wire.Grant) (*string, error) {
	for i, g := range choices {
		fmt.Fprintf(c.Err, "  %d  %s\n", i+1, g)
	}
	for {
		answer, err := c.Ask(ctx, fmt.Sprintf("Log in as which, 1 to %d? ", len(choices)), "not logged in")
		if err != nil {
			return nil, err
		}
		if answer == "" {
			return nil, errors.New("no role was chosen: answer with a number, or give -stack NAME or -fleet")
		}
		if n, _ := strconv.Atoi(answer); n >= 1 && n <= len(choices) {
			return &choices[n-1].Stack, nil
		}
	}
}
