package state

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// machineWithBackups is a machine with instances on one host that are backed up daily, two copies kept.
func machineWithBackups(t *testing.T, instances int) (*machine, *spec.Spec) {
	t.Helper()
	s := fleet(1, instances)
	for i := range s.Instances {
		s.Instances[i].Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 2}
	}
	m := machineWithSpec(t, s)
	for i := range s.Instances {
		id := fmt.Sprint("make", i)
		m.take(nil, createOp(id, s.Instances[i].Address, h0))
		m.run(id)
	}
	return m, s
}

// take approves with a fresh request ID, because a repeated request is a no-op.
func (m *machine) take(s *spec.Spec, ops ...Operation) {
	m.t.Helper()
	c := m.approval(s, ops...)
	c.Approve.Request = fmt.Sprint("r", m.st.Index)
	m.must(c)
}

// backUp returns an operation that creates the named backup.
func (m *machine) backUp(name string, of spec.Address) Operation {
	m.t.Helper()
	in, ok := m.st.Instances.Get(string(of))
	if !ok {
		m.t.Fatalf("no %s", of)
	}
	op := actionOp(name, SnapshotOrBackup, of)
	op.Snapshot = &DiskSnapshot{Address: spec.NewAddress("snapshot", name), ScheduledFor: in.UUID}
	return op
}

func finishBackup(name string) Command {
	return Command{
		Finish: &Finish{
			Operation: name, Epoch: 1, Snapshot: &DiskSnapshot{
				Host: h0, Disk: Disk{Role: "root", Path: "/p/" + name, Bytes: 1 << 30},
			},
		},
	}
}

// runDailyBackup advances the clock to the next daily backup and takes it.
func (m *machine) runDailyBackup(name string, of spec.Address) {
	m.t.Helper()
	m.now = m.now.Add(24 * time.Hour)
	m.take(nil, m.backUp(name, of))
	m.must(start(name))
	m.must(finishBackup(name))
}

func (m *machine) snapshots() (names []string) {
	for _, s := range m.st.Snapshots.All() {
		names = append(names, s.Address.Label())
	}
	return names
}

// TestScheduledSnapshotsRotate: the oldest is removed only once a newer one is complete, and never if a snapshot block
// has adopted it.
func TestScheduledSnapshotsRotate(t *testing.T) {
	m, s := machineWithBackups(t, 2)
	m.runDailyBackup("a", web0)
	m.runDailyBackup("other", web1)
	m.runDailyBackup("b", web0)
	m.now = m.now.Add(24 * time.Hour)
	m.take(nil, m.backUp("c", web0))
	m.must(start("c"))
	if got := m.snapshots(); !slices.Equal(got, []string{"a", "b", "other"}) {
		t.Errorf("while a newer one is made there are %v", got)
	}
	m.must(finish("c", "no space left"))
	if got := m.snapshots(); !slices.Equal(got, []string{"a", "b", "other"}) {
		t.Errorf("after one that failed there are %v", got)
	}
	m.runDailyBackup("d", web0)
	if got := m.snapshots(); !slices.Equal(got, []string{"b", "d", "other"}) || m.st.Trash.Len() != 1 {
		t.Errorf("there are %v, and %d in the trash", got, m.st.Trash.Len())
	}

	s.Snapshots = []spec.Snapshot{{Address: "snapshot.b", Name: "b", Instance: web0}}
	m.take(s)
	m.runDailyBackup("e", web0)
	m.runDailyBackup("f", web0)
	if got := m.snapshots(); !slices.Equal(got, []string{"b", "e", "f", "other"}) {
		t.Errorf("with a block for b there are %v", got)
	}

	s.Snapshots, s.Instances[0].Backup = nil, &spec.Backup{Interval: time.Hour, Keep: 1}
	m.take(s)
	if got := m.snapshots(); len(got) != 4 {
		t.Errorf("fewer are to be kept, and before there is a newer one there are %v", got)
	}
	m.runDailyBackup("g", web0)
	if got := m.snapshots(); !slices.Equal(got, []string{"g", "other"}) {
		t.Errorf("one is to be kept, and there are %v", got)
	}
	for _, trash := range m.st.Trash.All() {
		if kept := trash.Expires.Sub(trash.At); trash.At.Equal(m.st.Time) && kept != time.Hour {
			t.Errorf("%s stays in the trash for %s", trash.Instance, kept)
		}
	}
}

func TestRotationKeepsTheSourceOfAVolume(t *testing.T) {
	m, s := machineWithBackups(t, 1)
	m.runDailyBackup("a", web0)
	m.st.Level, s.Instances[0].Backup.Keep = levelTeams, 1
	s.Volumes = []spec.Volume{{Address: "volume.copy", Name: "copy", Size: 1, Snapshot: "snapshot.a"}}
	m.take(s)
	m.runDailyBackup("b", web0)
	m.runDailyBackup("c", web0)
	if got := m.snapshots(); !slices.Equal(got, []string{"a", "c"}) {
		t.Errorf("there are %v", got)
	}
}

// TestScheduledSnapshotsOutlast: later ones don't rotate out those of a terminated instance or of a disk lost with its
// host.
func TestScheduledSnapshotsOutlast(t *testing.T) {
	for name, lose := range map[string]func(m *machine, s *spec.Spec){
		"terminated, and made again": func(m *machine, _ *spec.Spec) {
			m.take(nil, actionOp("end", Terminate, web0))
			m.run("end")
			m.take(nil, createOp("again", web0, h0))
			m.run("again")
		},
		"made anew elsewhere": func(m *machine, s *spec.Spec) {
			s.Hosts = append(s.Hosts, fleet(2, 0).Hosts[1])
			s.Hosts[0].Mode = spec.ModeFenced
			m.take(s)
			m.inventory(h1, 4, 4096, 100_000)
			anew := migrateOp("anew", web0, h0, h1)
			anew.Kind = RebuildElsewhere
			m.take(nil, anew)
			m.run("anew")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, s := machineWithBackups(t, 1)
			m.runDailyBackup("a", web0)
			m.runDailyBackup("b", web0)
			lose(m, s)
			for _, name := range []string{"c", "d", "e"} {
				m.runDailyBackup(name, web0)
			}
			if got := m.snapshots(); !slices.Equal(got, []string{"a", "b", "d", "e"}) {
				t.Errorf("there are %v", got)
			}
		})
	}
}

// TestScheduledSnapshotsOneAtATime: a host takes one at a time, to leave disk bandwidth for its guests.
func TestScheduledSnapshotsOneAtATime(t *testing.T) {
	m, _ := machineWithBackups(t, 2)
	m.take(nil, m.backUp("a", web0), m.backUp("b", web1))
	m.must(start("a"))
	m.mustRefuse(LimitReached, start("b"))
	m.must(finishBackup("a"))
	m.must(start("b"))
}
