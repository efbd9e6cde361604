package commit

import (
	"context"
	"log/slog"
	"slices"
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
		[]Note{{Address: about, Text: strings.Repeat("ü", 600)}}); err != nil || len(unwritten) != 0 {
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
	var results []state.Result
	for _, c := range commands {
		if c.Note != nil && c.Note.Message == r.text {
			r.refused++
			results = append(results, state.Result{Refused: &state.Refusal{Code: state.Invalid, Message: "not this"}})
			continue
		}
		result, err := r.Record.ProposeAll(ctx, c)
		if err != nil {
			return nil, err
		}
		results = append(results, result...)
	}
	return results, nil
}

// A refused note is dropped rather than retried forever, and the other notes are written once.
func TestRefusedNoteIsDropped(t *testing.T) {
	const host = "host.kvm1"
	rec := &refusingRecord{Record: cluster.NewMemory(state.Sim), text: "b"}
	unwritten, err := Notes(t.Context(), rec, slog.New(slog.DiscardHandler),
		[]Note{{Address: host, Text: "a"}, {Address: host, Text: "b"}, {Address: host, Text: "c"}})
	if err != nil || len(unwritten) != 0 || rec.refused != 1 {
		t.Errorf("unwritten %v, error %v, refused %d times", unwritten, err, rec.refused)
	}
	var written []string
	for _, e := range rec.State().History.All() {
		if e.Address == host {
			written = append(written, e.Message)
		}
	}
	if want := []string{"a", "c"}; !slices.Equal(written, want) {
		t.Errorf("the history has the notes %q, want %q", written, want)
	}
}
