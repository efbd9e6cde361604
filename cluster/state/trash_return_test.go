package state

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// passStages takes h0 through stages of fencing.
func (m replicaMachine) passStages(stages ...FenceStage) {
	m.t.Helper()
	for _, stage := range stages {
		m.must(Command{SetFencing: &SetFencing{
			Host: h0, URI: m.st.Desired.host(h0).URI, Version: m.st.HostFencing(h0).Version, Epoch: 1, Stage: stage,
			Evidence: "seen",
		}})
	}
}

// passTwoHours lets more than the retention pass, and checks that no disk of the dead host has become due.
func (m replicaMachine) passTwoHours() {
	m.t.Helper()
	m.now = m.now.Add(2 * time.Hour)
	for _, trash := range m.revertible() {
		if !m.st.AwaitsHost(trash) {
			m.t.Errorf("%s doesn't wait for its host", trash.ID)
		}
	}
}

func (m replicaMachine) revertible() (all []*Trash) {
	m.t.Helper()
	for _, trash := range m.st.Trash.All() {
		if trash.Revertible() {
			all = append(all, trash)
		}
	}
	if len(all) != 2 {
		m.t.Fatalf("%d disks can be reverted to, want 2", len(all))
	}
	return all
}

func (m replicaMachine) failOver() { m.end(m.begin(failoverOp(h1)), "np-root-base", "np-eph-base") }

func (m replicaMachine) lastMessage() (last string) {
	for _, e := range m.st.History.All() {
		last = e.Message
	}
	return last
}

func TestRetentionCountsFromTheHostsReturn(t *testing.T) {
	declare := func(m replicaMachine) { m.setMode(0, spec.ModeFenced) }
	edit := func(m replicaMachine) { m.setMode(0, spec.ModeActive) }
	fence := func(m replicaMachine) { m.passStages(HostFencing, HostFenced) }
	unfence := func(m replicaMachine) { m.passStages(HostReturning, HostUp) }
	beginReturn := func(m replicaMachine) { m.passStages(HostReturning) }
	endReturn := func(m replicaMachine) { m.passStages(HostUp) }
	flicker := func(m replicaMachine) { m.passStages(HostReturning, HostSuspect) }
	outdate := func(m replicaMachine) { m.must(Command{Outdate: &Outdate{Why: "restored"}}) }
	read := func(m replicaMachine) { m.must(Command{Survey: &Survey{Read: []spec.Address{h0}}}) }
	type steps []func(replicaMachine)
	for name, tt := range map[string]struct{ away, back steps }{
		"an edit of the mode":     {steps{declare}, steps{edit}},
		"unfence":                 {steps{fence}, steps{unfence}},
		"a slow return":           {steps{fence}, steps{beginReturn, endReturn}},
		"a second silence":        {steps{fence}, steps{flicker, unfence}},
		"an edit, then unfence":   {steps{fence, declare}, steps{edit, unfence}},
		"unfence, then an edit":   {steps{fence, declare}, steps{unfence, edit}},
		"an archive and takeover": {steps{fence}, steps{outdate, read}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newReplicaMachine(t)
			for _, step := range tt.away {
				step(m)
			}
			m.failOver()
			for _, step := range tt.back {
				m.passTwoHours()
				step(m)
			}
			for _, trash := range m.revertible() {
				if left := trash.Expires.Sub(m.st.Time); left != time.Hour || m.st.AwaitsHost(trash) {
					t.Errorf("%s is kept for %s; waits: %t", trash.ID, left, m.st.AwaitsHost(trash))
				}
			}
		})
	}
}

func TestUnfenceRenewsNothingBelowLevelDrift(t *testing.T) {
	m := newReplicaMachine(t)
	m.passStages(HostFencing, HostFenced)
	m.failOver()
	m.st.Level = levelDrift - 1
	m.passTwoHours()
	m.passStages(HostReturning)
	if trash := m.revertible()[0]; !trash.Over(m.st.Time) || m.st.AwaitsHost(trash) {
		t.Errorf("a released level keeps %s until %s, or longer", trash.ID, trash.Expires)
	}
}

func TestSuspicionRenewsNoReplica(t *testing.T) {
	m := newReplicaMachine(t)
	m.end(m.begin(actionOp("", PlaceReplica, web0)))
	m.passStages(HostSuspect, HostUp)
	m.wantTrash(replicaGrace, wholeReplica...)
}

func TestHistoryAfterAFailover(t *testing.T) {
	m := newReplicaMachine(t)
	m.setMode(0, spec.ModeFenced)
	m.failOver()
	m.passTwoHours()
	for id, trash := range m.st.Trash.All() {
		if trash.IsReplica() {
			m.must(Command{Purge: &Purge{Trash: []string{id}}})
		}
	}
	if got := m.lastMessage(); got != "files of its replica on host.h1 deleted" {
		t.Errorf("the history says %q", got)
	}

	m.setMode(0, spec.ModeActive)
	swaps, err := m.guest().Swaps(m.revertible())
	if err != nil {
		t.Fatal(err)
	}
	m.end(m.begin(Operation{Action: Revert, Kind: Rebuilt, Instance: web0, Swaps: swaps}), "np-root2", "np-eph2")
	if got := m.lastMessage(); !strings.HasPrefix(got, "revert to earlier disks done") {
		t.Errorf("the history says %q", got)
	}
}
