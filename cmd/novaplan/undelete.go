package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
)

func newUndelete(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "undelete ADDRESS...",
		Short: "Bring terminated guests and deleted volumes back from the trash",
		Long: `Undelete brings back terminated guests and deleted volumes, with their data, while their disks are in
the trash. novaplan trash list shows what is there, and until when. A guest gets its old MAC addresses,
and its old IP addresses if they are still free. Volumes that were deleted with it come back too, and
the next apply attaches them.

Put the block back into the spec first. If it is missing, undelete shows what to write. If you had only
removed the block, a plain apply also brings the guest back; after novaplan destroy you need undelete. A
server that an OpenStack or EC2 client has deleted needs no block, and comes back without its volumes.

Use restore instead if the disks have left the trash and you have a backup, revert to undo a rebuild or
resize, and rollback for a bad edit of the spec.` + undoHelp + namesHelp,
		Example: `  novaplan undelete instance.db
  novaplan undelete 'instance.web[2]' volume.data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd,
					"undelete wants an address, such as instance.web[0]; -chdir says which folder")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := setUndeleteAsks(c, cmd, &flags, args); err != nil {
				return err
			}
			noteStackOf(c, flags.Asks)
			at := flags.Locate(c, ".", "undelete")
			if done, err := undeleteServers(cmd.Context(), c, at, flags.Target); done || err != nil {
				return err
			}
			if at.IsOtherStack(cmd.Context()) {
				flags.Target = nil // That stack's applied spec must have the blocks.
				return runRecorded(c, cmd, ".", wire.From{}, &flags, "undelete")
			}
			return runApply(c, cmd, ".", &flags, "undelete")
		},
	}
	addLoaderFlags(cmd, &flags.Loader)
	addRecordedFlags(cmd, &flags)
	return cmd
}

// undeleteServers restores servers if the command is about a stack that the API owns, and otherwise returns false. Like
// a client's request it only begins the work.
func undeleteServers(
	ctx context.Context, c *cli.Context, at connect.Location, addresses []string,
) (done bool, err error) {
	if at.Server == nil || specdir.HasSpec(at.Dir) && !at.IsOtherStack(ctx) {
		return false, nil
	}
	s, err := connect.OpenExisting(ctx, at)
	if err != nil {
		return false, err
	}
	defer s.Close()
	if s.Tenant == "" {
		return false, nil
	}
	all, err := s.Stacks(ctx)
	if err != nil || !slices.ContainsFunc(all.Stacks, func(one wire.Stack) bool {
		return one.Name == s.Tenant && one.Owner == wire.OwnerAPI
	}) {
		return false, err
	}
	trash, err := s.Trash(ctx)
	if err != nil {
		return true, err
	}
	ids := make([]string, len(addresses))
	for i, address := range addresses {
		ids[i], err = findServer(trash.Trash, s.Qualify(address))
		if err != nil {
			return true, err
		}
	}
	for i, id := range ids {
		if err := s.Undelete(ctx, wire.UndeleteRequest{ID: id, By: cli.UserAtHost()}); err != nil {
			return true, err
		}
		fmt.Fprintf(c.Out, "%s is being restored as server %s.\n", addresses[i], id)
	}
	c.Notef("`novaplan status` shows when that is done.")
	return true, nil
}

// findServer returns the id of the trash entry that restores an address.
func findServer(trash []wire.TrashItem, address string) (string, error) {
	e := &wire.Error{Code: wire.CodeNotFound, Message: address + " is not in the trash"}
	for _, one := range trash {
		if one.Address == address && one.Back != "" {
			return one.ID, nil
		} else if one.Address == address && len(e.Detail) == 0 {
			e.Message, e.Detail = address+" can't be restored", []string{"To bring it back: " + one.Why + "."}
		}
	}
	return "", e
}
