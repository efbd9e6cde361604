package state

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// exerciseFailover fails over onto a replica in doubt. Only an operation that states all of the doubt may do that.
func exerciseFailover(t *testing.T) *machine {
	m := newReplicaMachine(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelFailover}})
	m.setMode(0, spec.ModeFenced)
	doubted := m.round("")
	doubted.Copy.Disks[0].Doubt, doubted.Copy.Disks[0].Compared = "it was touched", m.now
	doubted.Copy.Disks[1].Comparing = ReplicaComparison{Since: m.now, Offset: 1 << 24}
	m.note(doubted)
	m.mustRefuse(WrongPhase, start(m.plan(failoverOp(h1))))
	op := failoverOp(h1)
	_, op.Doubt = m.st.StartableReplica(m.guest())
	outdated := m.plan(op)
	doubted.Version, doubted.Copy.Disks = m.replica().Version, doubted.Copy.Disks[:1]
	m.note(doubted)
	m.mustRefuse(WrongPhase, start(outdated))
	_, op.Doubt = m.st.StartableReplica(m.guest())
	m.end(m.begin(op), "np-root-base", "np-empty")
	return m.machine
}

func TestHistoryStatesTheDoubtOfAFailover(t *testing.T) {
	var last string
	for _, e := range exerciseFailover(t).st.History.All() {
		last = e.Message
	}
	if !strings.Contains(last, "because it was touched; its replica lacks its ephemeral disk; the trash holds") {
		t.Errorf("the history says %q", last)
	}
}

func TestComparisonIsSpreadOverHalfOfItsPeriod(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2027, 6, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		compared, since time.Duration // ago
		offset          int64
		want            bool
	}{
		"fresh":               {compared: 29 * day},
		"due":                 {compared: 30 * day, want: true},
		"ahead of its pace":   {compared: 35 * day, since: 5 * day, offset: 50},
		"behind its pace":     {compared: 38 * day, since: 8 * day, offset: 50, want: true},
		"overdue":             {compared: 61 * day, since: time.Minute, offset: 50, want: true},
		"after a wrong clock": {compared: -2 * day, want: true},
	} {
		d := ReplicaDisk{Bytes: 100, Compared: now.Add(-c.compared)}
		if c.offset > 0 {
			d.Comparing = ReplicaComparison{Since: now.Add(-c.since), Offset: c.offset}
		}
		if got := d.IsDueForComparison(30*day, now); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
