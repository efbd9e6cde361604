package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestBackupsFollowTheRenameOfAShelvedGuest(t *testing.T) {
	for level, want := range map[uint32]spec.Address{levelRealSize: "instance.old", levelDrift: "instance.new"} {
		x := transition{State: State{Level: level}}
		x.Shelved = x.Shelved.With("instance.old", &Shelved{Instance: Instance{Address: "instance.old", UUID: "u"}})
		x.Backups = x.Backups.With("b", &Backup{ID: "b", Instance: "instance.old", UUID: "u"})
		x.applyMoved(spec.Moved{From: "instance.old", To: "instance.new"})
		if b, _ := x.Backups.Get("b"); b.Instance != want {
			t.Errorf("at level %d the backup is of %s, want %s", level, b.Instance, want)
		}
	}
}
