// Package judge decides whether a history of the simulation has kept the promises about guests and their data. Begin
// at Event in history.go. Each rule has a file.
//
// The judge is a pure function of the history. It imports nothing of novaplan, knows no kinds of operation, and takes
// the record at its word. What an operation may do reaches it as a Consent.
package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Rule is a promise that the judge checks.
type Rule string

// The rules, with the invariants that they serve.
const (
	OnePlace   Rule = "I1, one place"
	Continuity Rule = "I2, continuity"
	Custody    Rule = "I2, custody"
	TrueRecord Rule = "I2, true record"
	TrueCopies Rule = "I2, true copies"
	NoSurprise Rule = "I8, no surprise"
)

// Finding is one breach of a rule.
type Finding struct {
	Event int // counted from 1, so it is also the line of a stored history
	At    Time
	Rule  Rule
	Text  string
}

func (f Finding) String() string { return fmt.Sprintf("%s: %s (event %d)", f.Rule, f.Text, f.Event) }

// Counts says how much was judged, by name. Copies are counted under their Class.
type Counts map[string]int

// These are the names in Counts.
const (
	Events         = "events"
	Writes         = "writes"
	Starts         = "starts and arrivals"
	Interruptions  = "interruptions"
	Moves          = "live moves"
	Switches       = "disks given other data"
	Results        = "recorded disks"
	Deletions      = "deletions"
	LastCopies     = "last copies deleted"
	FirmwareStates = "firmware states"
)

func (c Counts) String() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(c)) {
		all = append(all, fmt.Sprint(name, " ", c[name]))
	}
	return "judged: " + strings.Join(all, ", ")
}

// Verdict is the result of judging a history.
type Verdict struct {
	Findings []Finding
	Counts   Counts
}

// Run judges a whole history.
func Run(history []Event) Verdict {
	j := New()
	for _, e := range history {
		j.Take(e)
	}
	return j.Verdict
}

// Judge is the state of Run between two events, for a history that is still growing.
type Judge struct {
	Verdict

	event     Event // the present one
	retention time.Duration

	files    map[Place]*file
	domains  map[string]*domain    // by Key
	holdings map[string]*holding   // by name
	copies   map[string]*claim     // by name
	open     map[string]*consent   // by name
	consents map[string][]*consent // by owner, also those that have ended

	destroyed map[Place]Time    // when a disaster has taken each file
	recorded  map[DiskID][]Disk // the disks of all holdings
	entries   map[DiskID]entry
	// forgotten has the disks that had been given up when an old record came back, or that have had their time in the
	// trash. No host can tell the record of their last writes, so they go on with the version that it names.
	forgotten map[DiskID]bool
	// beforeStart has what each disk had when its guest was last started by hand. If a disaster takes all writes since,
	// no host can tell of them. Nor can another host, if they went to files that the record has given up.
	beforeStart map[DiskID]startByHand
	// beforeUndo has what a guest saw last of each disk whose replacement has failed, until it has seen anything else.
	// Only the record has gone back, so whoever starts the domain by hand goes on from there.
	beforeUndo map[DiskID]Data

	pasts    map[DiskID][]version
	origins  map[Data]origin
	tips     map[Data]*tip
	firmware map[firmwareID]*firmware
}

// New returns a judge that has seen nothing.
func New() *Judge {
	return &Judge{
		Verdict: Verdict{Counts: Counts{}},
		files:   map[Place]*file{}, domains: map[string]*domain{}, holdings: map[string]*holding{},
		copies: map[string]*claim{}, open: map[string]*consent{}, consents: map[string][]*consent{},
		destroyed: map[Place]Time{}, recorded: map[DiskID][]Disk{}, entries: map[DiskID]entry{},
		pasts: map[DiskID][]version{}, origins: map[Data]origin{}, tips: map[Data]*tip{},
		firmware: map[firmwareID]*firmware{}, forgotten: map[DiskID]bool{}, beforeStart: map[DiskID]startByHand{},
		beforeUndo: map[DiskID]Data{},
	}
}

// Take judges the next event, and returns its findings.
func (j *Judge) Take(e Event) []Finding {
	known := len(j.Findings)
	j.event, j.retention = e, cmp.Or(e.Retention, j.retention)
	j.Counts[Events]++
	for _, f := range e.Files {
		j.judgeFileChange(f)
		j.takeFile(f)
	}
	if d := j.domains[e.Writer]; d != nil {
		j.takeWrites(d)
	} else {
		j.noteStartsByHand()
		j.takeDomains()
		j.takeHoldings()
		j.takeConsents()
		j.judgeViews()
		j.judgeRecord()
		j.judgeCustody()
	}
	j.judgeCopies()
	found := j.Findings[known:]
	slices.SortFunc(found, func(a, b Finding) int { return strings.Compare(a.Text, b.Text) }) // Maps have no order.
	return found
}

func (j *Judge) failf(rule Rule, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if e := j.event; e.Member != "" {
		text += fmt.Sprintf(", after the %s that member %s sent at %s", e.Call, e.Member, round(e.Sent))
	}
	j.Findings = append(j.Findings, Finding{j.Counts[Events], j.event.At, rule, text})
}

func round(t Time) Time { return t.Round(time.Millisecond) }
