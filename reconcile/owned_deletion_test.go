package reconcile_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/reconcile"
)

// interrupted calls a function once, before the next command that a moment selects.
type interrupted struct {
	reconcile.Record
	moment func(state.Command) bool
	do     atomic.Pointer[func()]
}

func (r *interrupted) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if r.moment(c) {
		if do := r.do.Swap(nil); do != nil {
			(*do)()
		}
	}
	return r.Record.Propose(ctx, c)
}

func isTenantsApproval(c state.Command) bool { return c.Approve != nil && c.Approve.Tenant }

// owned has the ids of a running server, of one in the trash, and of a detached volume.
type owned struct{ server, deleted, volume string }

// wish makes a client's request. It returns the request that deletes the result.
type wish func(*clientLab, owned) (remove func(*cloud.View) error)

func wishForVolume(l *clientLab, n cloud.NewVolume) func(*cloud.View) error {
	made, err := l.view().CreateVolume(l.t.Context(), n)
	l.must(err)
	return func(v *cloud.View) error { return v.DeleteVolume(l.t.Context(), made.ID) }
}

var wishes = map[string]wish{
	"server": func(l *clientLab, _ owned) func(*cloud.View) error {
		id := l.launch("flavor.small")
		return func(v *cloud.View) error { return v.Delete(l.t.Context(), id) }
	},
	"restored server": func(l *clientLab, has owned) func(*cloud.View) error {
		l.must(l.view().Restore(l.t.Context(), has.deleted))
		return func(v *cloud.View) error { return v.Delete(l.t.Context(), has.deleted) }
	},
	"image": func(l *clientLab, has owned) func(*cloud.View) error {
		id, err := l.view().Snapshot(l.t.Context(), has.server, cloud.NewSnapshot{Name: "i"})
		l.must(err)
		return func(v *cloud.View) error { return v.DeleteImage(l.t.Context(), id) }
	},
	"backup": func(l *clientLab, has owned) func(*cloud.View) error {
		id := l.backUp(has.server)
		return func(v *cloud.View) error { return v.DeleteImage(l.t.Context(), id) }
	},
	"volume": func(l *clientLab, _ owned) func(*cloud.View) error {
		return wishForVolume(l, cloud.NewVolume{GiB: 1})
	},
	"clone": func(l *clientLab, has owned) func(*cloud.View) error {
		return wishForVolume(l, cloud.NewVolume{Source: has.volume})
	},
	"snapshot of a volume": func(l *clientLab, has owned) func(*cloud.View) error {
		made, err := l.view().CreateVolumeSnapshot(l.t.Context(), cloud.NewVolumeSnapshot{Volume: has.volume})
		l.must(err)
		return func(v *cloud.View) error { return v.DeleteVolumeSnapshot(l.t.Context(), made.ID) }
	},
}

// shown returns the ids of all that clients see of servers, volumes, snapshots and images.
func (l *clientLab) shown() (ids []string) {
	v := l.view()
	for _, s := range v.Servers() {
		ids = append(ids, s.ID)
	}
	for _, vol := range v.Volumes() {
		ids = append(ids, vol.ID)
	}
	for _, s := range v.VolumeSnapshots() {
		ids = append(ids, s.ID)
	}
	for _, image := range v.Images() {
		ids = append(ids, image.ID)
	}
	return slices.Sorted(slices.Values(ids))
}

func TestWhatAClientDeletesWhileItIsMadeStaysAway(t *testing.T) {
	moments := map[string]func(state.Command) bool{
		"planned":  isTenantsApproval,
		"approved": func(c state.Command) bool { return c.Start != nil },
		"begun":    func(c state.Command) bool { return c.Step != nil },
		"made":     func(c state.Command) bool { return c.Finish != nil },
	}
	for _, what := range slices.Sorted(maps.Keys(wishes)) {
		for _, when := range slices.Sorted(maps.Keys(moments)) {
			t.Run(what+"/"+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { deleteEarly(t, wishes[what], moments[when]) })
			})
		}
	}
}

func deleteEarly(t *testing.T, ask wish, moment func(state.Command) bool) {
	l := newClientLab(t, 1, true)
	record := &interrupted{Record: l.rec, moment: moment}
	l.record = record
	l.lead()
	defer l.crash()
	server, deleted := l.launch("flavor.small"), l.launch("flavor.small")
	volume, err := l.view().CreateVolume(t.Context(), cloud.NewVolume{GiB: 1})
	l.must(err)
	l.becomes(deleted, "ACTIVE")
	l.must(l.view().Delete(t.Context(), deleted))
	l.becomes(server, "ACTIVE")
	before, objects := l.shown(), l.rec.State().Objects.Len()

	v, removal, answer := l.view(), make(chan func(*cloud.View) error, 1), make(chan error, 1)
	record.do.Store(new(func() {
		remove := <-removal
		v.Refresh()
		answer <- remove(v)
	}))
	removal <- ask(l, owned{server, deleted, volume.ID})
	if l.becomes(server, "ACTIVE"); len(answer) == 0 {
		t.Fatal("the moment didn't come")
	}
	l.must(<-answer)
	st := l.rec.State()
	if after := l.shown(); !slices.Equal(after, before) || st.Objects.Len() != objects ||
		st.Instances.Len() != 1 || st.Volumes.Len() != 1 || st.Snapshots.Len() != 0 {
		t.Errorf("clients see %v, want %v; %d objects, want %d\n%s", after, before, st.Objects.Len(), objects, l.dump())
	}
	l.checkInvariants()
}

// In a folder's stack a command takes the snapshot, and would do so after the deletion too.
func TestTheImageOfAFoldersGuestIsDeletedOnlyAfterItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 1, false)
		record := &interrupted{Record: l.rec, moment: isTenantsApproval}
		l.record = record
		l.lead()
		defer l.crash()
		l.wantOwnImage("shop", "debian", 1)
		l.apply()

		var early error
		record.do.Store(new(func() {
			v := l.view()
			queued := slices.IndexFunc(v.Images(), (*cloud.Image).IsSnapshot)
			early = v.DeleteImage(t.Context(), v.Images()[queued].ID)
		}))
		id, err := l.view().Snapshot(t.Context(), l.only().UUID, cloud.NewSnapshot{Name: "i"})
		if l.must(err); early == nil || !strings.Contains(early.Error(), id+" can be deleted once its copy has ended") {
			t.Errorf("the deletion before the approval: %v", early)
		}
		time.Sleep(5 * time.Minute)
		l.wantImages(map[string]cloud.ImageStatus{id: cloud.ImageActive})
		l.must(l.view().DeleteImage(t.Context(), id))
		l.wantImages(map[string]cloud.ImageStatus{id: ""})
	})
}
