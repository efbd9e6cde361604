package main

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

// timeFormat is how the history shows when something was.
const timeFormat = "2006-01-02 15:04:05"

const historyLong = `History lists the revisions of the spec that are kept, the newest last; with -all every event: operations, hosts,
logins, tokens. With the address of an instance or host it shows what happened to that: what was done, why, how long it
took, and who approved it.`

func newHistory(c *cli) *cobra.Command {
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
		Args: atMost(2, "an address and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 {
				return usage(cmd, fmt.Sprintf("-limit %d: want 1 or more", limit))
			}
			about, args, err := aboutWhat(cmd, args)
			if err != nil {
				return err
			}
			s, err := visitRecord(cmd.Context(), c.placeWithout(folderOf(args), simulate, "history"))
			if err != nil {
				return err
			}
			defer s.close()
			if all || about != "" {
				h, err := s.History(cmd.Context(), allEvents) // who approved something may have done so long before
				if err != nil {
					return err
				}
				signed(h.Events)
				h.Events = eventsAbout(h, about)
				h.Events = h.Events[max(0, len(h.Events)-limit):]
				if len(h.Events) == 0 {
					c.note("Nothing is known to have happened to %s.", about)
				}
				if asJSON {
					return writeJSON(c.Out, h)
				}
				return c.showEvents(h)
			}
			revs, err := s.Revisions(cmd.Context())
			if err != nil {
				return err
			}
			revs.Revisions = revs.Revisions[max(0, len(revs.Revisions)-limit):]
			if asJSON {
				return writeJSON(c.Out, revs)
			}
			return c.showRevisions(revs)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&all, "all", false, "every event, not only revisions")
	cmd.Flags().IntVar(&limit, "limit", 100, "the newest so many")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

func (c *cli) showRevisions(revs *wire.Revisions) error {
	var t render.Table
	t.Row("REVISION", "WHEN", "BY", "COMMIT", "MESSAGE")
	for _, r := range revs.Revisions {
		number := fmt.Sprint(r.Number)
		if r.InForce {
			number += " *"
		}
		t.Row(number, r.At.Local().Format(timeFormat), printable(r.By), printable(shortCommit(r.Commit)),
			printable(r.Message))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}

func (c *cli) showEvents(h *wire.History) error {
	var t render.Table
	t.Row("EVENT", "WHEN", "KIND", "WHAT", "BY", "FROM")
	for _, e := range h.Events {
		t.Row(fmt.Sprint(e.Seq), e.At.Local().Format(timeFormat), printable(e.Kind), eventText(&e), printable(e.By),
			printable(e.From))
	}
	_, err := fmt.Fprint(c.Out, t.String())
	return err
}

func eventText(e *wire.HistoryEvent) string {
	if e.Address != "" && !strings.Contains(e.Message, e.Address) {
		return printable(e.Address + ": " + e.Message)
	}
	return printable(e.Message)
}

// printable takes out what would control a terminal: others wrote it.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}
