package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// listedLogin is a saved login without its credential.
type listedLogin struct {
	Name    string    `json:"name"`
	Current bool      `json:"current"`
	Fleet   string    `json:"fleet"`
	User    string    `json:"user"`
	Role    string    `json:"role"`
	Stack   string    `json:"stack,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	Servers []string  `json:"servers"`
}

func newLoginList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the saved logins",
		Long:    "List shows the saved logins, and marks the current one with a star. It contacts no server.",
		Example: "  novaplan login list",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			all, err := connect.ReadLogins()
			if err != nil {
				return err
			}
			list := []listedLogin{}
			for _, l := range all.List {
				list = append(list, listedLogin{
					l.Name, l.Name == all.Current, l.Fleet, l.User, l.Role, l.Stack, l.Expires, l.Servers(),
				})
			}
			slices.SortFunc(list, func(a, b listedLogin) int { return strings.Compare(a.Name, b.Name) })
			switch {
			case asJSON:
				return render.WriteJSON(c.Out, map[string]any{"logins": list})
			case len(list) == 0:
				c.Notef("No login is saved.")
				return nil
			}
			_, err = fmt.Fprint(c.Out, formatLogins(list, c.Layout()))
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the list as one JSON document")
	return cmd
}

func formatLogins(list []listedLogin, o render.Options) string {
	table := o.Table()
	table.Row("NAME", "FLEET", "USER", "ROLE", "EXPIRES", "SERVERS")
	for _, l := range list {
		name, expires := l.Name, "never"
		if l.Current {
			name += " *"
		}
		if !l.Expires.IsZero() {
			if expires = l.Expires.Local().Format(render.TimeFormat); time.Now().After(l.Expires) {
				expires = "expired"
			}
		}
		table.Row(name, render.Printable(l.Fleet), render.Printable(l.User),
			render.Printable(wire.Grant{Role: l.Role, Stack: l.Stack}.String()), expires, strings.Join(l.Servers, ","))
	}
	return table.String()
}

func newLoginUse(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "Choose the login that commands use outside a folder",
		Long: `Use makes a saved login the current one, in all your shells. Commands use it outside a folder, and in the
folders that name its servers. To choose a login for one command, give that command -login.`,
		Example: "  novaplan login use staging",
		Args:    cli.OneArg("the name of a login; `novaplan login list` shows them"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := connect.EditLogins(func(all *connect.Logins) error { return all.Use(args[0]) }); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.Out, "The current login is %s.\n", args[0])
			return err
		},
	}
}
