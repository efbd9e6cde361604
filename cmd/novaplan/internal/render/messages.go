package render

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/charmbracelet/x/ansi"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

func (t *planText) writeWarnings() {
	warnings, outdated := t.o.Said.news(t.p)
	t.writeMessages(t.o.Palette.Warn("Warning:"), warnings, t.causeOf)
	if t.p.ReadOnly != "" {
		t.line("%s this plan can't be applied from here: %s", t.o.Palette.Warn("Warning:"), t.p.ReadOnly)
	}
	t.b.WriteString(outdated)
	if t.b.Len() > 0 {
		t.b.WriteByte('\n')
	}
}

// writeErrors writes the plan's errors, followed by the unplaced instances that they do not mention.
func (t *planText) writeErrors() {
	if !t.p.Blocked() {
		return
	}
	rest := t.unmentioned()
	if len(t.p.Errors)+len(rest) == 0 {
		return // A warning has covered it.
	}
	t.writeMessages(t.o.Palette.Bad("Error:"), t.p.Errors, func(m wire.Message) alike.Key {
		// An error's particulars are never blurred, because the edit that it asks for depends on them.
		text := m.Code + t.causeOf(m).Same
		block, _ := splitAddress(withoutModules(m.Address))
		return alike.Key{Same: block + sourceText(m.Source), Similar: text}
	})
	if len(rest) > 0 {
		where := "fits on no host"
		if len(rest) > 1 {
			where = "fit on no host"
		}
		if slices.ContainsFunc(t.p.Warnings, func(m wire.Message) bool { return m.Code == "search-limit" }) {
			where = "found no host when placed one by one"
		}
		t.line("%s %s %s", t.o.Palette.Bad("Error:"), Count(len(rest), "instance"), where)
		t.writeUnplaced(rest)
	}
	t.b.WriteByte('\n')
}

// writeMessages writes errors or warnings. Of those with one cause it writes the first, and names the other subjects.
func (t *planText) writeMessages(word string, all []wire.Message, keyOf func(wire.Message) alike.Key) {
	groups := slices.Collect(slices.Chunk(all, 1))
	if !t.o.Wide {
		groups = alike.Group(all, keyOf)
	}
	for _, group := range groups {
		m := group[0]
		if m.Source.File != "" && !strings.Contains(m.Summary, m.Source.File) {
			m.Summary += " " + sourceText(m.Source)
		}
		t.line("%s %s%s", word, m.Summary, alike.Count(len(group)))
		for _, d := range m.Detail {
			t.line("  %s", d)
		}
		if others := alike.ListOthers(group, t.subjectOf); others != "" {
			t.line("  Also: %s.", others)
		}
	}
}

// subjectOf names what a message is about: a host by its name, and anything else by its address.
func (t *planText) subjectOf(m wire.Message) string {
	if kindOf(m.Address) == "host" {
		return t.fleet.name(m.Address)
	}
	return m.Address
}

// causeOf returns the key by which messages are grouped.
func (t *planText) causeOf(m wire.Message) alike.Key {
	kind, text := kindOf(m.Address), m.Summary+"\n"+strings.Join(m.Detail, "\n")
	if kind == "" || kind == "check" || m.Code == codeRecordedStop { // The text of the last two is a user's.
		return alike.Key{Same: text, Similar: m.Code + text}
	}
	short := spec.Address(m.Address).Short()
	if strings.Contains(text, m.Address) { // A label such as "config" may also be a word of the sentence.
		text, short = alike.Without(text, m.Address, "domain "+short), ""
	}
	text = alike.Without(text, t.subjectOf(m), short)
	return alike.Key{Same: text, Similar: m.Code + kind + alike.Blur(text, t.fleet.names)}
}

// sourceText formats a source position, such as "(fleet.np.hcl:12)" or "(-var drain)".
func sourceText(s wire.Source) string {
	if s.Line == 0 {
		return "(" + s.File + ")"
	}
	return fmt.Sprintf("(%s:%d)", s.File, s.Line)
}

func (t *planText) unmentioned() []wire.Unplaced {
	var out []wire.Unplaced
	for _, u := range t.p.Unplaced {
		mentioned := func(m wire.Message) bool {
			isHandover := (m.Code == "address-taken" || m.Code == "volume") && m.Address != u.Address
			return !isHandover && mentions(&m, u.Address) // Such an error is a consequence, and gives no reason.
		}
		if !slices.ContainsFunc(t.p.Errors, mentioned) && !slices.ContainsFunc(t.p.Warnings, func(m wire.Message) bool {
			return m.Code == "drain-partial" && mentioned(m)
		}) {
			out = append(out, u)
		}
	}
	return out
}

