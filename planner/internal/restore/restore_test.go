package restore

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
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
		given := &input.Given{State: st, Index: &spec.Index{}}
		inst := &fleet.Instance{Have: &state.Instance{Address: "shop/instance.db", UUID: c.uuid}}
		r := &restorer{given: given, out: draft.New(given), inst: inst, ask: &plan.Ask{Name: c.id}}
		if r.findBackup() {
			got = r.source.ID
		}
		if got != c.want {
			t.Errorf("instance %s, asked for %q, gets %q, want %q", c.uuid, c.id, got, c.want)
		}
	}
}
