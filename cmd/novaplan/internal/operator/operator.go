package operator

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// NewCommand returns the operator command with its subcommands.
func NewCommand(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "operator",
		Short: "Administer the servers: members, snapshots, settings, diagnostics",
		Long: `Operator looks after the servers themselves. It asks the servers of your login, or on a server the one
that runs there. Commands that change something need the role admin.`,
		Example: `  novaplan operator raft list
  novaplan operator snapshot save fleet.snapshot
  novaplan operator debug`,
		Args: cli.NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	raft := &cobra.Command{
		Use: "raft", Short: "List and remove members, and change the leader",
		Args: cli.NoSubcommand, RunE: cmd.RunE,
	}
	raft.AddCommand(newListPeers(c), newRemovePeer(c), newTransferLeader(c))
	snapshot := &cobra.Command{
		Use: "snapshot", Short: "Save, check and restore archives of the record",
		Args: cli.NoSubcommand, RunE: cmd.RunE,
	}
	snapshot.AddCommand(newSnapshotSave(c), newSnapshotRestore(c), newSnapshotInspect(c), newSnapshotDrill(c))
	cmd.AddCommand(raft, snapshot, newSettings(c), newConfig(c), newTasks(c), newMove(c), newDebug(c))
	return cmd
}
