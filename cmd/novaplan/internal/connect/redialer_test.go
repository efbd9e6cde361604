package connect

import (
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
)

// A read-only command survives the end of the apply it was connected to. It reconnects to the next process that opens
// the record and sees the writes made meanwhile.
func TestReaderOutlivesAnApply(t *testing.T) {
	t.Parallel()
	p := Location{Dir: t.TempDir(), Fleet: "demo", Simulate: true, command: "status"}
	apply := func() *Session {
		t.Helper()
		s, err := OpenWriter(t.Context(), p, cluster.Options{Fleet: p.Fleet}, reconcile.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	closed := func(s *Session) {
		t.Helper()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
	first := apply()
	s, err := OpenReader(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	if s.Local != nil {
		t.Fatal("the record is locked and was opened all the same")
	}
	asked := func(when string) {
		t.Helper()
		if _, err := s.Status(t.Context(), wire.StatusRequest{}); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	asked("while the apply runs")
	closed(first)
	second := apply()
	asked("while the next apply runs")
	closed(second)
	asked("when nobody has the record open")
	asked("once more")
	closed(s)
	closed(apply()) // the reader holds no lock that blocks writers
}
