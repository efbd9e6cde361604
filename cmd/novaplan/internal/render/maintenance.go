package render

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxBalanceRows is how many hosts of a rebalance are listed unless wide.
const maxBalanceRows = 24

// writeBalance writes the hosts before and after a rebalance.
func (t *planText) writeBalance() {
	b := t.p.Balance
	if b == nil {
		return
	}
	table := t.o.Table()
	var paged, pinned bool
	for _, h := range b.Hosts {
		paged, pinned = paged || h.Before.HugePages > 0, pinned || h.Before.DedicatedCPUs > 0
	}
	table.Row("HOST", "GUESTS", "MEMORY", "CPU", textIf(paged, "HUGE PAGES"), textIf(pinned, "DEDICATED CPUS"))
	usedBefore, usedAfter := 0, 0
	for k, h := range b.Hosts {
		usedBefore, usedAfter = usedBefore+min(1, h.Before.Instances), usedAfter+min(1, h.After.Instances)
		if k < maxBalanceRows || t.o.Wide {
			table.Row(t.fleet.name(h.Host), fromTo("%d", h.Before.Instances, h.After.Instances),
				fromTo("%.1f%%", h.Before.Memory, h.After.Memory), fromTo("%.1f%%", h.Before.CPU, h.After.CPU),
				textIf(paged, fromTo("%.1f%%", h.Before.HugePages, h.After.HugePages)),
				textIf(pinned, fromTo("%.1f%%", h.Before.DedicatedCPUs, h.After.DedicatedCPUs)))
		}
	}
	t.b.WriteString(table.String())
	if rest := len(b.Hosts) - maxBalanceRows; rest > 0 && !t.o.Wide {
		t.line("... %d more (-o wide)", rest)
	}
	measure := "what is promised of each host's limit"
	if b.By == "load" {
		measure = "what guests use of each host's hardware"
	}
	if b.Strategy == "pack" {
		t.line("Hosts in use: %s. The shares are %s.\n", fromTo("%d", usedBefore, usedAfter), measure)
	} else {
		t.line("Imbalance: %s points (the standard deviation of %s).\n", fromTo("%.2f", b.Before, b.After), measure)
	}
}

func fromTo(format string, before, after any) string {
	if was, is := fmt.Sprintf(format, before), fmt.Sprintf(format, after); was != is {
		return was + " -> " + is
	}
	return fmt.Sprintf(format, before)
}

// writeWaves writes the waves of a roll, and its summary.
func (t *planText) writeWaves() {
	table := t.o.ProseTable()
	table.Row("WAVE", "MOVES", "STOPS", "STAY OFF", "HOSTS")
	hosts, moves, stops := 0, 0, 0
	for n, w := range t.p.Waves {
		var names []string
		for _, h := range w.Hosts {
			names = append(names, t.fleet.name(h))
		}
		table.Row(fmt.Sprint(n+1), fmt.Sprint(w.Moves), fmt.Sprint(len(w.Stops)), fmt.Sprint(w.Stay),
			strings.Join(names, " "))
		hosts, moves, stops = hosts+len(names), moves+w.Moves, stops+len(w.Stops)
	}
	interrupts := "; 0 to interrupt."
	if stops > 0 {
		interrupts = ". " + t.o.Palette.Warn("INTERRUPTS "+Count(stops, "guest")+".")
	}
	t.line("%s\nRoll: %s in %s, with %s%s", table.String(),
		Count(hosts, "host"), Count(len(t.p.Waves), "wave"), Count(moves, "migration"), interrupts)
}

// writeSurvival says that N+1 holds, and for whom it doesn't mean much. A failure is among the messages.
func (t *planText) writeSurvival(s *wire.Survival) {
	if s == nil || len(s.Failing) > 0 {
		return
	}
	t.line("N+1: the guests of any one lost %s would find a place (%s checked).", s.Loss, Count(s.Checked, s.Loss))
	if s.Bound > 0 {
		t.line("  Not counted: %s that would wait, being pinned or otherwise bound to a %s.",
			Count(s.Bound, "guest"), s.Loss)
	}
	if s.OnReplica > 0 {
		t.line("  %s with a replica would have room on its host; the flag -host of `novaplan capacity` says where.",
			Count(s.OnReplica, "guest"))
	}
	if s.Local > 0 {
		t.line("  %s with local disks would have room, but would need a restore from a backup.",
			Count(s.Local, "guest"))
	}
}

// Capacity writes the room for each flavor.
func Capacity(w io.Writer, c *wire.Capacity, o Options) error {
	c = inOneLine(c)
	t := &planText{p: &wire.Plan{Warnings: c.Warnings}, o: o, fleet: newHostIndex(nil)}
	t.writeWarnings()
	table := o.Table()
	table.Row("FLAVOR", "ZONE", "NOW", "ONE HOST LOST", "WORST LOSS")
	for _, f := range c.Flavors {
		table.Row(f.Flavor, cmp.Or(f.Zone, "(all)"), fmt.Sprint(f.Now), fmt.Sprint(f.OneHostLost),
			cmp.Or(f.WorstHost, "-"))
	}
	t.line("%s\nEach row is how many more fit if no others are added, with their disks in %s.", table.String(), c.Pool)
	t.writeSurvival(&c.Survival)
	t.writeFailover(c.Failover)
	_, err := io.WriteString(w, t.b.String())
	return err
}

// Roll writes the progress of a roll.
func Roll(w io.Writer, r *wire.Roll, o Options) error {
	r = inOneLine(r)
	table := o.Table()
	table.Row("WAVE", "HOST", "STAGE")
	for _, h := range r.Hosts {
		table.Row(fmt.Sprint(h.Wave), h.Name, h.Stage)
	}
	_, err := fmt.Fprintf(w, "%s began a roll at %s.\n\n%s", r.By, r.Began.Format(minuteFormat), table.String())
	return err
}

const minuteFormat = "2006-01-02 15:04 MST"
