package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

func newTrash(c *cli) *cobra.Command {
	var simulate, asJSON bool
	var host string
	cmd := &cobra.Command{
		Use:   "trash",
		Short: "List what is in the trash and how to bring it back, or delete it now",
		Long: `Trash lists disks of instances that were terminated or got others, deleted volumes and discarded snapshots: what their files take, where
they are, until when they are kept, and the command that brings each back.

novaplan trash purge deletes them before their time.`,
		Example: `  novaplan trash
  novaplan trash -host kvm2
  novaplan trash purge instance.db`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			session, err := visitRecord(cmd.Context(), c.placeWithout(".", simulate, "trash"))
			if err != nil {
				return err
			}
			defer session.close()
			all, err := session.Trash(cmd.Context())
			if err != nil {
				return err
			}
			if host != "" {
				others := hostsOf(all.Trash)
				all.Trash = slices.DeleteFunc(all.Trash, func(w wire.Waste) bool { return !onHost(&w, host) })
				if len(all.Trash) == 0 && len(others) > 0 && !asJSON {
					c.note("Nothing in the trash is on %s. What there is, is on %s.", host, strings.Join(others, ", "))
					return nil
				}
			}
			if asJSON {
				return writeJSON(c.Out, all)
			}
			return render.Trash(c.Out, all)
		},
	}
	addSimulationFlag(cmd.PersistentFlags(), &simulate)
	cmd.PersistentFlags().StringVar(&host, "host", "", "only what is on this `HOST`, by its name or address")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	cmd.AddCommand(newPurge(c, &simulate, &host))
	return cmd
}

func newPurge(c *cli, simulate *bool, host *string) *cobra.Command {
	var all bool
	var confirmed string
	cmd := &cobra.Command{
		Use:   "purge [ADDRESS|NAME]",
		Short: "Delete what is in the trash now, after asking for its name",
		Long: `Purge deletes what the trash has of one address, one thing in it by its name in novaplan trash, all that is on one host, or everything. Nothing
brings it back. To confirm that, type the name of what goes: the address, the host, or the fleet. The history keeps who did.

What something still stands on is kept. What is on a host that doesn't answer is deleted as soon as it does.`,
		Example: `  novaplan trash purge instance.db
  novaplan trash purge -host kvm2
  novaplan trash purge -all -confirm shop    # for scripts: the fleet's name`,
		Args: atMost(1, "an address or a name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen := len(args)
			for _, said := range []bool{all, *host != ""} {
				if said {
					chosen++
				}
			}
			if chosen != 1 {
				return usage(cmd,
					"say what to delete: an address or name that novaplan trash lists, or -host HOST, or -all")
			}
			at := c.placeWithout(".", *simulate, "trash purge")
			s, err := share(cmd.Context(), at, reconcile.Options{})
			if err != nil {
				return err
			}
			defer s.close()
			return c.purge(cmd.Context(), s, which{what: strings.Join(args, ""), host: *host}, confirmed)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "everything in the trash of the fleet")
	cmd.Flags().StringVar(&confirmed, "confirm", "", "the `NAME` of what goes, instead of asking for it")
	return cmd
}

// which says what of the trash is meant; nothing: all.
type which struct{ what, host string }

// of returns the things that are meant, and the name that has to be typed for them.
func (w which) of(fleet string, all []wire.Waste) ([]wire.Waste, string) {
	if w.what == "" && w.host == "" {
		return all, fleet
	}
	name, address := "", requote(strings.TrimSuffix(w.what, "[*]"))
	some := slices.DeleteFunc(slices.Clone(all), func(one wire.Waste) bool {
		switch {
		case w.host != "":
			if !onHost(&one, w.host) {
				return true
			}
			name = one.HostName
		case one.Name == w.what, one.ID == w.what, one.Address == address:
			name = one.Address
		case string(spec.Address(one.Address).Block()) == address:
			name = address
		default:
			return true
		}
		return false
	})
	return some, name
}

// hostsOf names the hosts that have something in the trash.
func hostsOf(all []wire.Waste) []string {
	var names []string
	for i := range all {
		names = append(names, all[i].HostName)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func onHost(w *wire.Waste, host string) bool { return w.HostName == host || w.Host == requote(host) }

// purge deletes what is meant, once its name was typed.
func (c *cli) purge(ctx context.Context, s *session, w which, confirmed string) error {
	list, err := s.Trash(ctx)
	if err != nil {
		return err
	}
	going, name := w.of(s.identity.Fleet, list.Trash)
	if len(going) == 0 {
		c.note("The trash has nothing of that. novaplan trash lists what it has.")
		if w == (which{}) {
			return nil
		}
		return exit(exitError)
	}
	if err := render.Trash(c.Out, &wire.Wastes{Trash: going}); err != nil {
		return err
	}
	if err := c.confirmName(ctx, name, confirmed, fmt.Sprintf("%s deleted now. Nothing brings that back.",
		render.CountOf(len(going), "thing is", "things are"))); err != nil {
		return err
	}
	return c.purgeNow(ctx, s, going, name)
}

// purgeNow deletes things whose name was typed.
func (c *cli) purgeNow(ctx context.Context, s *session, going []wire.Waste, name string) error {
	request := wire.PurgeRequest{Confirmed: name, By: operator()}
	bytes := map[string]int64{}
	for i := range going {
		request.Trash = append(request.Trash, going[i].ID)
		bytes[going[i].ID] = going[i].Bytes
	}
	done, err := s.Purge(ctx, request)
	if err != nil {
		return err
	}
	var freed int64
	for _, id := range done.Deleted {
		freed += bytes[id]
	}
	c.note("%s deleted, %s are free again.", render.Count(len(done.Deleted), "thing"), render.Bytes(freed))
	for _, kept := range done.Kept {
		c.warn("Still there: %s: %s", kept.Address, kept.Why)
	}
	if len(done.Kept) > 0 {
		return exit(exitError)
	}
	return nil
}
