package main

import (
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/loop"
)

const loginLong = `Login saves the addresses of a fleet's servers, their certificate authority and your credential,
so that later commands need no flags or environment variables. They use the login in a folder that names one of its
servers, and outside any folder while it is the current one. The credential goes to no other server.

The line that novaplan server init prints has a token, which makes you an admin and needs nothing else. Give - instead
of the token to read it from standard input.

Otherwise, name a server with -addr. Add -ca-cert if the fleet has an authority of its own. Without other flags,
login uses single sign-on: it shows a code to confirm in a browser on any machine. If your groups have roles in several
stacks, it asks which you want, unless -stack or -fleet says so.

Logging in again replaces the login for those servers. Give -name to keep both.`

// loginFlags are the flags of login.
type loginFlags struct {
	name, caCert, clientCert, clientKey string
	withToken, fleet, asJSON            bool
}

func newLogin(c *cli.Context) *cobra.Command {
	var f loginFlags
	cmd := &cobra.Command{
		Use:   "login [TOKEN]",
		Short: "Log in to a fleet's servers, and remember them",
		Long:  loginLong,
		Example: `  novaplan login npl1_...
  novaplan login -addr https://alpha.example.org:8440 -ca-cert ca.pem
  novaplan login -addr https://alpha.example.org:8440 -ca-cert ca.pem -with-token < token.txt
  novaplan login -stack shop`,
		Args: cli.MaxArgs(1, "one token; -addr names the server"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return runJoinLogin(cmd, c, &f, args[0])
			}
			return runLogin(cmd, c, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.name, "name", "", "save the login under this `NAME`, instead of the fleet's")
	flags.StringVar(&f.caCert, "ca-cert", "",
		"trust the authority whose certificate is in `FILE`, instead of the system's (also NOVAPLAN_CACERT)")
	flags.BoolVar(&f.withToken, "with-token", false, "log in with a token, which is read from standard input")
	flags.StringVar(&f.clientCert, "client-cert", "", "log in with the client certificate in `FILE`")
	flags.StringVar(&f.clientKey, "client-key", "", "read the key of that certificate from `FILE`")
	flags.BoolVar(&f.fleet, "fleet", false, "take your role in the whole fleet, not that in a stack")
	flags.BoolVar(&f.asJSON, "json", false, "print the token of a single sign-on as JSON instead of saving it")
	cmd.AddCommand(newLoginList(c), newLoginUse(c))
	return cmd
}

func (f *loginFlags) check(cmd *cobra.Command, c *cli.Context) error {
	switch {
	case cmd.Flags().Changed("stack") && (f.fleet || c.Stack == ""):
		return cli.UsageError(cmd, "give either -stack with a name, or -fleet")
	case (f.clientCert == "") != (f.clientKey == ""):
		return cli.UsageError(cmd, "give both -client-cert and -client-key")
	case f.withToken && f.clientCert != "":
		return cli.UsageError(cmd, "give either -with-token or -client-cert")
	case (f.withToken || f.clientCert != "") && (f.fleet || f.asJSON || c.Stack != ""):
		return cli.UsageError(cmd, "-stack, -fleet and -json are for single sign-on only")
	case cmd.Flags().Changed("name"):
		return connect.CheckLoginName(f.name)
	}
	return nil
}

func runLogin(cmd *cobra.Command, c *cli.Context, f *loginFlags) error {
	if err := f.check(cmd, c); err != nil {
		return err
	}
	login, err := f.findServers(cmd, c)
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	switch {
	case f.withToken && !connect.IsServerNamed(c): // As with NOVAPLAN_TOKEN, it may be another fleet's.
		named := "-addr " + strings.Join(login.Servers(), ",")
		return &wire.Error{
			Code: wire.CodeInvalid, Message: "nothing says which server the token is for",
			Detail: []string{"Name it with -addr or -login. For the one that commands use here, add " + named + "."},
		}
	case f.withToken:
		login.Token, err = c.AskSecret(ctx, "Token for "+strings.Join(login.Servers(), ", ")+": ")
	case f.clientCert != "":
		err = errors.Join(readPEM(&login.Certificate, f.clientCert), readPEM(&login.Key, f.clientKey))
	default:
		var stack *string
		if f.fleet || c.Stack != "" {
			stack = &c.Stack
		}
		t, err := logIn(ctx, c, login.Remote(), stack)
		if err != nil {
			return err
		}
		if f.asJSON {
			return render.WriteJSON(c.Out, t)
		}
		login.Token, login.SignOn, login.User, login.Role, login.Expires = t.Secret, true, t.Name, t.Role, t.Expires
	}
	if err != nil {
		return err
	}
	if err := connect.SaveLogin(ctx, c, login); err != nil {
		return err
	}
	return reportLogin(c, login)
}

// reportLogin says what was saved, and whether it counts in the working directory.
func reportLogin(c *cli.Context, login *connect.Login) error {
	if _, err := fmt.Fprintf(c.Out, "Logged in as %s.\n", login); err != nil {
		return err
	}
	c.Notef("The login is saved as %s, for %s.", login.Name, strings.Join(login.Servers(), ", "))
	if connect.IsPlainFolder(".") {
		c.Notef("This folder doesn't use it, because it names no servers. If it belongs to that fleet, "+
			"write servers = [%q] in its novaplan block.", login.Servers()[0])
	}
	return nil
}

// findServers returns a login without a credential, for the servers that are named or that an earlier login knows.
func (f *loginFlags) findServers(cmd *cobra.Command, c *cli.Context) (*connect.Login, error) {
	login, err := connect.NewLogin(c)
	if err != nil {
		return nil, err
	}
	if login == nil {
		return nil, cli.UsageError(cmd, "name the server with -addr or "+connect.EnvAddr+": https://HOST:PORT")
	}
	login.Name = cmp.Or(f.name, login.Name)
	if file := cmp.Or(f.caCert, c.Getenv(connect.EnvCACert)); file != "" {
		certificates, err := pki.ReadCertificates(file)
		if err != nil {
			return nil, fmt.Errorf("CA certificate: %w", err)
		}
		login.Authority = ""
		for _, cert := range certificates {
			login.Authority += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
		}
	}
	return login, nil
}

func readPEM(text *string, file string) error {
	data, err := pki.ReadPEM(file)
	*text = string(data)
	return err
}

// answerTimeout limits one request of a login, for which the server may send several to the provider.
const answerTimeout = time.Minute

func logIn(ctx context.Context, c *cli.Context, server client.Remote, stack *string) (*wire.NewToken, error) {
	api, err := server.Open()
	if err != nil {
		return nil, err
	}
	defer api.Close()
	wait, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	begun, err := api.BeginLogin(wait)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
		e.Detail = append(e.Detail, "To log in with one, add -with-token, or -client-cert and -client-key.")
	}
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
		if err := loop.Sleep(ctx, interval); err != nil {
			return nil, err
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
