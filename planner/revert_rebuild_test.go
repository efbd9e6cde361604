package planner

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/target"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestMigrateAgain: the planner's own migrations avoid a host where one failed, but requested migrations don't.
func TestMigrateAgain(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	from := w.at("instance.a")
	asked := plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.a"}}}
	first := w.approve(s, asked).Operations[0]
	w.fails(first.ID)
	if p := w.plan(s, asked); len(p.Operations) != 1 || p.Operations[0].To != first.To {
		t.Errorf("asked again: %+v %+v, want one to %s", p.Operations, p.Unplaced, first.To)
	}
	drained := edit(s, func(s *spec.Spec) {
		for i := range s.Hosts {
			if s.Hosts[i].Address == from {
				s.Hosts[i].Mode = spec.ModeDrain
			}
		}
	})
	if p := w.plan(drained, plan.Options{}); len(p.Operations) != 1 || p.Operations[0].To == first.To {
		t.Errorf("a drain goes where it failed: %+v", p.Operations)
	}
}

// TestRebuildSpec: a rebuild takes from the files only the requested instances' attributes that apply to a new disk.
func TestRebuildSpec(t *testing.T) {
	base := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	base.Keypairs = []spec.Keypair{{Address: "keypair.k", Name: "k", PublicKey: "old"}}
	base.Instances[0].Keypair, base.Instances[1].Keypair = "keypair.k", "keypair.k"
	files := edit(base, func(s *spec.Spec) {
		s.Keypairs = []spec.Keypair{{Address: "keypair.k", Name: "k", PublicKey: "new"}}
		s.Hosts[0].Mode = spec.ModeDrain
		for i := range s.Instances {
			in := &s.Instances[i]
			in.Name, in.Metadata, in.UserData, in.Flavor = "other", map[string]string{"role": "db"},
				spec.Secret{HMAC: []byte("new")}, "flavor.large"
		}
	})
	got := target.Rebuild(base, files, []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.a"}})
	a, b := got.Instances[0], got.Instances[1]
	if a.Name != "other" || a.Metadata["role"] != "db" || string(a.UserData.HMAC) != "new" ||
		got.Keypairs[0].PublicKey != "new" {
		t.Errorf("not as the files say: %+v", a)
	}
	if a.Flavor != base.Instances[0].Flavor || b.Name != base.Instances[1].Name || len(b.Metadata) > 0 ||
		got.Hosts[0].Mode == spec.ModeDrain {
		t.Errorf("more than was asked for: %+v %+v %+v", a, b, got.Hosts[0])
	}
	files.Instances[0].Locked, files.Instances[0].Lifecycle.PreventDestroy = "audit", true
	if a := target.Rebuild(base, files, []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.a"}}).Instances[0]; a.Locked ==
		"" || !a.Lifecycle.PreventDestroy {
		t.Errorf("unprotected: %+v", a)
	}
}

// TestWaysBack checks that each trash entry names the command that restores it, or the reason there is none.
func TestWaysBack(t *testing.T) {
	in := &state.Instance{Address: "instance.a", UUID: "u1", Image: "image.i"}
	kept := testTime.Add(time.Hour)
	root := []state.Disk{{Role: "root", Path: "/p/root.qcow2", Bytes: 1 << 30}}
	for name, c := range map[string]struct {
		trash state.Trash
		lives *state.Instance
		says  string
	}{
		"terminated": {state.Trash{ID: "u1", UUID: "u1", Was: in}, nil, "novaplan undelete instance.a"},
		"has a successor": {state.Trash{ID: "u1", UUID: "u1", Was: in},
			&state.Instance{Address: "instance.a", UUID: "u2"}, "another instance.a"},
		"rebuilt": {state.Trash{ID: "u1-2-1", UUID: "u1", Was: in, Operation: "2-1"}, in,
			"novaplan revert instance.a"},
		"rebuilt and renamed": {state.Trash{ID: "u1-2-1", UUID: "u1", Was: in},
			&state.Instance{Address: "instance.b", UUID: "u1"}, "novaplan revert instance.b"},
		"rebuilt, then ended": {state.Trash{ID: "u1-2-1", UUID: "u1", Was: in}, nil, "when its instance is there"},
		"from an archive":     {state.Trash{ID: "u1", UUID: "u1", Was: in, Doubted: true}, nil, "takeover"},
		"purged": {state.Trash{ID: "u1", UUID: "u1", Was: in, Purged: &state.Word{}}, nil,
			"being deleted"},
		"nothing known but it": {state.Trash{ID: "u1-2-1", UUID: "u1"}, in, "by hand, from /p/root.qcow2"},
	} {
		trash := c.trash
		trash.Instance, trash.Disks, trash.At, trash.Expires = "instance.a", root, testTime, kept
		var st state.State
		st.Trash = st.Trash.With(trash.ID, &trash)
		if c.lives != nil {
			st.Instances = st.Instances.With(string(c.lives.Address), c.lives)
		}
		all := InTrash(st, testTime)
		if len(all) != 1 || !strings.Contains(all[0].Back+all[0].Why, c.says) ||
			(all[0].Back == "") == (all[0].Why == "") {
			t.Errorf("%s: %+v", name, all)
		}
	}
}

// After a second restore, the disk's first path is that of another entry.
func TestReplacedDataDiskIsNamedByItsFile(t *testing.T) {
	var st state.State
	st.Trash = st.Trash.With("u1-3-1-1", &state.Trash{ID: "u1-3-1-1", UUID: "u1", Operation: "3-1",
		Disks: []state.Disk{{Role: state.DiskData, Path: "/p/second.qcow2", FirstPath: "/p/first.qcow2"}}})
	if got := InTrash(st, testTime)[0].What; got != "data disk /p/second.qcow2, replaced" {
		t.Error(got)
	}
}
