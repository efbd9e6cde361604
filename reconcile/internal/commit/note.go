package commit

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// Note is a sentence for the history and the address that it concerns.
type Note struct {
	Address spec.Address
	Kind    string // a word or two, under which a summary counts the note
	Text    string
}

// Limits on notes. A batch of more than maxNotes is replaced by a summary.
const (
	maxNotes     = 20
	maxNoteBytes = 960 // text plus address; the record allows 1024 bytes including the author
)

// Notes writes notes to the history. After an error it returns the notes to retry. A note that the record refuses is
// logged and dropped, because it would be refused forever.
func Notes(ctx context.Context, rec Record, log *slog.Logger, all []Note) (unwritten []Note, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	notes := all
	if len(notes) > maxNotes {
		notes = []Note{{Text: summarizeNotes(notes)}}
	}
	commands := make([]state.Command, len(notes))
	for i, n := range notes {
		commands[i].Note = &state.Note{
			Kind: "drift", Address: n.Address, Message: phrase.Truncate(n.Text, maxNoteBytes-len(n.Address)),
			By: ByController,
		}
	}
	results, err := rec.ProposeAll(ctx, commands...)
	if err != nil {
		return all, err
	}
	for i, r := range results {
		if r.Refused != nil {
			log.Warn("can't write to the history", "about", string(notes[i].Address), "text", notes[i].Text,
				"why", r.Refused)
		}
	}
	return nil, nil
}

// summarizeNotes counts notes by kind.
func summarizeNotes(all []Note) string {
	counts := map[string]int{}
	for _, n := range all {
		counts[n.Kind]++
	}
	parts := make([]string, 0, len(counts))
	for kind, n := range counts {
		parts = append(parts, fmt.Sprintf("%d %s", n, kind))
	}
	slices.Sort(parts)
	return fmt.Sprintf("%d differences came or went: %s", len(all), strings.Join(parts, ", "))
}
