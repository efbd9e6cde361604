package state

import (
	"fmt"
	"slices"
	"testing"
)

func TestReceiversKeepTheirPlace(t *testing.T) {
	m := machineWithTeams(t)
	first := Command{NoteDelivery: &NoteDelivery{Receiver: "ops", Event: 1, Begun: []string{"c", "b"}}}
	m.must(first)
	version := m.st.Index
	m.mustRefuse(Stale, first)
	m.must(Command{NoteDelivery: &NoteDelivery{
		Receiver: "ops", Version: version, Event: 2, Begun: []string{"a"}, Ended: []string{"b"},
	}})
	if r, _ := restoredFrom(t, m.st).Receivers.Get("ops"); r.Event != 2 || !slices.Equal(r.Open, []string{"a", "c"}) {
		t.Errorf("restored as %+v", r)
	}
	for i := range MaxReceivers {
		m.must(Command{NoteDelivery: &NoteDelivery{Receiver: fmt.Sprint(i)}})
	}
	if _, kept := m.st.Receivers.Get("ops"); kept || m.st.Receivers.Len() != MaxReceivers {
		t.Errorf("%d receivers; the oldest is kept: %t", m.st.Receivers.Len(), kept)
	}
}

func TestOutcomesOfEvents(t *testing.T) {
	for want, ops := range map[EventOutcome][]Operation{
		"": {{Action: Migrate, Kind: Live, Phase: Done}, {Action: Migrate, Kind: Evacuate, Phase: Running}},

		OutcomeFailed:       {{Action: Migrate, Kind: Evacuate, Phase: Failed}, {Action: Create, Phase: Revoked}},
		OutcomeBackupFailed: {{Action: SnapshotOrBackup, Kind: MakeBackup, Phase: Failed}},
		OutcomeEvacuated:    {{Action: Migrate, Kind: RestoreElsewhere, Phase: Done}},
	} {
		for _, op := range ops {
			if got := op.eventOutcome(); got != want {
				t.Errorf("%s %s %s: %q, want %q", op.Kind, op.Action, op.Phase, got, want)
			}
		}
	}
}
