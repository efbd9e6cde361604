package attention

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestHeldCopyIsListedUntilPurged(t *testing.T) {
	f := &finder{byKey: map[Key]*Item{}}
	for _, trash := range []*state.Trash{{ID: "u-1-1"}, {ID: "2-1+held"}, {ID: "3-1+held", Purged: &state.Word{}}} {
		trash.Instance, trash.Disks = "volume.data", []state.Disk{{Path: "/srv/copy"}}
		f.State.Trash = f.State.Trash.With(trash.ID, trash)
	}
	f.addHeldCopies()
	if len(f.Items) != 1 || !strings.Contains(f.Items[0].Remedy, "`novaplan trash delete 2-1+held`") {
		t.Errorf("got %+v", f.Items)
	}
}
