package render

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
)

// maxFailoverLines limits the distinct obstacles that are listed, since each host's device may fail in its own words.
const maxFailoverLines = 8

// costsMajority reports whether the servers would have no majority without a host, so that nobody could fence it.
func costsMajority(warnings []wire.Message, host string) bool {
	return slices.ContainsFunc(warnings, func(m wire.Message) bool {
		return m.Code == plan.CodeMajority && m.Address == host
	})
}

// writeFailover sums up the hosts by cause.
func (t *planText) writeFailover(all []wire.Failover) {
	var total, back, unasked int
	obstacles, causes, waiting := map[string][]string{}, map[string][]string{}, map[string]int{}
	for _, f := range all {
		if f.Back > 0 && costsMajority(t.p.Warnings, f.Host) {
			const cause = "no majority of servers"
			causes[cause], waiting[cause] = append(causes[cause], f.Name), waiting[cause]+f.Back
			f.Back = 0
		}
		if total, back = total+f.Total, back+f.Back; len(f.Obstacles) == 0 {
			unasked += f.Back
		}
		for _, why := range f.Obstacles {
			obstacles[why] = append(obstacles[why], f.Name)
		}
		for cause, n := range f.Waiting {
			causes[cause], waiting[cause] = append(causes[cause], f.Name), waiting[cause]+n
		}
	}
	if total == 0 {
		return
	}
	t.line("\nIf their host died now, %d of %s would come back by themselves.", unasked, Count(total, "guest"))
	if back > unasked {
		t.line("  %d would come back once an operator has fenced it.", back-unasked)
	}
	for _, cause := range slices.Sorted(maps.Keys(causes)) {
		t.line("  %d would wait (%s): on %s", waiting[cause], cause, phrase.List(causes[cause], maxListedHosts))
	}
	t.writeFirmwareCopies(all)
	texts := slices.SortedFunc(maps.Keys(obstacles), func(a, b string) int {
		return cmp.Or(len(obstacles[b])-len(obstacles[a]), cmp.Compare(a, b))
	})
	for _, why := range texts[:min(len(texts), maxFailoverLines)] {
		t.line("  No automatic fencing of %s: %s", phrase.List(obstacles[why], maxListedHosts), why)
	}
	if more := len(texts) - maxFailoverLines; more > 0 {
		t.line("  -o json has %s.", Count(more, "more obstacle"))
	}
	if len(all) > 0 {
		worst := slices.MaxFunc(all, func(a, b wire.Failover) int { return (a.Total - a.Back) - (b.Total - b.Back) })
		t.line("%s lists a host's guests.", advise.Command("capacity -host %s", worst.Name))
	}
}

func (t *planText) writeFirmwareCopies(all []wire.Failover) {
	var seconds, lacking int
	var hosts []string
	for _, f := range all {
		if seconds, lacking = max(seconds, f.FirmwareAge), lacking+f.NoFirmware; f.NoFirmware > 0 {
			hosts = append(hosts, f.Name)
		}
	}
	if seconds > 0 {
		age := (time.Duration(seconds) * time.Second).Round(time.Minute)
		t.line("  The copies of UEFI variables and TPM state are up to %s old.", strings.TrimSuffix(age.String(), "0s"))
	}
	if lacking > 0 {
		t.line("  There is no copy of the UEFI variables or TPM state of %s: on %s", Count(lacking, "guest"),
			phrase.List(hosts, maxListedHosts))
	}
}

// HostFailover writes what would become of each guest of one host.
func HostFailover(w io.Writer, c *wire.Capacity, o Options) error {
	if len(c.Failover) != 1 {
		return fmt.Errorf("the server has answered for %d hosts instead of one", len(c.Failover))
	}
	f := inOneLine(c).Failover[0]
	text := fmt.Sprintf("If %s died now, a server would fence it.\n", f.Name)
	if len(f.Obstacles) > 0 {
		text = fmt.Sprintf("If %s died now, it would not be fenced automatically:\n  %s\n",
			f.Name, strings.Join(f.Obstacles, "\n  "))
	}
	if costsMajority(c.Warnings, f.Host) {
		text += "Nobody could fence it until a majority of the servers is back.\n"
	}
	text += fmt.Sprintf("Once it is fenced, %d of %s would come back.\n", f.Back, Count(f.Total, "guest"))
	table := o.ProseTable()
	table.Row("GUEST", "PRIORITY", "OUTCOME", "TO", "DETAIL")
	for _, g := range f.Guests {
		table.Row(g.Address, fmt.Sprint(g.Priority), g.Outcome, cmp.Or(g.To, "-"), g.Detail)
	}
	if len(f.Guests) > 0 {
		text += "\n" + table.String()
	}
	_, err := io.WriteString(w, text)
	return err
}
