package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/history"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
)

const historyLong = `History lists the revisions of the spec that are kept, the newest last; with -all every event:
operations, hosts, logins, tokens. With the address of an instance or host it shows what happened to that: what was
done, why, how long it took, and who approved it.`

func newHistory(c *cli.Context) *cobra.Command {
	var simulate, all, asJSON bool
	var limit int
	cmd := &cobra.Command{
		Use:   "history [ADDRESS] [DIR]",
		Short: "Show who changed what, when, and from which commit",
		Long:  historyLong,
		Example: `  novaplan history
  novaplan history 'instance.web[0]'
  novaplan history -all -limit 500
  novaplan history -json | jq '.revisions[] | select(.by == "alice")'`,
		Args: cli.MaxArgs(2, "an address and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 {
				return cli.UsageError(cmd, fmt.Sprintf("-limit %d: want 1 or more", limit))
			}
			filter, args, err := cutAddressArg(cmd, args)
			if err != nil {
				return err
			}
			s, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, cli.DirArg(args), simulate, "history"))
			if err != nil {
				return err
			}
			defer s.Close()
			if all || filter != "" {
				h, err := s.History(cmd.Context(), allEvents) // An approval may be much older than its events.
				if err != nil {
					return err
				}
				history.Attribute(h.Events)
				h.Events = history.Filter(h, filter)
				h.Events = h.Events[max(0, len(h.Events)-limit):]
				if len(h.Events) == 0 {
					c.Notef("Nothing is known to have happened to %s.", filter)
				}
				if asJSON {
					return render.WriteJSON(c.Out, h)
				}
				return showEvents(c, h)
			}
			revs, err := s.Revisions(cmd.Context())
			if err != nil {
				return err
			}
			revs.Revisions = revs.Revisions[max(0, len(revs.Revisions)-limit):]
			if asJSON {
				return render.WriteJSON(c.Out, revs)
			}
			return showRevisions(c, revs)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&all, "all", false, "every event, not only revisions")
	cmd.Flags().IntVar(&limit, "limit", 100, "the newest so many")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

func showRevisions(c *cli.Context, revs *wire.Revisions) error {
	var t render.Table
	t.Row("REVISION", "WHEN", "BY", "COMMIT", "MESSAGE")
	for _, r := range revs.Revisions {
		number := fmt.Sprint(r.Number)
		if r.InForce {
			number += " *"
		}
		t.Row(number, r.At.Local().Format(render.TimeFormat), render.Printable(r.By),
			render.Printable(specdir.ShortCommit(r.Commit)),
			render.Printable(r.Message))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}

func showEvents(c *cli.Context, h *wire.History) error {
	var t render.Table
	t.Row("EVENT", "WHEN", "KIND", "WHAT", "BY", "FROM")
	for _, e := range h.Events {
		t.Row(fmt.Sprint(e.Seq), e.At.Local().Format(render.TimeFormat), render.Printable(e.Kind), eventText(&e),
			render.Printable(e.By),
			render.Printable(e.From))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}

func eventText(e *wire.HistoryEvent) string {
	if e.Address != "" && !strings.Contains(e.Message, e.Address) {
		return render.Printable(e.Address + ": " + e.Message)
	}
	return render.Printable(e.Message)
}

// allEvents is a limit large enough for every event that the record keeps.
const allEvents = 10_000
