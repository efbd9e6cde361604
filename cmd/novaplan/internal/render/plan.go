package render

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Options shape the text of a plan.
type Options struct {
	Palette  Palette
	Terminal bool   // a person reads the text as it is printed, so tables are made to fit
	Wide     bool   // one row for each change, with all its details
	Concise  bool   // no details and reasons
	Chosen   bool   // -target or -exclude limited the plan
	Asked    bool   // the plan is for one-off events
	Purge    bool   // the trash is emptied afterwards
	Parallel int    // concurrent migrations, for the summary; 0 if unknown
	Stack    string // the stack that a status is limited to, if any
	Confined bool   // the reader was told only the names of hosts
	Said     *Said  // if set, the warnings of the plan before this one aren't repeated
}

// Plan writes a plan as text: warnings, errors, changes with their reasons, and the summary.
func Plan(w io.Writer, p *wire.Plan, o Options) error {
	p = inOneLine(p)
	t := &planText{p: p, o: o, fleet: newHostIndex(p.Hosts)}
	t.writeWarnings()
	t.writeErrors()
	t.writeBalance()
	t.writeChanges()
	t.writeSummary()
	_, err := io.WriteString(w, t.b.String())
	return err
}

type planText struct {
	b     strings.Builder
	p     *wire.Plan
	o     Options
	fleet *hostIndex
}

func (t *planText) line(format string, args ...any) {
	t.b.WriteString(strings.TrimRight(fmt.Sprintf(format, args...), " "))
	t.b.WriteByte('\n')
}

// writeRow writes one line of the table of changes, padding the label to width.
func (t *planText) writeRow(s sign, label string, width int, text string) {
	t.b.WriteString(t.o.Palette.sign(s))
	t.b.WriteByte(' ')
	if text != "" {
		label = Pad(label, width) + gap + text
	}
	t.b.WriteString(label)
	t.b.WriteByte('\n')
}

// maxLabelWidth limits the width of the address column. A longer address shifts only its own row.
const maxLabelWidth = 40

func (t *planText) writeChanges() {
	all := inTrueOrder(groupChanges(t.p.Changes, t.o), t.p.Operations)
	width := 0
	for _, g := range all {
		for _, label := range t.labels(g) {
			if n := ansi.StringWidth(label); n <= maxLabelWidth {
				width = max(width, n)
			}
		}
	}
	for _, g := range all {
		t.writeGroup(g, width)
		t.writeNotes(g)
	}
}

// labels returns a group's entries in the address column.
func (t *planText) labels(g *group) []string {
	if !isMove(g.rows[0]) {
		return []string{g.label()}
	}
	var labels []string
	for _, c := range t.shownMoves(g) {
		labels = append(labels, c.Address)
	}
	return labels
}

func (t *planText) writeGroup(g *group, width int) {
	first := g.rows[0]
	switch {
	case isMove(first):
		t.writeMoves(g, width)
	case isRestoreElsewhere(first):
		t.writeRestoreElsewhere(g.sign, first, width)
	case kindOf(first.Address) == "host" && !first.IsBlockEdit():
		t.writeRow(g.sign, g.label(), width, t.hostsText(g))
	case renamedFrom(first) != "":
		t.writeRow(g.sign, g.label(), width, t.renameText(g))
	default:
		t.writeRow(g.sign, g.label(), width, t.groupText(g))
	}
}

// groupText describes a group of instances or anything else that isn't a host or a move.
func (t *planText) groupText(g *group) string {
	first := g.rows[0]
	var parts []string
	if g.mixed {
		parts = append(parts, g.addresses())
	} else if len(g.rows) > 1 {
		parts = append(parts, fmt.Sprint(len(g.rows)))
	}
	keys := fewKeys
	if g.sign.rank == rankTerminate || len(first.Weakens) > 0 || first.Irreversible != "" {
		keys = sortedKeyRanges
	}
	if names := keys(g.rows); names != "" && first.Action != "create" && !g.mixed {
		parts = append(parts, names)
	}
	if g.sign.word != "" {
		parts = append(parts, g.sign.word)
	}
	if a := attributesText(first); a != "" {
		parts = append(parts, a)
	}
	if details := t.details(g); details != "" {
		parts = append(parts, details)
	}
	switch {
	case first.Action == "create" && first.To != "", first.Action == "place-replica":
		parts = append(parts, t.fleet.destinations(g.rows))
	case first.Action == "move-snapshot" && first.To != "":
		parts = append(parts, t.origins(g.rows)+" -> "+t.hostNames(g.rows, func(c *wire.Change) string { return c.To }))
	case first.Action == "adopt":
		parts = append(parts, "on "+t.fleet.name(first.To))
	case first.From != "":
		parts = append(parts, "on "+t.origins(g.rows))
	}
	return t.withReason(strings.Join(parts, "  "), first.Reason)
}

// isImageChange reports whether a change brings an image to hosts.
func isImageChange(c *wire.Change) bool { return c.Action == "upload" || c.Action == "precache" }

// details returns the details that all rows share. writeVariants shows the others.
func (t *planText) details(g *group) string {
	if t.o.Concise && !isImageChange(g.rows[0]) { // An image's row consists of its details.
		return ""
	}
	return strings.Join(g.details, ", ")
}

