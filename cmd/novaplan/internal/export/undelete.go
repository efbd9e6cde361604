package export

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
)

// Undelete restores servers if the command is about a stack that the API owns, and otherwise returns false. Like a
// client's request it only begins the work.
func Undelete(ctx context.Context, c *cli.Context, at connect.Location, addresses []string) (done bool, err error) {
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
		if ids[i], err = findServer(trash.Trash, s.Qualify(address)); err != nil {
			return true, err
		}
	}
	for i, id := range ids {
		if err := s.Undelete(ctx, wire.UndeleteRequest{ID: id, By: cli.UserAtHost()}); err != nil {
			return true, err
		}
		fmt.Fprintf(c.Out, "%s is being restored as server %s.\n", addresses[i], id)
	}
	c.Notef("novaplan status shows when that is done.")
	return true, nil
}

// findServer returns the id of the trash entry that restores an address.
func findServer(trash []wire.Waste, address string) (string, error) {
	e := &wire.Error{Code: api.CodeNotFound, Message: address + " is not in the trash"}
	for _, one := range trash {
		if one.Address == address && one.Back != "" {
			return one.ID, nil
		} else if one.Address == address && len(e.Detail) == 0 {
			e.Message, e.Detail = address+" can't be restored", []string{"To bring it back: " + one.Why + "."}
		}
	}
	return "", e
}
