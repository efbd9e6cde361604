package api_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// manualsRules returns the retention of the manual's example.
func manualsRules() *spec.Backup {
	return &spec.Backup{Interval: 24 * time.Hour, Folder: "now", Keep: 7, KeepDaily: 14, KeepWeekly: 4, KeepMonthly: 6}
}

// keptAfter returns the backups that pruning leaves of some nights, of which the last was 25 hours ago. One in seven
// is full.
func keptAfter(nights int) []*state.Backup {
	var st state.State
	parent := ""
	for night := range nights {
		b := &state.Backup{
			ID: fmt.Sprintf("night%03d", night), UUID: "model", Store: state.FolderStore("past", ""),
			At: time.Now().Add(-time.Hour).AddDate(0, 0, night-nights),
		}
		if night%7 > 0 {
			b.Parent = parent
		}
		st.Backups, parent = st.Backups.With(b.ID, b), b.ID
		for _, old := range st.Reindex().Prunable(b, manualsRules()) {
			st.Backups = st.Backups.Without(old.ID)
		}
	}
	return st.Reindex().BackupsOf("model")
}

// aged ends the controller, and returns one whose guests have had some nights of backups. Those are only in the record,
// and in a folder of their own, so that no pruning looks for their files.
func (h *fixture) aged(nights int) *fixture {
	h.stop()
	st, kept := h.rec.State(), keptAfter(nights)
	for address, young := range st.Instances.All() {
		in := *young
		in.CreatedAt = in.CreatedAt.AddDate(0, 0, -nights-1)
		st.Instances = st.Instances.With(address, &in)
		for _, model := range kept {
			b := *model
			b.ID, b.Instance, b.UUID, b.Checked = in.Name+"-"+b.ID, in.Address, in.UUID, b.At
			if b.Parent != "" {
				b.Parent = in.Name + "-" + b.Parent
			}
			b.Guest = state.BackupGuest{Name: in.Name, Size: in.Size, NICs: in.NICs}
			b.Disks = []state.BackupDisk{{
				Name: "root", Path: in.Disks[0].Path, Bytes: in.Disks[0].Bytes, Incremental: b.Parent != "",
				FileBytes: 1 << 20, StoredBytes: 1 << 19, Digest: "sha256:" + strings.Repeat("0", 64),
			}}
			st.Backups = st.Backups.With(b.ID, &b)
		}
	}
	next := newFixtureOn(h.t, cluster.NewMemoryFrom(st.Reindex(), time.Now), h.world)
	maps.Copy(next.tokens, h.tokens)
	return next
}

func TestAStatusHasTheBackupsThatAreAskedFor(t *testing.T) {
	h, _ := newStacks(t)
	h = h.aged(3)
	of := func(words ...string) wire.BackupFilter { return wire.BackupFilter{Of: words} }
	shop := []string{"shop-0", "shop-1"}
	for name, tc := range map[string]struct {
		role   state.Role
		filter wire.BackupFilter
		want   []string
	}{
		"all":                  {shopOperator, wire.BackupFilter{}, shop},
		"none":                 {state.Viewer, wire.BackupFilter{None: true}, nil},
		"a name":               {state.Viewer, of("shop-1"), shop[1:]},
		"a name and its stack": {state.Viewer, of("shop-1.shop"), shop[1:]},
		"an ID":                {state.Viewer, of("shop-0-night001"), shop[:1]},
		"an element":           {shopOperator, of("vm[1]"), shop[1:]},
		"a block":              {shopOperator, of("instance.vm"), shop},
		"part of a label":      {shopOperator, of("instance.v"), nil},
		"another stack's":      {shopOperator, of("canary-0", "canary-0-night001", "instance.canary"), nil},
		"too many words":       {shopOperator, of(slices.Repeat([]string{"shop-0"}, 2000)...), shop},
	} {
		c := h.as(tc.role).WithBackups(tc.filter)
		for method, c := range map[string]*client.Client{"POST": c, "GET": c.Stale()} {
			s, err := c.Status(t.Context(), wire.StatusRequest{})
			if err != nil {
				t.Fatalf("%s, by %s: %v", name, method, err)
			}
			var got []string
			for _, b := range s.Backups {
				got = append(got, b.Guest.Name)
			}
			if diff := cmp.Diff(slices.Repeat(tc.want, 3), append([]string{}, got...)); diff != "" {
				t.Errorf("%s, by %s (-want +got):\n%s", name, method, diff)
			}
		}
	}
	for _, bad := range []string{"newest=0", "of=%zz", strings.Repeat("x", wire.MaxBackupsHeader+1)} {
		status, text := h.raw(state.Viewer, "GET", "/v1/status", nil, http.Header{wire.BackupsHeader: {bad}})
		if status != http.StatusBadRequest || !strings.Contains(text, wire.BackupsHeader) {
			t.Errorf("%.20s: %d %.200s", bad, status, text)
		}
	}
	for newest, want := range []int{3, 1, 2, 3, 3} {
		d, err := h.as(shopOperator).WithBackups(wire.BackupFilter{Newest: newest}).Instance(t.Context(), "instance.vm[0]")
		if err != nil || len(d.Backups) != want || d.BackupsOmitted != 3-want || d.Backups[want-1].ID != "shop-0-night002" {
			t.Errorf("the newest %d: %+v, %v", newest, d, err)
		}
	}
}
