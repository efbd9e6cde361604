package main

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

func newTrash(c *cli.Context) *cobra.Command {
	cmd := newTrashList(c)
	cmd.Use, cmd.Short = "trash", "List what is in the trash, or delete it now"
	cmd.Long = `The trash keeps the disks of terminated and rebuilt guests, deleted volumes and deleted snapshots for a
while, so that you can bring them back. Without a subcommand, trash does the same as trash list.`
	cmd.Example = "  novaplan trash list\n  novaplan trash delete instance.db"
	cmd.Args = cli.NoSubcommand
	cmd.AddCommand(newTrashList(c), newTrashDelete(c))
	return cmd
}

func newTrashList(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	var host string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List what is in the trash, and how to bring it back",
		Long: `List shows each entry of the trash with its size, its place, the time until which it is kept, and the
command that brings it back.`,
		Example: "  novaplan trash list\n  novaplan trash list -host kvm2",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			session, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, ".", simulate, "trash"))
			if err != nil {
				return err
			}
			defer session.Close()
			if host != "" {
				session.WidenToFleet()
			}
			all, err := session.Trash(cmd.Context())
			if err != nil {
				return err
			}
			if host != "" {
				others := trashHosts(all.Trash)
				all.Trash = slices.DeleteFunc(all.Trash, func(w wire.TrashItem) bool { return !isOnHost(&w, host) })
				if len(all.Trash) == 0 {
					if err := checkHostKnown(cmd.Context(), session, host); err != nil {
						return err
					}
				}
				if len(all.Trash) == 0 && len(others) > 0 && !asJSON {
					c.Notef("Nothing in the trash is on %s. What there is, is on %s.", host, strings.Join(others, ", "))
					return nil
				}
			}
			if asJSON {
				return render.WriteJSON(c.Out, all)
			}
			return render.Trash(c.Out, render.Local(c.Tenant, all), c.Layout())
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().StringVar(&host, "host", "", "list only what is on this `HOST`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

const trashDeleteLong = `Delete removes entries from the trash for good, before their time is up. Nothing brings them
back. Name a guest, an address or an entry that novaplan trash list shows, or select entries with a
flag.

It shows what will be deleted, and asks you to type the name of the address, host or fleet. Backing
files that are still in use are kept. Files on a host that doesn't answer are deleted when it answers
again.`

func newTrashDelete(c *cli.Context) *cobra.Command {
	var all, simulate bool
	var confirmed, host, pool string
	cmd := &cobra.Command{
		Use:     "delete [ADDRESS|NAME]",
		Aliases: []string{"purge"},
		Short:   "Delete entries of the trash for good, after asking",
		Long:    trashDeleteLong,
		Example: `  novaplan trash delete instance.db
  novaplan trash delete -host kvm2
  novaplan trash delete -all -confirm shop    # in a script, for the fleet named shop`,
		Args: cli.MaxArgs(1, "an address or a name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen := len(args)
			for _, given := range []bool{all, host != "", pool != ""} {
				if given {
					chosen++
				}
			}
			if chosen != 1 {
				return cli.UsageError(cmd,
					"say what to delete: an address or name that `novaplan trash list` lists, or -host HOST, or -all")
			}
			c.NoteAddress(strings.Join(args, ""))
			at := connect.Locate(c, ".", simulate, "trash delete")
			s, err := connect.OpenShared(cmd.Context(), at, reconcile.Options{})
			if err != nil {
				return err
			}
			defer s.Close()
			if host+pool != "" { // A host or pool is only free once the trash of all stacks has left it.
				s.WidenToFleet()
			}
			files := (&planning.Source{Simulate: simulate}).Names(cmd.Context(), c, ".", "trash delete").Files
			return runPurge(cmd.Context(), c, s,
				trashSelector{name: strings.Join(args, ""), host: host, pool: pool, files: files}, confirmed)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&all, "all", false,
		"delete the whole trash of the fleet, or of this stack if there are several")
	cmd.Flags().StringVar(&host, "host", "", "delete everything in the trash on this `HOST`")
	cmd.Flags().StringVar(&pool, "pool", "",
		"delete everything in the trash in the pool at `PATH`, such as /srv/vms or rbd:vms")
	cmd.Flags().StringVar(&confirmed, "confirm", "", "confirm with this `NAME`, instead of typing it when asked")
	return cmd
}

// trashSelector selects entries of the trash by name or address, or by host or pool. The zero value selects all.
type trashSelector struct {
	name, host, pool string
	files            names.Source // for a name
}

// match returns the selected entries, and the name that the user must type to purge them.
func (s trashSelector) match(session *connect.Session, all []wire.TrashItem) ([]wire.TrashItem, string) {
	if s.name == "" && s.host == "" {
		_, name := session.Scope()
		isInPool := func(file string) bool { return path.Dir(file) == path.Clean(s.pool) }
		return slices.DeleteFunc(slices.Clone(all), func(one wire.TrashItem) bool {
			return s.pool != "" && !slices.ContainsFunc(one.Files, isInPool)
		}), name
	}
	name, address := "", session.Qualify(cli.RequoteKey(strings.TrimSuffix(s.name, "[*]")))
	some := slices.DeleteFunc(slices.Clone(all), func(one wire.TrashItem) bool {
		switch {
		case s.host != "":
			if !isOnHost(&one, s.host) {
				return true
			}
			name = one.HostName
		case one.Name == s.name, one.ID == s.name, one.Address == address:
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

// trashHosts names the hosts that have something in the trash.
func trashHosts(all []wire.TrashItem) []string {
	var names []string
	for i := range all {
		if all[i].Shared {
			names = append(names, "shared storage")
		} else {
			names = append(names, all[i].HostName)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isOnHost is false for an entry in a shared pool, whose host is only the last one that used it.
func isOnHost(w *wire.TrashItem, host string) bool {
	return !w.Shared && (w.HostName == host || w.Host == cli.RequoteKey(host))
}

const nothingInTrash = "The trash has nothing of that. `novaplan trash list` lists what it has."

// checkHostKnown refuses the name of a host that the fleet doesn't have, for which a list would only seem empty.
func checkHostKnown(ctx context.Context, s *connect.Session, name string) error {
	all, err := s.Overview(ctx, "", 0)
	if err != nil {
		return err
	}
	_, err = names.FindHost(all.Hosts, name)
	return err
}

// runPurge lists the selected entries, asks for their name and deletes them.
func runPurge(ctx context.Context, c *cli.Context, s *connect.Session, w trashSelector, confirmed string) error {
	list, err := s.Trash(ctx)
	if err != nil {
		return err
	}
	entries, name := w.match(s, list.Trash)
	if len(entries) == 0 && w.name != "" && !names.IsAddress(w.name) {
		r := names.Resolver{Files: w.files, Past: planning.NamesInTrash(s, list.Trash).Source()}
		r.Record = func() (*names.Directory, error) { return planning.NamesInRecord(ctx, s, []string{w.name}) }
		m, err := r.Find(w.name)
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
			e.Detail = append(e.Detail, nothingInTrash)
		}
		if err != nil {
			return err
		}
		if m.Address != "" { // A former guest at that address may have had another name.
			entries, name = trashSelector{name: string(m.Address)}.match(s,
				slices.DeleteFunc(list.Trash, func(t wire.TrashItem) bool { return !m.Includes(t.Guest) }))
		}
	}
	if len(entries) == 0 {
		c.Notef("%s", nothingInTrash)
		if w.name+w.host+w.pool == "" {
			return nil
		}
		return cli.ExitCode(cli.ExitFailure)
	}
	if err := render.Trash(c.Out, render.Local(c.Tenant, &wire.Wastes{Trash: entries}), c.Layout()); err != nil {
		return err
	}
	warning := phrase.Count(len(entries), "thing is", "things are") + " deleted now. Nothing brings that back."
	if slices.ContainsFunc(entries, func(t wire.TrashItem) bool { return t.Held }) {
		warning += " What is kept until it is purged may have data that exists nowhere else."
	}
	if err := c.ConfirmName(ctx, name, confirmed, warning); err != nil {
		return err
	}
	return apply.PurgeTrash(ctx, c, s, entries, name)
}
