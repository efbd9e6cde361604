package render

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Explain writes why an instance is where it is, what would happen to it, which filter removed which
// hosts, and how the rest were weighed.
func Explain(w io.Writer, e *wire.Explanation, o Options) error {
	t := &explainText{e: inOneLine(e), o: o}
	t.writeHost()
	t.writeChange()
	t.writeMessages()
	t.writePlacements()
	_, err := io.WriteString(w, t.b.String())
	return err
}

type explainText struct {
	b strings.Builder
	e *wire.Explanation
	o Options
}

func (t *explainText) line(format string, args ...any) {
	t.b.WriteString(strings.TrimRight(fmt.Sprintf(format, args...), " ") + "\n")
}

func (t *explainText) name(host string) string { return cmp.Or(t.e.Names[host], host) }

func (t *explainText) writeHost() {
	where := "is on no host"
	if t.e.Host != "" {
		where = "is on " + t.e.HostName
	}
	t.line("%s %s.", t.o.Palette.Bold(t.e.Address), where)
	if t.e.Since != "" {
		t.line("  put there by %s", t.e.Since)
	}
	if t.e.Locked != "" {
		t.line("  %s", lockText(t.e.Locked))
	}
	if len(t.e.Outdated) > 0 {
		t.line("  has outdated %s, until it is rebuilt", strings.Join(t.e.Outdated, ", "))
	}
	if t.e.Hardware != nil {
		t.line("  has %s", t.e.Hardware.Summary)
	}
	for _, limit := range t.e.Limits {
		t.line("  %s", limit)
	}
}

func (t *explainText) writeChange() {
	if u := t.e.Unplaced; u != nil {
		t.line("%s %s", t.o.Palette.Bad("It can't be placed:"), u.Reason.Message)
	}
	c := t.e.Change
	if c == nil {
		if t.e.Unplaced == nil {
			t.line("Nothing would happen to it now.")
		}
		return
	}
	text := c.Action
	if c.From != "" {
		text += " from " + t.name(c.From)
	}
	if c.To != "" {
		text += " to " + t.name(c.To)
	}
	reason, source := c.Reason.Message, sourceSuffix(c.Reason.Message)
	if source != "" {
		reason = strings.TrimSuffix(reason, " "+source) + ", " + strings.Trim(source, "()")
	}
	t.line("The plan: %s   (%s)", text, reason)
}

func (t *explainText) writeMessages() {
	for _, m := range t.e.Messages {
		t.line("%s", m.Summary)
		for _, d := range m.Detail {
			t.line("  %s", d)
		}
	}
}

// writePlacements writes the decision that put the instance on its host. The present fleet is weighed if the plan
// places the instance, if that decision isn't known, or in the wide format.
func (t *explainText) writePlacements() {
	stays := t.e.Host != "" && t.e.Unplaced == nil && (t.e.Change == nil || t.e.Change.To == "")
	then := t.e.Placed
	isKnown := then != nil && then.Placement != nil
	if isKnown && (stays || t.o.Wide) {
		t.line("\nIt arrived at %s. This is what the scheduler knew when the guest went to %s.",
			then.At.Format(minuteFormat), then.Placement.Host)
		t.writePlacement(then.Placement)
	}
	switch {
	case t.e.Placement == nil, stays && isKnown && !t.o.Wide:
		return
	case stays && !isKnown:
		t.line("\nThe record has no decision of the scheduler for it. This is how it would be placed now.")
	case isKnown && t.o.Wide:
		t.line("\nThis is how it would be placed now.")
	default:
		t.line("")
	}
	t.writePlacement(t.e.Placement)
}

func (t *explainText) writePlacement(p *wire.Placement) {
	t.line("%s looked at:", Count(p.Candidates, "host"))
	left := p.Candidates
	for _, r := range p.Rejections {
		left -= r.Hosts
		t.line("  %-32s removed %d", r.Filter, r.Hosts)
		t.writeReasons(&r)
	}
	t.line("  %-32s %d", "left to choose from", left)
	if n := p.Nearest; n != nil {
		t.line("Nearest miss: %s, %s", t.name(n.Host), n.Message)
	}
	t.writeRanking(p)
	if p.Note != "" {
		t.line("%s", p.Note)
	}
}

// maxReasons is how many hosts of one filter are listed unless wide.
const maxReasons = 3

func (t *explainText) writeReasons(r *wire.Rejection) {
	shown := r.Reasons
	if !t.o.Wide && len(shown) > maxReasons {
		shown = shown[:maxReasons]
	}
	for _, h := range shown {
		t.line("      %s  %s", t.name(h.Host), h.Message)
	}
	if rest := len(r.Reasons) - len(shown); rest > 0 {
		t.line("      ... %d more (-o wide)", rest)
	}
	if len(r.Reasons) == 0 && r.Example != "" {
		t.line("      %s", r.Example)
	}
}

// maxRanked is how many weighed hosts are listed unless wide.
const maxRanked = 5

func (t *explainText) writeRanking(p *wire.Placement) {
	if len(p.Ranked) == 0 || t.o.Confined {
		return
	}
	ranked := p.Ranked
	if !t.o.Wide && len(ranked) > maxRanked {
		ranked = ranked[:maxRanked]
	}
	table := t.o.Table()
	head := []string{"HOST", "WEIGHT"}
	weighers := contributingWeighers(p.Ranked)
	head = append(head, weighers...)
	table.Row(head...)
	for _, h := range ranked {
		row := []string{t.name(h.Host), fmt.Sprintf("%.3f", h.Weight)}
		for _, name := range weighers {
			row = append(row, weightText(h.Parts, name))
		}
		table.Row(row...)
	}
	t.line("")
	t.b.WriteString(table.String())
	if rest := len(p.Ranked) - len(ranked); rest > 0 {
		t.line("... %d more (-o wide)", rest)
	}
	t.line("Each weigher gives normalized x multiplier; the raw value (MiB for ram and disk) is in brackets.")
	t.line("Ties go to the host first in the spec.")
}

// rawValue formats a weigher's raw value, in MiB or cores, without an exponent.
func rawValue(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// contributingWeighers returns the weighers that contribute to any host's weight.
func contributingWeighers(ranked []wire.RankedHost) []string {
	var names []string
	for _, h := range ranked {
		for _, p := range h.Parts {
			if p.Normalized*p.Multiplier != 0 && !slices.Contains(names, p.Weigher) {
				names = append(names, p.Weigher)
			}
		}
	}
	return names
}

func weightText(parts []wire.WeightPart, weigher string) string {
	for _, p := range parts {
		if p.Weigher == weigher {
			return fmt.Sprintf("%.3f x %s (%s)", p.Normalized, ratio(p.Multiplier), rawValue(p.Raw))
		}
	}
	return "-"
}
