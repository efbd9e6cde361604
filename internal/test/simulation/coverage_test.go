package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/operation"
)

func sequenceName(action state.Action, kind state.Kind) string {
	return strings.TrimSpace(string(kind) + " " + string(action))
}

const fromTrash = "restore from the trash"

// everyOperation returns the names of all actions, in each of their kinds.
func everyOperation() []string {
	names := []string{incrementalBackup, comparedBackup, poolBackup, folderBackup, revertedMigration, fromTrash}
	names = append(names, replicaCoverage()...)
	sequences := operation.Steps()
	for _, seq := range sequences {
		// It takes a second fleet to restore a lost one. The matrix of package reconcile has that.
		if op := (state.Operation{Action: seq.Action, Kind: seq.Kind}); !op.Revives() && !seq.OntoReplica &&
			seq.Action != state.PlaceReplica {
			names = append(names, sequenceName(seq.Action, seq.Kind))
		}
	}
	for _, action := range state.Actions() {
		if action != state.Barrier && // It takes larger blocks than these fleets have, and touches no host.
			!slices.ContainsFunc(sequences, func(seq operation.Sequence) bool { return seq.Action == action }) {
			names = append(names, string(action))
		}
	}
	return names
}

// coverage counts the operations that have succeeded, by sequenceName.
type coverage map[string]int

// noteCoverage counts the operations, backups and rounds that are new in the record.
func (s *simulation) noteCoverage(st state.State) {
	count := func(id, name string) {
		if !s.counted[id] {
			s.counted[id] = true
			s.coverage[name]++
		}
	}
	for uuid, r := range st.Replicas.All() {
		if r.Copy != nil {
			count(uuid+r.Copy.At.String(), checkedRound)
		}
	}
	for id, b := range st.Backups.All() {
		if !s.counted[id] {
			s.counted[id] = true
			s.coverage.noteBackup(b)
		}
	}
	for id, op := range st.Operations.All() {
		if op.Phase == state.Done && op.Reverts {
			count(id, revertedMigration)
		} else if op.Phase == state.Done && op.OntoReplica {
			count(id, ontoReplica(op.Kind))
		} else if source := op.SourceSnapshot(); op.Phase == state.Done && source != nil && source.Trash != "" {
			count(id, fromTrash)
		} else if op.Phase == state.Done {
			count(id, sequenceName(op.Action, op.Kind))
		}
	}
}

func (c coverage) missing() []string {
	return slices.DeleteFunc(everyOperation(), func(name string) bool { return c[name] > 0 })
}

func (c coverage) String() string {
	var all []string
	for _, name := range append(everyOperation(), resumedBackup) { // Only faults lead to that.
		all = append(all, fmt.Sprintf("%d %s", c[name], name))
	}
	return "succeeded: " + strings.Join(all, ", ")
}

// TestEveryOperationIsSimulated does the simulation's edits and chores without faults, until every kind of every action
// has succeeded.
func TestEveryOperationIsSimulated(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	if testing.Short() {
		t.Skip("the part unit runs it; package reconcile runs every operation under the race detector")
	}
	checkScenario(t, "operations", 6*time.Hour, 1)
}

func simulateEveryOperation(t *testing.T, seed uint64, limit time.Duration) (s *simulation) {
	synctest.Test(t, func(t *testing.T) {
		s = newSimulation(t, seed, plainFeatures())
		s.calm, s.editPercent, s.chorePercent, s.fullEvery = true, 10, 100, 3
		s.begin()
		for len(s.coverage.missing()) > 0 && s.elapsed() < limit && !s.failed() {
			// Failovers would take the place of the rare restores of backups, so replicas come last.
			if slices.Equal(s.coverage.missing(), replicaCoverage()) && s.replicas.Load() == nil {
				s.addReplicas()
			}
			s.step()
		}
		s.shutDown()
		s.log("%s", s.coverage)
		if missing := s.coverage.missing(); len(missing) > 0 && !s.failed() {
			s.harnessf("the simulation never runs %s; add a chore", strings.Join(missing, ", "))
		}
	})
	return s
}
