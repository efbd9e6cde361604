//go:build lab

package e2e

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"
)

// figures measures a fleet managed by one server. The server logs each call to a host, which shows how much of an
// operation's time is spent outside calls. novaplan and virsh take turns, so that background load slows both alike.
type figures struct {
	*kept
	ended time.Time // end of the last measured operation
	table map[string]*row
	order []string
}

// row holds the measurements of one operation, one value per round.
type row struct {
	wall    []time.Duration // from its approval to its end
	outside []time.Duration // part of wall outside calls to hosts
	copying []time.Duration // part of wall spent copying disks
	virsh   []time.Duration // the same without novaplan
	memory  int64           // the server's peak, in bytes
}

var figureRounds = flag.Int("rounds", 20, "how often each figure is taken")

// newFigures brings up a lab with a server.
func newFigures(t *testing.T, instances string) *figures {
	t.Helper()
	f := newFleet(t, instances)
	f.served = true
	return &figures{kept: serve(f, "log {\n  level = \"debug\"\n  format = \"json\"\n}"), table: map[string]*row{}}
}

// row returns the row of that name, a new one at the end when there is none.
func (f *figures) row(name string) *row {
	if f.table[name] == nil {
		f.table[name] = &row{}
		f.order = append(f.order, name)
	}
	return f.table[name]
}

// measure runs a command that causes one operation, and notes the time from its approval to its end.
func (f *figures) measure(name string, command ...string) {
	f.t.Helper()
	f.run(append([]string{command[0], "-auto-approve"}, command[1:]...)...).ok()
	all, err := f.api.Operations(within(f.t))
	if err != nil {
		f.t.Fatal(err)
	}
	newest := all.Operations[:0]
	for _, op := range all.Operations {
		if op.Ended.After(f.ended) {
			newest = append(newest, op)
		}
	}
	if len(newest) != 1 {
		f.t.Fatalf("%s was %d operations, want one: %+v", name, len(newest), newest)
	}
	op := newest[0]
	f.ended = op.Ended
	r, calls := f.row(name), f.calls(op.ID)
	r.wall = append(r.wall, op.Ended.Sub(op.Approved))
	r.outside = append(r.outside, op.Ended.Sub(op.Approved)-busy(calls, op.Approved, op.Ended))
	r.copying = append(r.copying, inCopies(calls))
}

// forget excludes all earlier operations from the figures.
func (f *figures) forget() { f.ended = time.Now() }

// span is the time of one call.
type span struct {
	call     string
	from, to time.Time
}

// inCopies returns the time that the calls spent copying disks.
func inCopies(calls []span) (sum time.Duration) {
	for _, c := range calls {
		if c.call == "UploadCompared" || c.call == "SendVolume" || c.call == "CopyDisk" || c.call == "CopyVolume" {
			sum += c.to.Sub(c.from)
		}
	}
	return sum
}

// calls reads from the server's log when hosts were called for an operation.
func (f *figures) calls(operation string) []span {
	f.t.Helper()
	text, err := os.ReadFile(f.log)
	if err != nil {
		f.t.Fatal(err)
	}
	var calls []span
	for line := range bytes.Lines(text) {
		var entry struct {
			Time      time.Time
			Msg       string
			Operation string
			Call      string
			Took      time.Duration
		}
		if json.Unmarshal(line, &entry) != nil || entry.Msg != "call" || entry.Operation != operation {
			continue
		}
		calls = append(calls, span{entry.Call, entry.Time.Add(-entry.Took), entry.Time})
		if entry.Call == "ShutdownDomain" {
			calls = append(calls, span{"the guest", entry.Time, f.wentOff(entry.Time)})
		}
	}
	return calls
}

var offLine = regexp.MustCompile(`(?m)^(\S+ \S+): shutting down`)

// wentOff returns, from QEMU's logs, when a managed guest first powered off after the given time. The time until then
// is the guest's, not novaplan's.
func (f *figures) wentOff(after time.Time) time.Time {
	f.t.Helper()
	first := after
	for _, h := range f.lab.Hosts {
		logs, _ := filepath.Glob(filepath.Join(h.Logs.Outside, "np-*.log")) // the pattern is valid
		for _, log := range logs {
			text, err := os.ReadFile(log)
			if err != nil {
				f.t.Fatal(err)
			}
			for _, m := range offLine.FindAllSubmatch(text, -1) {
				at, err := time.Parse("2006-01-02 15:04:05.000-0700", string(m[1]))
				if err == nil && at.After(after) && (first.Equal(after) || at.Before(first)) {
					first = at
				}
			}
		}
	}
	return first
}

// busy is how long at least one of the calls was under way between two moments.
func busy(calls []span, from, to time.Time) (sum time.Duration) {
	slices.SortFunc(calls, func(a, b span) int { return a.from.Compare(b.from) })
	for _, c := range calls {
		if c.from.Before(from) {
			c.from = from
		}
		if c.to.After(to) {
			c.to = to
		}
		if c.to.After(c.from) {
			sum += c.to.Sub(c.from)
			from = c.to
		}
	}
	return sum
}

// virsh runs commands in one virsh and returns what they wrote and how long it took.
func (f *figures) virsh(host, commands string) (string, time.Duration) {
	f.t.Helper()
	began := time.Now()
	out, err := exec.CommandContext(within(f.t), "virsh", "-q", "-c", f.lab.Host(host).URI, commands).CombinedOutput()
	if err != nil {
		f.t.Fatalf("virsh %s: %v: %s", commands, err, out)
	}
	return string(out), time.Since(began)
}

// median returns the middle one of some values.
func median(values []time.Duration) time.Duration {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[len(sorted)/2]
}

// shown formats a duration with a useful precision.
func shown(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// print writes a table in Markdown.
func (f *figures) print(head string, cells func(*row) string) {
	f.t.Helper()
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Logf("load at the end: %s", load)
	fmt.Print("\n", head)
	for _, name := range f.order {
		fmt.Printf("| %s | %s |\n", name, cells(f.table[name]))
	}
	fmt.Println()
}
