package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

// longUnused is after how long a token that nobody uses is pointed out.
const longUnused = 30 * day

func newTokenList(c *cli) *cobra.Command {
	var asJSON bool
	var unused time.Duration
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tokens, without their secrets",
		Long: `List shows the tokens and when each was last used, at any member, to within an hour. It points out those that
never end, and those that nobody has used for 30 days.`,
		Example: "  novaplan token list\n  novaplan token list -unused 90d",
		Args:    atMost(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("unused") && unused < 2*tokenUseGrain {
				return usage(cmd, "-unused wants 2h or more, such as 90d: uses are recorded once an hour")
			}
			return c.atServer(cmd.Context(), func(s *session) error {
				list, err := s.Tokens(cmd.Context())
				if err != nil {
					return err
				}
				none := "There are no tokens. novaplan token bootstrap makes the first one."
				if unused > 0 {
					none = "No live token is known to be unused for " + age(unused) + "."
					list.Tokens = slices.DeleteFunc(list.Tokens, func(t wire.Token) bool {
						return idleFor(&t) < unused
					})
				}
				if asJSON {
					return writeJSON(c.Out, list)
				}
				if len(list.Tokens) == 0 {
					c.note("%s", none)
					return nil
				}
				_, err = fmt.Fprint(c.Out, tokenTable(list.Tokens, cmp.Or(unused, longUnused)))
				return err
			})
		},
	}
	cmd.Flags().Var((*period)(&unused), "unused", "only live tokens that nobody has used for so long, such as 90d")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

func tokenTable(tokens []wire.Token, long time.Duration) string {
	var table render.Table
	table.Row("ID", "NAME", "ROLE", "CREATED", "EXPIRES", "STATE", "LAST USED", "NOTE")
	for _, t := range tokens {
		var notes []string
		if t.Live && t.Expires.IsZero() {
			notes = append(notes, "never ends")
		}
		if idle := idleFor(&t); idle >= long {
			notes = append(notes, "unused for "+age(idle))
		}
		table.Row(t.ID, printable(t.Name), t.Role, t.Created.Local().Format(timeFormat), tokenEnd(&t), tokenState(&t),
			tokenUse(&t), strings.Join(notes, ", "))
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

func tokenUse(t *wire.Token) string {
	switch {
	case !t.LastUsed.IsZero():
		return t.LastUsed.Local().Format(timeFormat)
	case t.IdleSince.Equal(t.Created):
		return "never"
	}
	return "unknown" // it was made before the servers kept track
}

func tokenEnd(t *wire.Token) string {
	if t.Expires.IsZero() {
		return "never"
	}
	return t.Expires.Local().Format(timeFormat)
}

func tokenState(t *wire.Token) string {
	switch {
	case t.Live:
		return "live"
	case !t.Revoked.IsZero():
		return "revoked"
	}
	return "expired"
}
