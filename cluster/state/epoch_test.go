package state

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// TestEpochMovesOnlyWithWork: other commands, in any term, never advance the record's epoch. Omitting a value doesn't
// reset it, and no epoch can act before it has begun.
func TestEpochMovesOnlyWithWork(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		m := machineWithSpec(t, fleet(2, 1))
		m.approve(nil, createOp("1-1", web0, h0))
		term, want := uint64(1), m.st.Epoch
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
			if got := m.st.Epoch; got != want {
				r.Fatalf("in term %d the record knows of epoch %d, want %d", term, got, want)
			}
		}
	})
}
