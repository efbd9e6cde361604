package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// counts holds the statistics of a run: faults injected and work completed.
type counts struct {
	Hours      float64
	Steps      int // simulation steps, each followed by a full check
	Faults     int // faults of members, networks and hosts, excluding Calls
	Calls      int // calls hit by a fault
	Late       int // calls that took effect after returning an unknown outcome
	Leaders    int // changes of the leader
	Midway     int // leader changes during an operation
	Kills      int
	Partitions int
	Pauses     int
	Hosts      int
	Applies    int // acknowledged applies
	Operations int // finished operations
	Repairs    int // operations of the drift controller that succeeded during the faults
	Restores   int // restores of an outdated record
	Ahead      int // guests ahead of a restored record, on their recorded hosts
	PoweredOff int // guests powered off without an event
	Ambushes   int
	Hangs      int // of pools and storage drivers
	Storing    int // faults and commands that met a backup between its release and its storing
	Outsiders  int // deeds of outsiders
	Saves      int // edits that were left to the watcher
	Looks      int // checks for I10 under a confirmed leader, during the faults
	Timed      int // those among them whose time has counted towards its deadline
	Unreached  int // looks at a mismatch that only the plan's gaps showed
}

func (c *counts) add(o counts) {
	c.Hours += o.Hours
	for _, f := range []struct{ to, from *int }{
		{&c.Steps, &o.Steps}, {&c.Faults, &o.Faults}, {&c.Calls, &o.Calls}, {&c.Late, &o.Late},
		{&c.Leaders, &o.Leaders}, {&c.Midway, &o.Midway},
		{&c.Kills, &o.Kills}, {&c.Partitions, &o.Partitions}, {&c.Pauses, &o.Pauses}, {&c.Hosts, &o.Hosts},
		{&c.Applies, &o.Applies},
		{&c.Operations, &o.Operations}, {&c.Restores, &o.Restores},
		{&c.Ahead, &o.Ahead}, {&c.Repairs, &o.Repairs},
		{&c.PoweredOff, &o.PoweredOff}, {&c.Looks, &o.Looks}, {&c.Timed, &o.Timed}, {&c.Ambushes, &o.Ambushes},
		{&c.Outsiders, &o.Outsiders}, {&c.Saves, &o.Saves}, {&c.Unreached, &o.Unreached},
		{&c.Hangs, &o.Hangs}, {&c.Storing, &o.Storing},
	} {
		*f.to += *f.from
	}
}

// These are the minimum counts per simulated hour. A run with less would prove little.
const (
	minFaults = 60
	minMidway = 10
	minLate   = 5
)

// rareEventHours is the number of simulated hours that must include at least one restore of an outdated record, one
// silent power-off and one automatic repair during the faults.
const rareEventHours = 2

// shortfall describes the counts that are below their minimum. It returns "" if there are none.
func (c *counts) shortfall() string {
	var too []string
	for _, f := range []struct {
		name       string
		got, least int
	}{
		{"faults", c.Faults + c.Calls, minFaults}, {"leader changes in mid-operation", c.Midway, minMidway},
		{"late effects", c.Late, minLate},
	} {
		if per := float64(f.got) / c.Hours; per < float64(f.least) {
			too = append(too, fmt.Sprintf("%.1f %s an hour, want %d", per, f.name, f.least))
		}
	}
	for _, f := range []struct {
		name string
		got  int
	}{
		{"old records restored", c.Restores}, {"guests whose power was cut in silence", c.PoweredOff},
		{"automatic repairs", c.Repairs}, {"looks at an unreached guest", c.Unreached},
		{"hanging pools", c.Hangs}, {"deeds beside a released backup", c.Storing},
	} {
		if least := int(c.Hours / rareEventHours); f.got < least {
			too = append(too, fmt.Sprintf("%d %s in %g hours, want %d", f.got, f.name, c.Hours, least))
		}
	}
	if c.Hours >= 5 && (3*c.Timed < 2*c.Looks || 4*c.Looks < c.Steps) {
		too = append(too, fmt.Sprintf("I10's deadline ran in %d of %d checks, in %d steps", c.Timed, c.Looks, c.Steps))
	}
	return strings.Join(too, "; ")
}

