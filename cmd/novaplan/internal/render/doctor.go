package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Doctor writes a table of checks, followed by the command that fixes each failure.
func Doctor(w io.Writer, r *wire.Report, names map[string]string, o Options) error {
	return writeDoctor(w, foldPairs(r.Checks, names), r, names, o)
}

func writeDoctor(w io.Writer, rows []checkRow, r *wire.Report, names map[string]string, o Options) error {
	var b strings.Builder
	b.WriteString(checkTable(rows, o))
	for _, m := range groupRemedies(r.Checks, names) {
		m.write(&b, strings.Join(m.hosts, ", "))
	}
	b.WriteString("\n" + tally(r.Checks) + ".\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// DoctorProblems is Doctor without the checks that passed.
func DoctorProblems(w io.Writer, r *wire.Report, names map[string]string, o Options) error {
	var b strings.Builder
	problems := slices.DeleteFunc(slices.Clone(r.Checks), func(c wire.Check) bool { return c.Status == "ok" })
	var rows []checkRow
	for _, same := range groupInOrder(problems, func(c wire.Check) string { return c.Name + "\x00" + c.Status }) {
		rows = append(rows, foldFindings(same, names)...)
	}
	if len(rows) > 0 {
		b.WriteString(checkTable(rows, o))
		for _, m := range groupRemedies(problems, names) {
			m.write(&b, phrase.List(m.hosts, maxListedHosts))
		}
		b.WriteString("\n")
	}
	_, err := io.WriteString(w, b.String()+tally(r.Checks)+". `novaplan doctor` checks again.\n")
	return err
}

func checkTable(rows []checkRow, o Options) string {
	t := o.ProseTable()
	t.Row("HOST", "CHECK", "STATUS", "DETAIL")
	for _, c := range rows {
		t.Cells(Cell{Text: c.subject}, Cell{Text: c.Name}, Cell{c.Status, o.Palette.status(c.Status)},
			Cell{Text: strings.Join(strings.Fields(c.Detail), " ")}) // QEMU's errors have several lines.
	}
	return t.String()
}

// maxPairs limits the checks of host pairs that are listed individually, since their number grows quadratically.
const maxPairs = 12

// checkRow is a check with the name of its host or pair.
type checkRow struct {
	wire.Check
	subject string
}

// foldPairs merges the passed pair checks of each host into one row if there are many. Other results keep their own
// rows.
func foldPairs(checks []wire.Check, names map[string]string) []checkRow {
	pairs := 0
	for i := range checks {
		if checks[i].Peer != "" {
			pairs++
		}
	}
	type key struct{ host, name string }
	var rows []checkRow
	at, peers := map[key]int{}, map[key]int{}
	for _, c := range checks {
		k := key{c.Host, c.Name}
		if c.Peer == "" || c.Status != "ok" || pairs <= maxPairs {
			rows = append(rows, checkRow{c, checkSubject(c, names)})
			continue
		}
		peers[k]++
		if peers[k] == 1 {
			at[k] = len(rows)
			rows = append(rows, checkRow{c, checkSubject(c, names)})
			continue
		}
		row := &rows[at[k]]
		row.subject, row.Detail = fmt.Sprintf("%s -> %d hosts", cmp.Or(names[c.Host], c.Host), peers[k]), ""
	}
	return rows
}

// remedy is the fix for a check that failed in the same way on one or more hosts.
type remedy struct {
	hosts     []string
	name, fix string
}

func (m *remedy) write(b *strings.Builder, hosts string) {
	fmt.Fprintf(b, "\n%s: %s\n  %s\n", hosts, m.name, strings.ReplaceAll(m.fix, "\n", "\n  "))
}

func groupRemedies(checks []wire.Check, names map[string]string) []*remedy {
	var out []*remedy
	at := map[[2]string]*remedy{}
	for _, c := range checks {
		if c.Fix == "" || c.Status == "ok" {
			continue
		}
		k := [2]string{c.Name, c.Fix}
		if at[k] == nil {
			at[k] = &remedy{name: c.Name, fix: c.Fix}
			out = append(out, at[k])
		}
		at[k].hosts = append(at[k].hosts, checkSubject(c, names))
	}
	return out
}

// tally counts the checks by result: "24 checks ok, 3 warnings, 1 failed".
func tally(checks []wire.Check) string {
	ended := map[string]int{}
	for _, c := range checks {
		ended[c.Status]++
	}
	text := Count(ended["ok"], "check") + " ok"
	if n := ended["warning"]; n > 0 {
		text += ", " + Count(n, "warning")
	}
	if n := ended["failed"]; n > 0 {
		text += fmt.Sprintf(", %d failed", n)
	}
	if n := len(checks) - ended["ok"] - ended["warning"] - ended["failed"]; n > 0 {
		text += fmt.Sprintf(", %d skipped", n)
	}
	return text
}

func checkSubject(c wire.Check, names map[string]string) string {
	if c.Peer != "" {
		return cmp.Or(names[c.Host], c.Host) + " -> " + cmp.Or(names[c.Peer], c.Peer)
	}
	return cmp.Or(names[c.Host], c.Host)
}

func (p Palette) status(s string) func(string) string {
	switch s {
	case "ok":
		return p.Good
	case "failed":
		return p.Bad
	case "warning":
		return p.Warn
	}
	return p.Faint
}
