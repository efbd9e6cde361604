package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// TestWhereabouts: an open record knows that its files were deleted, moved away or replaced.
func TestWhereabouts(t *testing.T) {
	for name, c := range map[string]struct {
		befalls func(t *testing.T, parent, dir string)
		want    func(parent string) FileStatus
	}{
		"nothing": {func(*testing.T, string, string) {}, func(string) FileStatus { return FileStatus{} }},
		"deleted": {
			func(t *testing.T, _, dir string) { must(t, os.RemoveAll(dir)) },
			func(string) FileStatus { return FileStatus{Removed: true} },
		},
		"its log deleted": {
			func(t *testing.T, _, dir string) { must(t, os.RemoveAll(filepath.Join(dir, "raft"))) },
			func(string) FileStatus { return FileStatus{Removed: true} },
		},
		"its parent renamed": {
			func(t *testing.T, parent, _ string) { must(t, os.Rename(parent, parent+"-prod")) },
			func(parent string) FileStatus {
				return FileStatus{RenamedTo: filepath.Join(parent+"-prod", "record")}
			},
		},
		"replaced by another record": {
			func(t *testing.T, _, dir string) {
				must(t, os.RemoveAll(dir))
				n, err := Open(t.Context(), dir, Options{Create: true})
				must(t, err)
				must(t, n.Close())
			},
			func(string) FileStatus { return FileStatus{Removed: true, Replaced: true} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			parent := filepath.Join(t.TempDir(), "fleet")
			dir := filepath.Join(parent, "record")
			n, err := Open(t.Context(), dir, Options{Create: true})
			must(t, err)
			defer n.Close()
			c.befalls(t, parent, dir)
			if got, want := n.FileStatus(), c.want(parent); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

// TestRewrite: files removed under an open record are rewritten in a later epoch, and the record stays usable.
func TestRewrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "record")
	n, err := Open(t.Context(), dir, Options{Create: true, Fleet: "shop"})
	must(t, err)
	must(t, os.RemoveAll(dir))
	_, err = n.Propose(t.Context(), state.Command{Note: &state.Note{Message: "written to no disk"}})
	must(t, err)
	_ = n.Close() // it may say that its folder isn't there
	st := n.State()
	must(t, Rewrite(dir, st))
	if err := Rewrite(dir, st); err == nil {
		t.Error("a record that is there was written over")
	}
	again, err := Open(t.Context(), dir, Options{Create: true, Fleet: "shop"})
	must(t, err)
	defer again.Close()
	now := again.State()
	if now.ClusterID != st.ClusterID || now.Index < st.Index || now.Term != 0 && now.Term < st.Term {
		t.Errorf("cluster %s, index %d, term %d; before %s, %d, %d", now.ClusterID, now.Index, now.Term, st.ClusterID,
			st.Index, st.Term)
	}
	r, err := again.Propose(t.Context(), state.Command{Note: &state.Note{Message: "and on"}})
	must(t, err)
	if r.Index <= st.Index || again.State().Term <= st.Term {
		t.Errorf("went on at index %d in term %d, before %d and %d", r.Index, again.State().Term, st.Index, st.Term)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
