package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// news is a sentence for the history, and what it is about.
type news struct {
	about spec.Address
	text  string
}

// What the history is told at once: more than that at a time is counted.
const (
	mostNotes = 20
	noteBytes = 960 // of the sentence and what it is about; the record takes 1024 with who says it
)

// note writes the news into the history. It returns what could not be written. What the record refuses is dropped: it
// would be refused for ever, and nothing must wait for that.
func (c *Controller) note(ctx context.Context, all []news) (untold []news, err error) {
	if c.rec.State().Level < state.LevelServed || len(all) == 0 {
		return nil, nil
	}
	told := all
	if len(told) > mostNotes {
		told = []news{{text: summaryOfNews(told)}}
	}
	commands := make([]state.Command, len(told))
	for i, n := range told {
		commands[i].Note = &state.Note{
			Kind: "drift", Address: n.about, Message: cut(n.text, noteBytes-len(n.about)), By: keeperName,
		}
	}
	results, err := c.rec.ProposeAll(ctx, commands...)
	if err != nil {
		return all, err
	}
	for i, r := range results {
		if r.Refused != nil {
			c.log.Warn("the history doesn't take it", "about", string(told[i].about), "text", told[i].text,
				"why", r.Refused)
		}
	}
	return nil, nil
}

// cut returns the beginning of a text of more than most bytes.
func cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:max(most, 0)], "") + "..."
}

// summaryOfNews counts news by what they begin with, their kind.
func summaryOfNews(all []news) string {
	counts := map[string]int{}
	for _, n := range all {
		kind, _, _ := strings.Cut(n.text, ":")
		counts[kind]++
	}
	parts := make([]string, 0, len(counts))
	for kind, n := range counts {
		parts = append(parts, fmt.Sprintf("%d %s", n, kind))
	}
	slices.Sort(parts)
	return fmt.Sprintf("%d differences came or went: %s", len(all), strings.Join(parts, ", "))
}
