package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/tokenuse"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newTokenList(c *cli.Context) *cobra.Command {
	var asJSON bool
	var unused time.Duration
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tokens, without their secrets",
		Long: `List shows the tokens and when each was last used, to within an hour. It points out tokens that never
expire, and those that nobody has used for 30 days.`,
		Example: "  novaplan token list\n  novaplan token list -unused 90d",
		Args:    cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("unused") && unused < 2*tokenuse.Resolution {
				return cli.UsageError(cmd, "-unused wants 2h or more, such as 90d: uses are recorded once an hour")
			}
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				list, err := s.Tokens(cmd.Context())
				if err != nil {
					return err
				}
				none := "There are no tokens. `novaplan token bootstrap` makes the first one."
				if unused > 0 {
					none = "No live token is known to be unused for " + render.Age(unused) + "."
					list.Tokens = slices.DeleteFunc(list.Tokens, func(t wire.Token) bool {
						return idleFor(&t) < unused
					})
				}
				if asJSON {
					return render.WriteJSON(c.Out, list)
				}
				if len(list.Tokens) == 0 {
					c.Notef("%s", none)
					return nil
				}
				_, err = fmt.Fprint(c.Out, tokenTable(list.Tokens, cmp.Or(unused, tokenuse.LongUnused), c.Layout()))
				return err
			})
		},
	}
	cmd.Flags().Var((*config.Period)(&unused),
		"unused", "list only valid tokens that nobody has used for this long, such as 90d")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func tokenTable(tokens []wire.Token, long time.Duration, o render.Options) string {
	table := o.ProseTable()
	table.Row("ID", "NAME", "ROLE", "STACK", "CREATED", "EXPIRES", "STATE", "LAST USED", "NOTE")
	for _, t := range tokens {
		var notes []string
		if t.Person != "" {
			notes = append(notes, "single sign-on")
		}
		if t.Live && t.Expires.IsZero() {
			notes = append(notes, "never ends")
		}
		if idle := idleFor(&t); idle >= long {
			notes = append(notes, "unused for "+render.Age(idle))
		}
		table.Row(t.ID, render.Printable(t.Name), t.Role, t.Stack, t.Created.Local().Format(render.TimeFormat),
			expiryText(&t), tokenStateText(&t), lastUseText(&t), strings.Join(notes, ", "))
	}
	return table.String()
}

// idleFor is how long a live token is known to have been unused.
func idleFor(t *wire.Token) time.Duration {
	if !t.Live || t.IdleSince.IsZero() {
		return 0
	}
	return time.Since(t.IdleSince)
}

func lastUseText(t *wire.Token) string {
	switch {
	case !t.LastUsed.IsZero():
		return t.LastUsed.Local().Format(render.TimeFormat)
	case t.IdleSince.Equal(t.Created):
		return "never"
	}
	return "unknown" // The token predates the tracking of uses.
}

func expiryText(t *wire.Token) string {
	if t.Expires.IsZero() {
		return "never"
	}
	return t.Expires.Local().Format(render.TimeFormat)
}

func tokenStateText(t *wire.Token) string {
	switch {
	case t.Live:
		return "live"
	case !t.Revoked.IsZero():
		return "revoked"
	}
	return "expired"
}
