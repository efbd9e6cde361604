package operator

import (
	"cmp"
	"context"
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
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newListPeers(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"list-peers"},
		Short:   "List the members, with their role and health",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithMembers(cmd.Context(), c, func(s *connect.Session) error {
				known, err := s.Members(cmd.Context())
				if err != nil {
					err = connect.RetryStale(cmd.Context(), c, err, func(member *connect.Session) error {
						known, err = member.Members(cmd.Context())
						return err
					})
				}
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, known)
				}
				_, err = fmt.Fprint(c.Out, memberTable(known, c.Layout()))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func memberTable(known *wire.Members, o render.Options) string {
	t := o.ProseTable()
	t.Row("MEMBER", "ADDRESS", "ROLE", "HEALTH", "HEARD", "INDEX", "KEY", "VERSION", "PROBLEM")
	for _, m := range known.Members {
		role, health, heard := "voter", "healthy", "now"
		switch {
		case m.Leader:
			role = "leader"
		case !m.Voter:
			role = "newcomer"
		}
		if !m.Healthy {
			health = "unhealthy"
		}
		key := "-"
		if len(m.Keys) > 0 {
			key = m.Keys[0]
		}
		if ago := time.Duration(m.LastContact) * time.Millisecond; ago < 0 {
			heard = "never"
		} else if ago >= time.Second {
			heard = ago.Truncate(time.Second).String() + " ago"
		}
		problem := m.Problem
		if len(m.Lacks) > 0 {
			problem = "falls short as a leader: " + strings.Join(m.Lacks, "; ")
		}
		t.Row(m.ID, m.Address, role, health, heard, strconv.FormatUint(m.Applied, 10), key,
			cmp.Or(m.Version, "?"), problem)
	}
	return t.String()
}

func newRemovePeer(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:     "delete MEMBER",
		Aliases: []string{"remove-peer"},
		Short:   "Remove a member for good",
		Long: `Delete removes a member that won't come back, or that you want to take away. A dead member is also
removed automatically after ten minutes, but only if three others remain.

If the member came from novaplan server init or join, its certificates are refused from now on. To use its machine
again, move its data folder away and join with a new token. A server that was set up by hand only needs an empty data
folder.`,
		Example: "  novaplan operator raft delete gamma",
		Args:    cli.OneArg("the name of a member; `novaplan operator raft list` has them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id := args[0]
			return connect.WithMembers(cmd.Context(), c, func(s *connect.Session) error {
				before := listMembers(cmd.Context(), s)
				revoked, err := client.Revoker{Client: s.Client}.Member(cmd.Context(), id)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(c.Out, "Member %s was removed.\n%s", id, render.Revoked(revoked))
				adviseAfterRemoval(c, before, id)
				return err
			})
		},
	}
}

// listMembers returns the members for the sake of advice, so a failure only leaves that out.
func listMembers(ctx context.Context, s *connect.Session) []wire.Member {
	known, err := s.Members(ctx)
	if err != nil {
		return nil
	}
	return known.Members
}

// adviseAfterRemoval says what is left to do once the member id has gone.
func adviseAfterRemoval(c *cli.Context, before []wire.Member, id string) {
	var gone string
	var left []string
	for _, m := range before {
		if m.ID == id {
			gone = m.Address
		} else {
			left = append(left, m.Address)
		}
	}
	if gone == "" {
		return
	}
	if len(left) == 2 {
		c.Notef("Two servers are left, which stop working if either fails. Join a third soon.")
	}
	c.Notef("If a folder's novaplan block names %s in servers, name the others there instead: %s.",
		gone, strings.Join(left, ", "))
}

// warnOfUnfitSuccessor says what the member id lacks. Without an id, the leader prefers a member that lacks nothing.
func warnOfUnfitSuccessor(c *cli.Context, before []wire.Member, id string) {
	candidates := slices.DeleteFunc(before, func(m wire.Member) bool {
		return m.ID != id && (id != "" || m.Leader || !m.Voter || !m.Healthy)
	})
	if slices.ContainsFunc(candidates, func(m wire.Member) bool { return len(m.Lacks) == 0 }) {
		return
	}
	for _, m := range candidates {
		c.Warnf("%s falls short as the leader: %s. `novaplan status` says what to do.",
			m.ID, strings.Join(m.Lacks, "; "))
	}
}

func newTransferLeader(c *cli.Context) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use:     "transfer-leader [-id MEMBER]",
		Short:   "Hand leadership to another member",
		Example: "  novaplan operator raft transfer-leader -id beta",
		Args:    cli.MaxArgs(0, "no arguments: the member is -id"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithMembers(cmd.Context(), c, func(s *connect.Session) error {
				before := listMembers(cmd.Context(), s)
				if err := s.TransferLeadership(cmd.Context(), id); err != nil {
					return err
				}
				_, err := fmt.Fprintf(c.Out, "Leadership was handed to %s.\n", cmp.Or(id, "another member"))
				warnOfUnfitSuccessor(c, before, id)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&id, "id", "", "hand over to the member `NAME`, instead of any that is up to date")
	return cmd
}
