package snapshot

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestChooseBackup(t *testing.T) {
	var st state.State
	for n, b := range []state.Backup{
		{ID: "old", Instance: "shop/instance.db", UUID: "a"},
		{ID: "good", Instance: "shop/instance.db", UUID: "a"},
		{ID: "damaged", Instance: "shop/instance.db", UUID: "a", Damage: "gone"},
		{ID: "namesake", Instance: "shop/instance.db", UUID: "b"},
		{ID: "theirs", Instance: "bank/instance.db", UUID: "c"},
		{ID: "admins", Instance: "instance.db", UUID: "d"},
	} {
		b.At = time.Unix(int64(n), 0)
		st.Backups = st.Backups.With(b.ID, &b)
	}
	for _, c := range []struct{ uuid, id, want string }{
		{"a", "", "good"}, {"a", "old", "old"}, {"new", "", "namesake"}, {"a", "theirs", ""}, {"a", "admins", ""},
	} {
		got := ""
		if b := chooseBackup(st, &state.Instance{Address: "shop/instance.db", UUID: c.uuid}, c.id); b != nil {
			got = b.ID
		}
		if got != c.want {
			t.Errorf("instance %s, asked for %q, gets %q, want %q", c.uuid, c.id, got, c.want)
		}
	}
}
