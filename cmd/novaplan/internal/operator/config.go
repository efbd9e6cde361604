package operator

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newConfig(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Show the blocks of server.hcl that hold for all servers",
		Long: `The blocks repository, notify, oidc and archive belong to the fleet. Write one into the server.hcl of any
server and reload that server. The record then has it, sealed, and all servers go by it.`,
		Args: cli.NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newConfigList(c), newConfigDelete(c))
	return cmd
}

func newConfigList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the fleet's blocks, and the server that each came from",
		Args:  cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				found, err := s.ConfigBlocks(cmd.Context())
				switch {
				case err != nil:
					return err
				case asJSON:
					return render.WriteJSON(c.Out, found)
				case len(found.Blocks) == 0:
					c.Notef("The fleet has no repository, notify, oidc or archive block.")
					return nil
				}
				t := c.Layout().Table()
				t.Row("BLOCK", "FROM", "SINCE", "SUMMARY")
				for _, b := range found.Blocks {
					t.Row(b.Name, b.Member, b.Since.Local().Format(render.TimeFormat), b.Summary)
				}
				_, err = fmt.Fprint(c.Out, t.String())
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newConfigDelete(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:   "delete BLOCK",
		Short: "Take a block out of force on all servers",
		Long: `Delete is for a block that no server's file has any more, because its server was replaced or the
record was restored. Otherwise remove the block from the file that it came from, and reload that server.`,
		Example: "  novaplan operator config delete notify.chat",
		Args:    cli.OneArg("the name of one block"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				if err := s.DeleteConfigBlock(cmd.Context(), args[0]); err != nil {
					return err
				}
				c.Notef("Deleted. No server goes by %s any more.", args[0])
				return nil
			})
		},
	}
}
