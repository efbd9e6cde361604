package state

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func specWithUserData(hmac string) *spec.Spec {
	s := fleet(2, 2)
	for i := range s.Instances {
		s.Instances[i].UserData = spec.Secret{HMAC: []byte(hmac), Sealed: []byte("sealed")}
	}
	return s
}

// runBuild runs an operation that reports the first boot, as a runner does.
func (m *machine) runBuild(op Operation) {
	m.t.Helper()
	m.must(m.newApproval(nil, op))
	m.must(start(op.ID))
	in, _ := m.st.Instances.Get(string(op.Instance))
	done := finish(op.ID, "")
	done.Finish.Build = new(*in)
	done.Finish.Build.Image = "image.os"
	done.Finish.Build.FirstBoot = m.st.FirstBootFrom(m.st.Desired, op.Instance)
	m.must(done)
}

// wantOutdated takes the outdated attributes of all instances, separated by slashes.
func (m *machine) wantOutdated(want string) {
	m.t.Helper()
	var all []string
	for _, in := range m.st.Instances.All() {
		names := m.st.NewOutdatedFinder().Attributes(in, m.st.Desired.Index.Instances[in.Address])
		all = append(all, strings.Join(names, ","))
	}
	if got := strings.Join(all, "/"); got != want {
		m.t.Errorf("outdated: %q, want %q", got, want)
	}
}

// exerciseRealSize follows a guest from before levelRealSize and a new one through edits, a rotation and a rebuild.
func exerciseRealSize(t *testing.T) *machine {
	m := machineWithSpec(t, specWithUserData("first"))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	m.runBuild(createOp("1", web0, h0))
	m.must(m.newApproval(specWithUserData("second")))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.runBuild(createOp("2", web1, h1))
	m.wantOutdated("/")
	rotation := m.newApproval(specWithUserData("rehashed"))
	rotation.Approve.Rehashed = [][2]Fingerprint{{FingerprintOf([]byte("second")), FingerprintOf([]byte("rehashed"))}}
	m.must(rotation)
	m.wantOutdated("/")
	m.must(m.newApproval(specWithUserData("third")))
	m.wantOutdated("user_data/user_data")
	m.runBuild(actionOp("3", RebuildOrRestore, web1))
	m.runBuild(migrateOp("4", web0, h0, h1))
	m.wantOutdated("user_data/")
	return m
}

func TestRestoreFromBeforeARebuildForgetsTheFirstBoot(t *testing.T) {
	m := exerciseRealSize(t)
	m.st = restoredFrom(t, m.st)
	m.must(m.newApproval(specWithUserData("fourth")))
	m.wantOutdated("user_data/user_data")
	for _, in := range m.st.Instances.All() {
		op := actionOp("restore "+in.Name, RebuildOrRestore, in.Address)
		op.Kind, op.Backup = Restore, &BackupJob{Snapshot: &DiskSnapshot{At: in.CreatedAt.Add(-1)}}
		m.runBuild(op)
	}
	m.wantOutdated("user_data/")
}

// newApproval returns an approval that is not taken for the repetition of an earlier one.
func (m *machine) newApproval(s *spec.Spec, ops ...Operation) Command {
	c := m.approval(s, ops...)
	return c
}
