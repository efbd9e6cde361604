package state

import (
	"testing"
	"time"
)

func TestTrashWithIdentities(t *testing.T) { exerciseIdentity(t) }

// exerciseIdentity runs the commands of levelIdentity, including refused ones.
func exerciseIdentity(t *testing.T) *machine {
	m, id := machineWithTrash(t)
	first := FileIdentity{Path: "/srv/web.qcow2", Bytes: 512, Modified: 1}
	identify := func(file FileIdentity) Command {
		return Command{IdentifyTrash: &IdentifyTrash{Trash: id, Files: []FileIdentity{file}}}
	}
	m.mustRefuse(NotReady, identify(first))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelIdentity}})
	m.must(identify(first))
	m.must(identify(FileIdentity{Path: first.Path, Modified: 2}))
	trash, _ := m.st.Trash.Get(id)
	if got, _ := trash.IdentityOf(first.Path); got != first {
		t.Errorf("the identity was replaced by %+v", got)
	}

	back := *trash.Was
	back.TrashRetention = time.Hour
	m.take(fleet(2, 1), Operation{ID: "3", Action: Create, Kind: Undelete, Instance: web0, To: h0, Build: &back})
	give := Command{TrashFile: &TrashFile{
		Operation: "3", Epoch: 1, Host: h0, Disk: Disk{Role: "root", Path: "/srv/used.qcow2"}, Why: "it was used",
	}}
	m.mustRefuse(WrongPhase, give)
	m.must(start("3"))
	m.must(Command{Step: &Step{Operation: "3", Epoch: 1, Step: "define"}})
	m.must(give)
	m.mustRefuse(WrongPhase, Command{Revoke: &Revoke{Operation: "3", Epoch: 1, Resume: true}})
	m.must(Command{Revoke: &Revoke{Operation: "3", Epoch: 1, Reason: "its host is silent"}})
	m.must(give)
	m.must(Command{Revoke: &Revoke{Operation: "3", Epoch: 1, Resume: true}})
	m.must(finish("3", "it doesn't start"))
	renewed, _ := m.st.Trash.Get(id)
	if m.st.Trash.Len() != 2 || len(renewed.Identities) > 0 || renewed.Expires.Before(m.st.Time.Add(time.Hour)) {
		t.Errorf("%d entries, of which the undeleted one is %+v", m.st.Trash.Len(), renewed)
	}
	m.must(Command{EmptyTrash: &EmptyTrash{Trash: []string{id}, Confirmed: m.st.Fleet}})
	m.must(Command{Purge: &Purge{Trash: []string{id}, Spared: []string{first.Path}}})
	return m
}
