package onboard

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// writeNew writes all files or none, and never replaces one.
func writeNew(ctx context.Context, dir string, files []firstspec.File) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return fmt.Errorf("%s: %w", dir, render.WithoutPath(err))
	}
	var edits specdir.Edits
	for _, file := range files {
		edits.Create(dir, file.Name, file.Text)
	}
	return edits.Write(ctx)
}

// report prints the written files, the operations that each guest supports, and the skipped guests.
func report(c *cli.Context, dir string, d *firstspec.Draft) {
	var paragraphs []string
	if len(d.Adoptions) > 0 {
		t := c.Layout().ProseTable()
		t.Row("GUEST", "HOST", "STATE", "NOVAPLAN CAN")
		for _, a := range d.Adoptions {
			t.Row(string(a.Address), a.Host, string(a.State), a.Can)
		}
		paragraphs = append(paragraphs, t.String())
	}
	noted := slices.Clone(d.Adoptions)
	if len(d.Imports) > 0 {
		t := c.Layout().ProseTable()
		t.Row("GUEST", "FROM", "GETS")
		for _, im := range d.Imports {
			t.Row(string(im.Address), render.Printable(im.File), im.Summary)
			noted = append(noted, firstspec.Adoption{Address: im.Address, Notes: im.Notes})
		}
		paragraphs = append(paragraphs, t.String())
	}
	paragraphs = append(paragraphs, describeNotes(noted)...)
	paragraphs = append(paragraphs, indented("Left alone", foldLeftAlone(d.LeftAlone))...)
	var paths []string
	for _, file := range d.Files {
		paths = append(paths, filepath.Join(dir, file.Name))
	}
	if len(paths) > 0 {
		paragraphs = append(paragraphs, "Wrote "+strings.Join(paths, " and ")+".\n")
	}
	fmt.Fprint(c.Out, strings.Join(paragraphs, "\n"))
	warn(c, d)
}

// describeNotes returns a paragraph for each guest with notes. A note that guests share stands with the first of them.
// The written blocks have all notes as comments.
func describeNotes(adoptions []firstspec.Adoption) (paragraphs []string) {
	var notes []alike.Line
	for _, a := range adoptions {
		for _, note := range a.Notes {
			notes = append(notes, alike.Line{Subject: string(a.Address), Text: note})
		}
	}
	shown := map[string][]string{}
	for _, group := range alike.Group(notes, func(l alike.Line) alike.Key {
		same := alike.Without(l.Text, l.Subject, spec.Address(l.Subject).Label())
		return alike.Key{Same: same, Similar: alike.Blur(same, nil)}
	}) {
		others := alike.Others(group, func(l alike.Line) string { return l.Subject })
		shown[group[0].Subject] = append(shown[group[0].Subject], group[0].Text+others)
	}
	for _, a := range adoptions {
		paragraphs = append(paragraphs, indented(string(a.Address), shown[string(a.Address)])...)
	}
	return paragraphs
}

// foldLeftAlone returns one sentence for each reason to leave domains alone.
func foldLeftAlone(sentences []string) []string {
	lines := make([]alike.Line, len(sentences))
	for i, text := range sentences {
		domain, _, _ := strings.Cut(text, ": ")
		lines[i] = alike.Line{Subject: domain, Text: text}
	}
	return alike.Fold(lines)
}

func warn(c *cli.Context, d *firstspec.Draft) {
	for _, warning := range render.FoldTexts(d.Warnings) {
		c.Warnf("%s", warning)
	}
}

// indented returns a paragraph of lines under a heading, or none if there are no lines.
func indented(heading string, lines []string) []string {
	if len(lines) == 0 {
		return nil
	}
	paragraph := heading + ":\n"
	for _, line := range lines {
		paragraph += "  " + render.Printable(line) + "\n"
	}
	return []string{paragraph}
}

func sayNext(c *cli.Context, dir string, d *firstspec.Draft) {
	plan, apply := advise.Command("plan %s", dir), advise.Command("apply %s", dir)
	if dir == "." {
		plan, apply = "`novaplan plan`", "`novaplan apply`"
	}
	var effects []string
	if d.Created != "" {
		effects = append(effects, "creates "+string(d.Created))
	}
	if len(d.Adoptions) > 0 {
		effects = append(effects, "adopts "+render.Count(len(d.Adoptions), "guest")+" without an interruption")
	}
	if len(d.Imports) > 0 {
		effects = append(effects, "copies and starts "+render.Count(len(d.Imports), "machine")+
			". Keep the originals off")
	}
	if len(d.Unfinished) > 0 {
		plan = "write the bridge into " + phrase.Addresses(d.Unfinished) + ". Then " + plan
	}
	effect := strings.Join(effects, ", and ")
	fmt.Fprintf(c.Out, "\nNext: %s shows what would be done, and %s %s.\n", plan, apply, effect)
}