func mentions(m *wire.Message, address string) bool {
	return m.Address == address || containsAddress(m.Summary, address) ||
		slices.ContainsFunc(m.Detail, func(d string) bool { return containsAddress(d, address) })
}

// containsAddress reports whether text contains the address itself, rather than a longer one that starts with it.
func containsAddress(text, address string) bool {
	for {
		_, rest, ok := strings.Cut(text, address)
		if !ok {
			return false
		}
		if next, _ := utf8.DecodeRuneInString(rest); rest == "" ||
			next != '[' && next != '-' && next != '_' && !unicode.IsLetter(next) && !unicode.IsDigit(next) {
			return true
		}
		text = rest
	}
}

// unplacedRow is one or more instances of a block that the same filters keep from every host.
type unplacedRow struct {
	label, text, nearest string
	n                    int
}

// maxUnplacedRows limits the rows of unplaced instances, so that a full fleet does not print thousands.
const maxUnplacedRows = 20

// writeUnplaced lists instances with the filters that removed the hosts.
func (t *planText) writeUnplaced(all []wire.Unplaced) {
	rows := t.unplacedRows(all)
	hidden := 0
	if len(rows) > maxUnplacedRows && !t.o.Wide {
		for _, r := range rows[maxUnplacedRows:] {
			hidden += r.n
		}
		rows = rows[:maxUnplacedRows]
	}
	width := 0
	for _, r := range rows {
		if n := ansi.StringWidth(r.label); n <= maxLabelWidth {
			width = max(width, n)
		}
	}
	for _, r := range rows {
		count := ""
		if r.n > 1 {
			count = fmt.Sprintf("%d  ", r.n)
		}
		t.line("  %s  %s%s", Pad(r.label, width), count, r.text)
		if r.nearest != "" {
			t.line("      nearest: %s", r.nearest)
		}
	}
	if hidden > 0 {
		t.line("  ... and %s more; -o wide lists them all", Count(hidden, "instance"))
	}
}

// unplacedRows collapses the instances of a block that have equal rejections; the nearest miss shown is the
// first one's.
func (t *planText) unplacedRows(all []wire.Unplaced) []*unplacedRow {
	type key struct{ block, text string }
	var rows []*unplacedRow
	at := map[key]*unplacedRow{}
	for i := range all {
		u := &all[i]
		r := &unplacedRow{label: u.Address, text: t.rejectionText(u), n: 1}
		if u.Placement != nil && u.Placement.Nearest != nil {
			r.nearest = t.nearestText(u)
		}
		block, element := splitAddress(u.Address)
		same := key{block, r.text}
		if first := at[same]; first != nil && element != "" && !t.o.Wide {
			first.label = block + "[*]"
			first.n++
			continue
		}
		at[same] = r
		rows = append(rows, r)
	}
	return rows
}

// nearestText describes the nearest miss, and says where its remedy is.
func (t *planText) nearestText(u *wire.Unplaced) string {
	n := u.Placement.Nearest
	text := t.fleet.name(n.Host) + ", " + n.Message
	switch {
	case n.Filter == "compute" && slices.ContainsFunc(t.p.Warnings, func(m wire.Message) bool {
		return m.Address == n.Host && m.Code == "host-unreachable"
	}):
		return text + "; its warning has the cause"
	case n.Filter == "network" && spec.Address(u.Address).Tenant() == "": // Tenants don't run doctor.
		return text + "; " + advise.Command("doctor") + " checks the hosts' networks"
	}
	return text
}

// rejectionText counts the hosts by cause: "11 hosts: 9 in another zone, 2 short of memory".
func (t *planText) rejectionText(u *wire.Unplaced) string {
	if u.Placement == nil || len(u.Placement.Rejections) == 0 {
		return u.Reason.Message
	}
	var all []placement.Rejection
	for _, r := range u.Placement.Rejections {
		all = append(all, placement.Rejection{Filter: r.Filter, Hosts: r.Hosts})
	}
	return Count(u.Placement.Candidates, "host") + ": " + placement.DescribeRejections(all)
}
