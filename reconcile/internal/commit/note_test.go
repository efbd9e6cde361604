package commit

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The history accepts a note about the longest address that a spec allows.
func TestNoteOfALongAddress(t *testing.T) {
	rec := cluster.NewMemory(state.Sim)
	about := spec.NewAddress("instance", "vm").Key(strings.Repeat("k", 500))
	if unwritten, err := Notes(t.Context(), rec, slog.New(slog.DiscardHandler),
		[]Note{{about, strings.Repeat("ü", 600)}}); err != nil || len(unwritten) != 0 {
		t.Fatal(unwritten, err)
	}
	for _, e := range rec.State().History.All() {
		if e.Address == about && strings.HasSuffix(e.Message, "ü...") {
			return
		}
	}
	t.Error("the history has nothing of it")
}

// refusingRecord is a record that refuses notes of one text, for ever.
type refusingRecord struct {
	Record
	text    string
	refused int
}

func (r *refusingRecord) ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	results, err := r.Record.ProposeAll(ctx, commands...)
	for i := range results {
		if n := commands[i].Note; n != nil && n.Message == r.text {
			results[i].Refused, r.refused = &state.Refusal{Code: state.Invalid, Message: "not this"}, r.refused+1
		}
	}
	return results, err
}

// A refused note is dropped rather than retried forever, and the other notes aren't written twice.
func TestRefusedNoteIsDropped(t *testing.T) {
	rec := &refusingRecord{Record: cluster.NewMemory(state.Sim), text: "b"}
	unwritten, err := Notes(t.Context(), rec, slog.New(slog.DiscardHandler),
		[]Note{{"host.kvm1", "a"}, {"host.kvm1", "b"}, {"host.kvm1", "c"}})
	if err != nil || len(unwritten) != 0 || rec.refused != 1 {
		t.Errorf("unwritten %v, error %v, refused %d times", unwritten, err, rec.refused)
	}
}
