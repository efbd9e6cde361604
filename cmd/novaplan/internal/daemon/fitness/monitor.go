// Package fitness finds the members that could not lead as well as the others, go on working, or start again. Each
// member checks itself with a [Monitor] and a [HostTracker], and sends its [Report] along with its status. [Judge]
// compares the reports.
package fitness

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Check is one thing that a member examines about itself.
type Check struct {
	Topic string // a noun, such as "secrets key"
	// Run returns a line for each thing that this member lacks. A line may have its remedy after a line break.
	Run func(context.Context) []string
	// IsRelative is set if a line counts only where some member doesn't have it. What all lack of such things makes the
	// leader's work fail, and is reported there.
	IsRelative bool
	// Kind is that of the items, unless they are about the member's fitness to lead.
	Kind attention.Kind
	// IsCheap is set if the check may run at each Interval.
	IsCheap bool
}

// WithSeverity marks a line of a Check as milder or graver than its kind.
func WithSeverity(severity, line string) string { return severity + "\t" + line }

// Report is what a member tells the others. Members of neighbouring releases read it.
type Report struct {
	Findings []Finding         `json:"findings,omitempty"`
	Hosts    []HostFailure     `json:"hosts,omitempty"`
	Settings map[string]string `json:"settings,omitempty"`
}

// Finding is one line of a Check.
type Finding struct {
	Topic      string         `json:"topic"`
	Line       string         `json:"line"`
	IsRelative bool           `json:"relative,omitempty"`
	Kind       attention.Kind `json:"kind,omitempty"`
	Severity   string         `json:"severity,omitempty"`
}

const (
	// Interval is the time between two runs of a check that has found something, or whose subject has changed.
	Interval     = 10 * time.Second
	calmInterval = time.Minute // between two runs otherwise
	checkTimeout = 2 * time.Minute

	maxLines     = 8 // of one check
	maxLineBytes = 500
)

// Monitor runs checks. Each has a goroutine of its own, so one that hangs delays no other, and keeps only one thread.
type Monitor struct {
	checks []Check

	mu      sync.Mutex
	results []result
}

type result struct {
	lines   []string
	isKnown bool
	running time.Time // since when; zero between two runs
}

// NewMonitor returns a monitor that has checked nothing yet.
func NewMonitor(checks []Check) *Monitor {
	return &Monitor{checks: checks, results: make([]result, len(checks))}
}

// Start repeats the checks until ctx ends. Nothing waits for them, because a call to a dead mount never returns.
// version returns a comparable value that changes with what they examine.
func (m *Monitor) Start(ctx context.Context, version func() any) {
	for i := range m.checks {
		go func() {
			for {
				checked, at := version(), time.Now()
				isClean := m.run(ctx, i)
				for isDue := false; !isDue; {
					if loop.Sleep(ctx, Interval) != nil {
						return
					}
					isDue = !isClean || m.checks[i].IsCheap || version() != checked || time.Since(at) >= calmInterval
				}
			}
		}()
	}
}

func (m *Monitor) run(ctx context.Context, i int) (isClean bool) {
	m.mu.Lock()
	m.results[i].running = time.Now()
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	lines := m.checks[i].Run(ctx)
	if ctx.Err() == context.DeadlineExceeded {
		lines = []string{hangLine}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.results[i] = result{lines: lines[:min(len(lines), maxLines)], isKnown: true}
	return len(lines) == 0
}

const hangLine = "its own check of this doesn't end\nlook for a mount or a disk that hangs there"

// Findings returns the latest results without waiting. ok is false until each check has ended or timed out once.
func (m *Monitor) Findings() (all []Finding, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, r := range m.results {
		if !r.running.IsZero() && time.Since(r.running) > checkTimeout {
			r.lines = []string{hangLine}
		} else if !r.isKnown {
			return nil, false
		}
		for _, line := range r.lines {
			found := Finding{Topic: m.checks[i].Topic, IsRelative: m.checks[i].IsRelative, Kind: m.checks[i].Kind}
			if severity, rest, _ := strings.Cut(line, "\t"); slices.Contains(attention.Severities(), severity) {
				found.Severity, line = severity, rest
			}
			found.Line = shortenLine(line)
			all = append(all, found)
		}
	}
	return all, true
}

// Encode returns the report as JSON. It leaves out the last hosts and findings if they don't fit a member's status.
func (r Report) Encode() []byte {
	for {
		text, _ := json.Marshal(r) // It has only strings and bools.
		switch {
		case len(text) <= cluster.MaxReportBytes || len(r.Hosts)+len(r.Findings) == 0:
			return text
		case len(r.Hosts) > len(r.Findings):
			r.Hosts = r.Hosts[:len(r.Hosts)-1]
		default:
			r.Findings = r.Findings[:len(r.Findings)-1]
		}
	}
}

// shortenLine bounds a problem and its remedy each, so that a long error doesn't displace the remedy.
func shortenLine(line string) string {
	problem, remedy, _ := strings.Cut(line, "\n")
	return strings.TrimSuffix(phrase.Truncate(problem, maxLineBytes)+"\n"+phrase.Truncate(remedy, maxLineBytes), "\n")
}