func (c *counts) String() string {
	per := func(n int) string { return fmt.Sprintf("%.1f/h", float64(n)/max(c.Hours, 0.01)) }
	return fmt.Sprintf("%.1f cluster-hours, %d checks; %s faults (%s of calls, %s of hosts, %s killed members, "+
		"%s partitions, %s pauses), "+
		"%s late effects, %s leader changes, %s of them in mid-operation; %s applies acknowledged, "+
		"%s operations ended, %d automatic repairs, "+
		"%d old records restored with %d guests ahead of them, %d guests cut in silence; "+
		"I10's deadline ran in %d of %d checks; %d ambushes, %d deeds of outsiders; "+
		"%d edits left to the watcher, %d looks at unreached guests; %d hanging pools, %d deeds beside released backups",
		c.Hours, c.Steps, per(c.Faults+c.Calls), per(c.Calls), per(c.Hosts), per(c.Kills), per(c.Partitions),
		per(c.Pauses),
		per(c.Late), per(c.Leaders), per(c.Midway), per(c.Applies), per(c.Operations), c.Repairs, c.Restores,
		c.Ahead, c.PoweredOff, c.Timed, c.Looks, c.Ambushes, c.Outsiders, c.Saves, c.Unreached, c.Hangs, c.Storing)
}

// tally adds the counts kept by the hosts and gates.
func (s *simulation) tally(hours float64) {
	s.counts.Hours = hours
	triggered := s.world.TriggeredFaults()
	for kind, n := range triggered {
		s.counts.Calls += n
		if kind == sim.Late {
			s.counts.Late += n
		}
	}
	for _, m := range s.members {
		s.counts.Late += m.gate.late()
	}
	s.mu.Lock()
	s.counts.Hosts += s.silenced
	s.counts.Faults += s.silenced
	s.mu.Unlock()
	for _, op := range s.newestRecord().Operations.All() {
		if op.Phase.Final() {
			s.counts.Operations++
		}
		if op.Phase == state.Done && strings.HasPrefix(op.Request, "drift-") {
			s.counts.Repairs++
		}
	}
}

// fencingCounts counts the events of fencing by name.
type fencingCounts map[string]int

// hoursPerFencingEvent has, for each event, the length of a run that must include it.
var hoursPerFencingEvent = map[string]float64{
	"fenced": 2, "returning": 2, "automatic evacuate": 3, "drill": 5, "unfence": 5,
	"spared as its address answers": 2, "spared as most hosts are silent": 2, "spared as a member hears it": 5,
	"fenced by two outlets": 10, "automatic rebuild": 10,
	"fenced by a lease": 50, "fenced by a second level": 50, "automatic restore": 50, "spared as it renews its lease": 50,
	"leader lost at fencing": 20, "leader lost at fenced": 20, "leader lost at " + atSwitch: 20,
	"leader lost at " + atEvacuation: 20, "switched on by hand at " + atEvacuation: 20, "priorities compared": 50,
	fullPools: 20, unmountedPools: 20, deafGuests: 20, wipedHosts: 30, clockJumps: 30,
}

// These faults are counted with the events of fencing.
const (
	fullPools      = "full pool"
	unmountedPools = "unmounted pool"
	deafGuests     = "host with deaf guests"
	wipedHosts     = "wiped host"
	clockJumps     = "clock jump"
)

// leastJudged is how much the judge must have judged in each span of some hours: about a quarter of the usual. The span
// is long for what only some seeds have.
var leastJudged = map[string]struct {
	count int
	hours float64
}{
	judge.Writes: {1000, 1}, judge.Starts: {25, 1}, judge.Interruptions: {40, 5}, judge.Results: {75, 5},
	judge.Deletions: {250, 5}, judge.Moves: {15, 5}, judge.Switches: {10, 5}, judge.LastCopies: {20, 5},
	backupCopies: {30, 10}, snapshotCopies: {8, 10}, keptCopies: {6, 20}, replicaCopies: {200, 20},
	judge.FirmwareStates: {50, 20},
}

// findUnjudged describes what the judge has seen too little of in some hours. It returns "" if there is nothing.
func findUnjudged(judged judge.Counts, hours float64) string {
	var too []string
	for _, name := range slices.Sorted(maps.Keys(leastJudged)) {
		if least := leastJudged[name].count * int(hours/leastJudged[name].hours); judged[name] < least {
			too = append(too, fmt.Sprintf("%d %s judged in %g hours, want %d", judged[name], name, hours, least))
		}
	}
	return strings.Join(too, "; ")
}

func (c fencingCounts) shortfall(hours float64) string {
	var too []string
	for _, event := range slices.Sorted(maps.Keys(hoursPerFencingEvent)) {
		if least := int(hours / hoursPerFencingEvent[event]); c[event] < least {
			too = append(too, fmt.Sprintf("%d times %q in %g hours, want %d", c[event], event, hours, least))
		}
	}
	return strings.Join(too, "; ")
}

func (c fencingCounts) String() string {
	var all []string
	for _, event := range slices.Sorted(maps.Keys(c)) {
		all = append(all, fmt.Sprintf("%d %s", c[event], event))
	}
	return "fencing: " + strings.Join(all, ", ")
}
