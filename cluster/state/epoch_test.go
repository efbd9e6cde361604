package state

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// machineAtLevelEpochs returns a machine at LevelEpochs, where the record tracks which epochs have acted on hosts.
func machineAtLevelEpochs(t testing.TB, hosts, instances int) *machine {
	m := machineAtLevelServed(t, hosts, instances)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: LevelEpochs}})
	return m
}

// inTerm applies a command in a term, which must take effect.
func (m *machine) inTerm(term uint64, c Command) {
	m.t.Helper()
	if r := m.applyTerm(c, term); r != nil {
		m.t.Fatal(r)
	}
}

// TestEpochsBeginWithTheLastTerm: any earlier term may have acted on hosts, and the command that raises the level may
// come from an old copy of the record.
func TestEpochsBeginWithTheLastTerm(t *testing.T) {
	m := machineAtLevelServed(t, 1, 0)
	m.inTerm(4, Command{Note: &Note{Kind: "login", Message: "refused"}})
	if got := m.st.WorkedIn(); got != 4 {
		t.Errorf("before anybody says who worked: epoch %d, want that of the last entry", got)
	}
	if r := m.applyTerm(Command{TakeUp: &BeginEpoch{Epoch: 4}}, 4); r == nil || r.Code != NotReady {
		t.Errorf("members of before would not know it: %v", r)
	}
	m.inTerm(7, Command{RaiseLevel: &RaiseLevel{Level: LevelEpochs}})
	if got := m.st.WorkedIn(); got != 4 {
		t.Errorf("raised in term 7: epoch %d, want 4", got)
	}
}

// TestEpochMovesOnlyWithWork: other commands, in any term, never advance the record's epoch. Omitting a value doesn't
// reset it, and no epoch can act before it has begun.
func TestEpochMovesOnlyWithWork(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		m := machineAtLevelEpochs(t, 2, 1)
		m.approve(nil, createOp("1-1", web0, h0))
		term, want := uint64(1), m.st.WorkedIn()
		others := []Command{
			{Note: &Note{Kind: "login", Message: "refused", From: "192.0.2.9"}},
			{CreateToken: createTokenCommand("aa", Viewer)},
			{RevokeToken: &RevokeToken{ID: "aa"}},
			{SetSettings: &SetSettings{Settings: Settings{AutoApply: ApplyNone}}},
			{Survey: &Survey{Unread: []spec.Address{h0}}},
			{Survey: &Survey{Read: []spec.Address{h0}, Whole: true}},
			{Cancel: &Cancel{Reason: "stop"}},
			{Outdate: &Outdate{Why: "old"}},
			m.approval(fleet(2, 2)),
			start("1-1"),
		}
		for range rapid.IntRange(1, 20).Draw(r, "steps") {
			term += uint64(rapid.IntRange(0, 3).Draw(r, "elections"))
			if rapid.Bool().Draw(r, "work") {
				epoch := uint64(rapid.IntRange(0, int(term)+2).Draw(r, "epoch"))
				refused := m.applyTerm(Command{TakeUp: &BeginEpoch{Epoch: epoch}}, term)
				if early := epoch > term; early != (refused != nil) || early && refused.Code != WrongEpoch {
					r.Fatalf("epoch %d in term %d: %v", epoch, term, refused)
				} else if !early {
					want = max(want, epoch)
				}
			} else {
				// Some commands are refused, which doesn't advance the epoch either.
				m.applyTerm(rapid.SampledFrom(others).Draw(r, "other"), term)
			}
			if got := m.st.WorkedIn(); got != want {
				r.Fatalf("in term %d the record knows of epoch %d, want %d", term, got, want)
			}
		}
	})
}

// exerciseEpochs starts at LevelServed, like an old record, and runs the commands that LevelEpochs adds.
func exerciseEpochs(t *testing.T) *machine {
	m := machineAtLevelServed(t, 2, 1)
	m.inTerm(2, m.approval(nil, createOp("1-1", web0, h0)))
	m.inTerm(4, Command{RaiseLevel: &RaiseLevel{Level: LevelEpochs}})
	m.inTerm(5, Command{Start: &Start{Operation: "1-1", Epoch: 5}})
	m.inTerm(5, Command{TakeUp: &BeginEpoch{Epoch: 5}})
	if r := m.applyTerm(Command{TakeUp: &BeginEpoch{Epoch: 6}}, 5); r == nil || r.Code != WrongEpoch {
		t.Fatal(r)
	}
	m.inTerm(6, Command{Finish: &Finish{Operation: "1-1", Epoch: 5}})
	m.inTerm(7, Command{TakeUp: &BeginEpoch{Epoch: 3}})
	m.inTerm(8, Command{Note: &Note{Kind: "login", Message: "refused", From: "192.0.2.9"}})
	return m
}
