// Package merge gives back the room of discarded snapshots on which an overlay stands. Begin at [Merger], and see
// DESIGN.md.
package merge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// ErrWaits marks an expected reason for which a base can't be merged now.
var ErrWaits = errors.New("its room is given back later")

func waitsf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrWaits, fmt.Sprintf(format, args...))
}

// Merger merges overlays into the bases of the trash. The hosts must have been observed before each call.
type Merger struct {
	*reach.Fleet
	Env *operation.Env
	// Relabel brings the labels in the pools up to date.
	Relabel func(context.Context) error
	// Tell, if set, is called when the merge into a base begins.
	Tell func(*state.Trash)
}

// Run merges into the bases that are due, and meant. It returns why each of those stays that is still in the trash, by
// its ID. One that nothing stands on has no entry, and is left to the purge.
func (m *Merger) Run(ctx context.Context, isMeant func(*state.Trash) bool) map[string]error {
	st, due := m.Record.State(), map[spec.Address][]string{}
	for id, trash := range st.TrashedBases() {
		if isMeant(trash) && trash.Over(st.Time) {
			due[trash.Host] = append(due[trash.Host], id)
		}
	}
	var mu sync.Mutex
	left, hasMerged := map[string]error{}, false
	m.ForEachHost(slices.Sorted(maps.Keys(due)), func(host spec.Address) {
		// A base waits for the one above it, so the list is gone through again as long as that helps.
		for waiting, before := due[host], 0; len(waiting) != before; {
			before = len(waiting)
			waiting = slices.DeleteFunc(waiting, func(id string) bool {
				merged, err := m.mergeInto(ctx, id)
				mu.Lock()
				defer mu.Unlock()
				if delete(left, id); err != nil {
					left[id] = err
				}
				hasMerged = hasMerged || merged
				return !errors.Is(err, errAwaitsMerge)
			})
		}
	})
	if hasMerged {
		if err := m.Relabel(ctx); err != nil {
			m.Log.Warn("labels may be out of date after a merge", "error", err)
		}
	}
	return left
}

// mergeInto merges the overlay of one base, and reports whether the record has changed.
func (m *Merger) mergeInto(ctx context.Context, id string) (bool, error) {
	trash, ok := m.Record.State().Trash.Get(id)
	if !ok {
		return false, nil
	}
	owner := trash.Disks[0].OwnerUUID()
	ctx, release, err := m.Env.Merges.Hold(ctx, owner)
	if err != nil {
		return false, err
	}
	defer release()
	st := m.Record.State() // An operation that starts from now on ends ctx.
	if trash, ok = st.Trash.Get(id); !ok {
		return false, nil
	}
	if why := st.WhyUnmergeable(trash); why != "" {
		return false, waitsf("%s", why)
	}
	j := &job{
		fleet: m.Fleet, Access: m.Env.Begin(st, m.Record.Term()), rounds: m.Env.Rounds, st: st, trash: trash, owner: owner,
		tell: m.Tell,
	}
	err = hostwork.CauseOf(ctx, j.run(ctx))
	if errors.Is(err, hostwork.ErrMergeGivesWay) {
		err = waitsf("%v", err)
	}
	return j.isRecorded, err
}

// FinishLayers merges the layers that an interrupted merge or snapshot has left on idle guests.
func (m *Merger) FinishLayers(ctx context.Context) (err error) {
	for _, in := range m.Record.State().Instances.All() {
		if len(in.Layers) > 0 {
			err = errors.Join(err, m.finishLayersOf(ctx, in))
		}
	}
	return err
}

func (m *Merger) finishLayersOf(ctx context.Context, in *state.Instance) error {
	ctx, release, err := m.Env.Merges.Hold(ctx, in.UUID)
	if err != nil {
		return err
	}
	defer release()
	st := m.Record.State()
	in, ok := st.Instances.Get(string(in.Address))
	// The rounds of a replica merge them by themselves.
	if !ok || st.ReplicaOf(in) != nil || st.OperationOn(in.UUID) != nil || whyRests(st, m.LastObservation(), in) != "" {
		return nil
	}
	access := m.Env.Begin(st, m.Record.Term())
	g := access.For(in)
	err = hostwork.CauseOf(ctx, g.MergeLayers(ctx))
	if err == nil {
		err = restamp(ctx, g)
	}
	if hostwork.IsAnyOf(err, hostwork.ErrMergeGivesWay, hostwork.ErrStaysOnLayer) {
		return nil
	}
	return err
}

// whyRests says why no merge may touch a guest now, or returns "".
func whyRests(st state.State, fleet *observed.Fleet, in *state.Instance) string {
	seen := fleet.Hosts[in.Host]
	switch {
	case in.Phase != state.Active:
		return fmt.Sprintf("%s is %s", in.Address, in.Phase)
	case st.Site.Holds() || st.IsHeld(in.Address.Tenant()):
		return fmt.Sprintf("%s is held", in.Address)
	case seen == nil || !seen.Reachable || st.HostMode(in.Host) == spec.ModeFenced:
		return fmt.Sprintf("the host of %s doesn't answer, or is fenced", in.Address)
	}
	return ""
}

// restamp writes the recorded disks and generation into a guest's stamp.
func restamp(ctx context.Context, g hostwork.Guest) error {
	st := g.Record.State()
	in, ok := g.Recorded()
	if !ok {
		return nil
	}
	h, err := g.ClaimedHost(ctx, in.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, in.UUID)
	if err == nil {
		err = g.CheckStamp(d, in.Generation, in.Host)
	}
	if err != nil {
		return err
	}
	stamped := *st.Stamped(in, st.WantedImage(in.Image))
	stamped.Layers = nil
	stamp, err := operation.Stamp(st, &stamped, d.Stamp.Request)
	if err != nil {
		return err
	}
	return h.SetStamp(ctx, in.UUID, stamp)
}
