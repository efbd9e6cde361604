package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/phrase"
)

const (
	maxListedHosts = 12 // A larger fleet's report is summarised.
	maxFindings    = 5  // A summary shows this many different findings and fixes of each check.
)

// DoctorSummary is Doctor, except that for a large fleet it writes one row for each finding instead of each host. In a
// small fleet it does so only for warnings.
func DoctorSummary(w io.Writer, r *wire.Report, names map[string]string, o Options) error {
	if len(groupInOrder(r.Checks, func(c wire.Check) string { return c.Host })) <= maxListedHosts {
		return writeDoctor(w, foldWarnings(foldPairs(r.Checks, names)), r, names, o)
	}
	var passed, others []checkRow
	for _, checks := range groupInOrder(r.Checks, func(c wire.Check) string { return c.Name + "\x00" + c.Status }) {
		if rows := foldFindings(checks, names); checks[0].Status == "ok" {
			passed = append(passed, rows...)
		} else {
			others = append(others, rows...)
		}
	}
	var b strings.Builder
	b.WriteString(checkTable(slices.Concat(passed, others), o))
	for _, remedies := range groupInOrder(groupRemedies(r.Checks, names), func(m *remedy) string { return m.name }) {
		for _, m := range remedies[:min(len(remedies), maxFindings)] {
			m.write(&b, phrase.List(m.hosts, maxListedHosts))
		}
		if more := len(remedies) - maxFindings; more > 0 {
			fmt.Fprintf(&b, "\n... and %d more for %s\n", more, remedies[0].name)
		}
	}
	b.WriteString("\n" + tally(r.Checks) + ". `novaplan doctor -all` lists every host.\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// foldWarnings replaces the rows of a warning that several hosts or pairs have with the first, which names the others.
func foldWarnings(rows []checkRow) (folded []checkRow) {
	position := 0
	for _, group := range alike.Group(rows, func(c checkRow) alike.Key {
		if position++; c.Status != "warning" {
			return alike.Key{Similar: fmt.Sprint(position)}
		}
		same := alike.Without(c.Detail, strings.Split(c.subject, " -> ")...)
		return alike.Key{Same: same, Similar: c.Name + "\n" + alike.Blur(same, nil)}
	}) {
		first := group[0]
		first.Detail += alike.Others(group, func(c checkRow) string { return c.subject })
		folded = append(folded, first)
	}
	return folded
}

// foldFindings returns the rows for checks that have the same name and status.
func foldFindings(checks []wire.Check, names map[string]string) []checkRow {
	fold := func(checks []wire.Check, detail string) checkRow {
		row := checkRow{checks[0], Count(len(checks), "host")}
		row.Detail = detail
		switch {
		case len(checks) == 1:
			row.subject = checkSubject(row.Check, names)
		case row.Peer != "":
			row.subject = Count(len(checks), "pair")
		}
		return row
	}
	findings := groupInOrder(checks, func(c wire.Check) string { return c.Detail })
	if len(findings) > maxFindings && checks[0].Status == "ok" {
		return []checkRow{fold(checks, "")}
	}
	var rows []checkRow
	for i, same := range findings {
		if i == maxFindings {
			return append(rows, fold(slices.Concat(findings[i:]...), "..."))
		}
		rows = append(rows, fold(same, same[0].Detail))
	}
	return rows
}

// groupInOrder groups items by key, in the order in which the keys first occur.
func groupInOrder[T any](items []T, key func(T) string) (groups [][]T) {
	at := map[string]int{}
	for _, item := range items {
		i, ok := at[key(item)]
		if !ok {
			i, groups = len(groups), append(groups, nil)
			at[key(item)] = i
		}
		groups[i] = append(groups[i], item)
	}
	return groups
}
