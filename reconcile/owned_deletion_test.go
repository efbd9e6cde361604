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
type wish func(*clientFleet, owned) (remove func(*cloud.View) error)

func wishForVolume(f *clientFleet, n cloud.NewVolume) func(*cloud.View) error {
	made, err := f.view().CreateVolume(f.t.Context(), n)
	f.must(err)
	return func(v *cloud.View) error { return v.DeleteVolume(f.t.Context(), made.ID) }
}

var wishes = map[string]wish{
	"server": func(f *clientFleet, _ owned) func(*cloud.View) error {
		id := f.launch("flavor.small")
		return func(v *cloud.View) error { return v.Delete(f.t.Context(), id) }
	},
	"restored server": func(f *clientFleet, has owned) func(*cloud.View) error {
		f.must(f.view().Restore(f.t.Context(), has.deleted))
		return func(v *cloud.View) error { return v.Delete(f.t.Context(), has.deleted) }
	},
	"image": func(f *clientFleet, has owned) func(*cloud.View) error {
		id, err := f.view().Snapshot(f.t.Context(), has.server, cloud.NewSnapshot{Name: "i"})
		f.must(err)
		return func(v *cloud.View) error { return v.DeleteImage(f.t.Context(), id) }
	},
	"backup": func(f *clientFleet, has owned) func(*cloud.View) error {
		id := f.backUp(has.server)
		return func(v *cloud.View) error { return v.DeleteImage(f.t.Context(), id) }
	},
	"volume": func(f *clientFleet, _ owned) func(*cloud.View) error {
		return wishForVolume(f, cloud.NewVolume{GiB: 1})
	},
	"clone": func(f *clientFleet, has owned) func(*cloud.View) error {
		return wishForVolume(f, cloud.NewVolume{Source: has.volume})
	},
	"snapshot of a volume": func(f *clientFleet, has owned) func(*cloud.View) error {
		made, err := f.view().CreateVolumeSnapshot(f.t.Context(), cloud.NewVolumeSnapshot{Volume: has.volume})
		f.must(err)
		return func(v *cloud.View) error { return v.DeleteVolumeSnapshot(f.t.Context(), made.ID) }
	},
}

// shown returns the ids of all that clients see of servers, volumes, snapshots and images.
func (f *clientFleet) shown() (ids []string) {
	v := f.view()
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
	f := newClientFleet(t, 1, true)
	record := &interrupted{Record: f.rec, moment: moment}
	f.record = record
	f.lead()
	defer f.crash()
	server, deleted := f.launch("flavor.small"), f.launch("flavor.small")
	volume, err := f.view().CreateVolume(t.Context(), cloud.NewVolume{GiB: 1})
	f.must(err)
	f.becomes(deleted, "ACTIVE")
	f.must(f.view().Delete(t.Context(), deleted))
	f.becomes(server, "ACTIVE")
	before, objects := f.shown(), f.rec.State().Objects.Len()

	v, removal, answer := f.view(), make(chan func(*cloud.View) error, 1), make(chan error, 1)
	record.do.Store(new(func() {
		remove := <-removal
		v.Refresh()
		answer <- remove(v)
	}))
	removal <- ask(f, owned{server, deleted, volume.ID})
	if f.becomes(server, "ACTIVE"); len(answer) == 0 {
		t.Fatal("the moment didn't come")
	}
	f.must(<-answer)
	st := f.rec.State()
	if after := f.shown(); !slices.Equal(after, before) || st.Objects.Len() != objects ||
		st.Instances.Len() != 1 || st.Volumes.Len() != 1 || st.Snapshots.Len() != 0 {
		t.Errorf("clients see %v, want %v; %d objects, want %d\n%s", after, before, st.Objects.Len(), objects, f.dump())
	}
	f.checkInvariants()
}

// In a folder's stack a command takes the snapshot, and would do so after the deletion too.
func TestTheImageOfAFoldersGuestIsDeletedOnlyAfterItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 1, false)
		record := &interrupted{Record: f.rec, moment: isTenantsApproval}
		f.record = record
		f.lead()
		defer f.crash()
		f.wantOwnImage("shop", "debian", 1)
		f.apply()

		var early error
		record.do.Store(new(func() {
			v := f.view()
			queued := slices.IndexFunc(v.Images(), (*cloud.Image).IsSnapshot)
			early = v.DeleteImage(t.Context(), v.Images()[queued].ID)
		}))
		id, err := f.view().Snapshot(t.Context(), f.only().UUID, cloud.NewSnapshot{Name: "i"})
		if f.must(err); early == nil || !strings.Contains(early.Error(), id+" can be deleted once its copy has ended") {
			t.Errorf("the deletion before the approval: %v", early)
		}
		time.Sleep(5 * time.Minute)
		f.wantImages(map[string]cloud.ImageStatus{id: cloud.ImageActive})
		f.must(f.view().DeleteImage(t.Context(), id))
		f.wantImages(map[string]cloud.ImageStatus{id: ""})
	})
}
