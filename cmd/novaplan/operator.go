package main

import (
	"context"
	"os"

	"github.com/spf13/cobra"
)

func newOperator(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "operator",
		Short: "Keep the servers: members, snapshots, settings, what to send with a bug report",
		Long: `Operator looks after the servers themselves. It asks the server that -addr or NOVAPLAN_ADDR names, or the one on this
machine through its socket, and needs the role admin for whatever changes something.`,
		Example: `  novaplan operator raft list-peers
  novaplan operator snapshot save fleet.snapshot
  novaplan operator debug`,
		Args: noSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	raft := &cobra.Command{Use: "raft", Short: "The members that keep the record", Args: noSubcommand, RunE: cmd.RunE}
	raft.AddCommand(newListPeers(c), newRemovePeer(c), newTransferLeader(c))
	snapshot := &cobra.Command{
		Use: "snapshot", Short: "The record as a checksummed file", Args: noSubcommand, RunE: cmd.RunE,
	}
	snapshot.AddCommand(newSnapshotSave(c), newSnapshotRestore(c), newSnapshotInspect(c), newSnapshotDrill(c))
	cmd.AddCommand(raft, snapshot, newSettings(c), newMove(c), newDebug(c))
	return cmd
}

// atOperator is atServer for who keeps the servers: on a server's own machine its socket needs no naming.
func (c *cli) atOperator(ctx context.Context, do func(*session) error) error {
	if c.server() == nil {
		socket := defaultData + "/sock"
		if _, err := os.Stat(socket); err == nil {
			c.Addr = socket
		}
	}
	return c.atServer(ctx, do)
}
