package state

import (
	"strings"
	"testing"
	"time"
)

// machineWithTrash is a machine with an instance whose disks are in the trash, kept for an hour.
func machineWithTrash(t *testing.T) (*machine, string) {
	m := machineWithSpec(t, fleet(2, 1))
	m.take(nil, createOp("1", web0, h0))
	m.run("1")
	in, _ := m.st.Instances.Get(string(web0))
	m.take(fleet(2, 0), actionOp("2", Terminate, web0))
	m.run("2")
	return m, in.UUID
}

// TestEmptyTrash: trash is deleted early only if confirmed with a name that covers it, and can't be restored
// afterwards.
func TestEmptyTrash(t *testing.T) {
	m, id := machineWithTrash(t)
	empty := func(name string, ids ...string) Command {
		return Command{EmptyTrash: &EmptyTrash{Trash: ids, Confirmed: name, By: "joe"}}
	}
	m.mustRefuse(NotReady, empty(m.st.Fleet, id))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelContent}})
	m.mustRefuse(Stale, empty(m.st.Fleet, id, "nothing"))
	m.mustRefuse(Invalid, empty(m.st.Fleet))
	for _, wrong := range []string{"", "yes", string(h1), "instance.db"} {
		m.mustRefuse(Invalid, empty(wrong, id))
	}
	m.mustRefuse(NotReady, Command{Purge: &Purge{Trash: []string{id}}})
	m.must(empty(string(web0.Block()), id))
	if trash, _ := m.st.Trash.Get(id); trash.Purged == nil || trash.Purged.By != "joe" || !trash.Over(m.st.Time) {
		t.Fatalf("%+v", trash)
	}
	if _, refused := (&transition{State: m.st}).findRestorableTrash(id); refused == nil {
		t.Error("what is being deleted can be undeleted")
	}
	m.st.ClockJump = m.st.Time // a clock jump blocks only time-based deletions
	m.mustRefuse(NotReady, Command{Purge: &Purge{}})
	m.must(Command{Purge: &Purge{Trash: []string{id}}})
	last, _ := m.st.History.Get(eventKey(m.st.LastEvent))
	if m.st.Trash.Len() != 0 || last.By != "joe" || !strings.Contains(last.Message, "before their time") {
		t.Errorf("%d left, %+v", m.st.Trash.Len(), last)
	}
}

// TestWhatComesBackIsNotPurged: a trash entry can't be purged while an operation is to restore it.
func TestWhatComesBackIsNotPurged(t *testing.T) {
	m, id := machineWithTrash(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelContent}})
	trash, _ := m.st.Trash.Get(id)
	back := *trash.Was
	back.TrashRetention = time.Hour
	m.take(fleet(2, 1), Operation{ID: "3", Action: Create, Kind: Undelete, Instance: web0, To: h0, Build: &back})
	m.mustRefuse(WrongPhase, Command{EmptyTrash: &EmptyTrash{Trash: []string{id}, Confirmed: m.st.Fleet}})
	m.run("3")
	if in, ok := m.st.Instances.Get(string(web0)); !ok || in.UUID != id {
		t.Errorf("%+v", in)
	}
}