// withReason appends the reason to text, unless it is merely that an object is new or needed by a new one.
func (t *planText) withReason(text string, r wire.Reason) string {
	switch {
	case t.o.Concise, r.Message == "", r.Code == "new", r.Code == "unclaimed-host", r.Code == "first-use",
		r.Code == "block-edited":
		return text
	}
	reason := r.Message
	if source := sourceSuffix(reason); source != "" {
		reason = strings.TrimSuffix(reason, " "+source) + ", " + strings.Trim(source, "()")
	}
	return text + "   " + t.o.Palette.Faint("("+reason+")")
}

// origins names the hosts that a group leaves, or counts them.
func (t *planText) origins(rows []*wire.Change) string {
	return t.hostNames(rows, func(c *wire.Change) string { return c.From })
}

const maxHosts = 8

func (t *planText) hostNames(rows []*wire.Change, host func(*wire.Change) string) string {
	seen := map[string]bool{}
	for _, c := range rows {
		seen[host(c)] = true
	}
	if len(seen) > maxHosts {
		return Count(len(seen), "host")
	}
	var names []string
	for i := range t.fleet.hosts {
		if address := t.fleet.hosts[i].Address; seen[address] {
			names = append(names, t.fleet.name(address))
			delete(seen, address)
		}
	}
	for _, c := range rows { // hosts that the plan doesn't list
		if address := host(c); seen[address] {
			names = append(names, t.fleet.name(address))
			delete(seen, address)
		}
	}
	return strings.Join(names, " ")
}

// shownMoves are the moves that are written in full: the first of several, or all that lose their disks.
func (t *planText) shownMoves(g *group) []*wire.Change {
	if len(g.rows) > maxListedRows-1 && !t.o.Wide && g.sign.rank != rankTerminate {
		return g.rows[:1]
	}
	return g.rows
}

// writeMoves writes the first of several in full and sums up the others.
func (t *planText) writeMoves(g *group, width int) {
	shown := t.shownMoves(g)
	for _, c := range shown {
		text := t.fleet.name(c.From) + " -> " + t.fleet.name(c.To) + "  " + g.sign.word
		if !t.o.Concise {
			for _, d := range c.Details {
				if d = strings.TrimPrefix(d, g.sign.word+", "); d != g.sign.word {
					text += ", " + d
				}
			}
			if c.Bytes > 0 && !mentionsBytes(c.Details) {
				text += ", " + phrase.Bytes(c.Bytes)
			}
		}
		t.writeRow(g.sign, c.Address, width, t.withReason(text, c.Reason))
	}
	if rest := g.rows[len(shown):]; len(rest) > 0 {
		to := t.hostNames(rest, func(c *wire.Change) string { return c.To })
		var bytes int64
		for _, c := range rest {
			bytes += c.Bytes
		}
		t.line("    ... %d more %s, to %s%s: %s", len(rest), g.sign.word, to,
			textIf(bytes > 0, ", "+phrase.Bytes(bytes)),
			alike.List(rest, func(c *wire.Change) string { return c.Address }))
	}
}

// writeRestoreElsewhere writes a row like that of a move. It has so many details that each gets a line.
func (t *planText) writeRestoreElsewhere(s sign, c *wire.Change, width int) {
	text := t.fleet.name(c.From) + " -> " + t.fleet.name(c.To) + "  " + s.word
	t.writeRow(s, c.Address, width, t.withReason(text, c.Reason))
	if t.o.Concise {
		return
	}
	for _, detail := range c.Details {
		for clause := range strings.SplitSeq(detail, "; ") {
			t.line("      %s", clause)
		}
	}
}

func mentionsBytes(details []string) bool {
	for _, d := range details {
		if strings.HasSuffix(d, "iB") || strings.Contains(d, "iB ") {
			return true
		}
	}
	return false
}

// hostsText describes hosts that are claimed, released, or change their mode.
func (t *planText) hostsText(g *group) string {
	first := g.rows[0]
	switch first.Action {
	case "claim", "create":
		return t.claimText(g.rows)
	case "unclaim", "forget":
		return t.withReason(fmt.Sprintf("%d released", len(g.rows)), first.Reason)
	}
	text := strings.TrimPrefix(attributesText(first), "mode ")
	if len(g.rows) > 1 {
		if names := fewKeys(g.rows); names != "" {
			text = names + "  " + text
		}
		text = fmt.Sprintf("%d  %s", len(g.rows), text)
	}
	if source := sourceSuffix(first.Reason.Message); source != "" {
		return text + "   " + t.o.Palette.Faint(source)
	}
	return t.withReason(text, first.Reason)
}

// sourceSuffix returns the trailing "(file:line)" or "(-var name)" of a reason, or "".
func sourceSuffix(message string) string {
	i := strings.LastIndex(message, " (")
	if i < 0 || !strings.HasSuffix(message, ")") {
		return ""
	}
	if source := message[i+1:]; strings.Contains(source, ":") || strings.HasPrefix(source, "(-var ") {
		return source
	}
	return ""
}

func (t *planText) claimText(rows []*wire.Change) string {
	reachable := 0
	for _, c := range rows {
		if i, ok := t.fleet.at[c.Address]; ok && t.fleet.hosts[i].Reachable {
			reachable++
		}
	}
	if len(rows) == 1 {
		return "claim, reachable"
	}
	return fmt.Sprintf("%d to claim, %d reachable", len(rows), reachable)
}

// observationAge returns the age of the oldest host observation.
func (t *planText) observationAge() time.Duration {
	var oldest int64
	for i := range t.p.Hosts {
		oldest = max(oldest, t.p.Hosts[i].SeenAgo)
	}
	return time.Duration(oldest) * time.Millisecond
}
