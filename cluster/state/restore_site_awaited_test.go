package state

import (
	"testing"
	"time"
)

func TestFailedScanStaysWhileAGuestIsAwaited(t *testing.T) {
	for _, awaits := range []bool{true, false} {
		m := newReplicaMachine(t)
		m.must(Command{RaiseLevel: &RaiseLevel{Level: levelFailover}})
		scan := Operation{Action: TendBackups, Kind: ScanBackups, Backup: &BackupJob{Subject: web0}}
		if awaits {
			scan.Backup.Awaited = append(scan.Backup.Awaited, web1)
		}
		m.must(finish(m.begin(scan), "it isn't mounted"))
		m.now = m.now.Add(48 * time.Hour)
		m.propose(m.spec)
		m.end(m.begin(Operation{Action: PlaceReplica, Instance: web0, To: h2}))
		if got := len(m.st.FailedScans()) == 1; got != awaits {
			t.Errorf("with an awaited guest: %v, the scan stays: %v", awaits, got)
		}
	}
}
