package attention_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

func TestASilentCommandOfARollCountsAsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var watch attention.RollWatch
		st := state.State{Term: 1}
		expect := func(after time.Duration, want attention.RollCommand) {
			t.Helper()
			if time.Sleep(after); watch.Get(st) != want {
				t.Errorf("got %d, want %d", watch.Get(st), want)
			}
		}
		watch.NoteStep(st) // of a client that makes no reports
		expect(59*time.Minute, attention.CommandRuns)
		expect(time.Minute, attention.CommandEnded)
		watch.Note(st, attention.CommandRuns)
		time.Sleep(time.Second)
		watch.NoteStep(st)
		expect(50*time.Second, attention.CommandRuns)
		expect(10*time.Second, attention.CommandEnded)
		watch.Note(st, attention.CommandRuns)
		st.Term = 3 // Another member has led meanwhile.
		expect(time.Hour, attention.CommandUnknown)
		expect(time.Minute, attention.CommandEnded)
	})
}
