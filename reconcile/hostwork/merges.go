package hostwork

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
)

// ErrMergeGivesWay ends a merge in the background for an operation. That is no failure.
var ErrMergeGivesWay = errors.New("the merge has given way to an operation")

// Merges keeps the merges that run in the background apart from each other, and from operations.
type Merges struct {
	mu      sync.Mutex
	running map[string]*runningMerge // by the UUID of the guest or volume whose files are merged
}

type runningMerge struct {
	stop  context.CancelCauseFunc
	ended chan struct{}
}

type outerKey struct{}

// Hold waits until no other merge has the files of a guest or volume. The returned context ends when an operation needs
// them. The caller must check afterwards that none is open.
func (m *Merges) Hold(ctx context.Context, owner string) (_ context.Context, release func(), err error) {
	for {
		m.mu.Lock()
		other := m.running[owner]
		if other == nil {
			break
		}
		m.mu.Unlock()
		select {
		case <-other.ended:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	defer m.mu.Unlock()
	held, stop := context.WithCancelCause(context.WithValue(ctx, outerKey{}, WithoutGivingWay(ctx)))
	own := &runningMerge{stop, make(chan struct{})}
	if m.running == nil {
		m.running = map[string]*runningMerge{}
	}
	m.running[owner] = own
	return held, func() {
		stop(nil)
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.running, owner)
		close(own.ended)
	}, nil
}

// WithoutGivingWay returns the context that the first Hold was given, for work that an operation has to wait for.
func WithoutGivingWay(held context.Context) context.Context {
	if outer, ok := held.Value(outerKey{}).(context.Context); ok {
		return outer
	}
	return held
}

// TakeFromMerges ends the merges into the files that a running operation may open. If isFirst, the operation has no
// block jobs of its own yet, and those that an interrupted merge may have left are ended too.
func (a *Access) TakeFromMerges(ctx context.Context, op *state.Operation, isFirst bool) {
	st := a.Record.State()
	owners := sync.OnceValue(func() []string { return st.OwnersOf(op) })
	var ending []*runningMerge
	a.Merges.mu.Lock()
	for owner, merge := range a.Merges.running {
		if slices.Contains(owners(), owner) {
			merge.stop(ErrMergeGivesWay)
			ending = append(ending, merge)
		}
	}
	a.Merges.mu.Unlock()
	for _, merge := range ending {
		select {
		case <-merge.ended:
		case <-ctx.Done():
			return
		}
	}
	for _, trash := range a.Record.State().TrashedBases() {
		if !isFirst || trash.Merge == nil || !slices.Contains(owners(), trash.Disks[0].OwnerUUID()) {
			continue
		}
		// The job may have the UUID of a guest that another operation works on, which has then ended it.
		if other := st.RunningOn(trash.Merge.UUID); other != nil && other.ID != op.ID {
			continue
		}
		if err := a.EndMerge(ctx, trash.Merge); err != nil { // The steps know better how to treat a silent host.
			a.Log.Warn("the merge of a deleted snapshot may still be running", "error", err)
		}
	}
}

// EndMerge ends the block job or the copier of a merge, unless its host is fenced or has left.
func (a *Access) EndMerge(ctx context.Context, job *state.MergeJob) error {
	if a.IsFenced(job.Host) || a.Record.State().HostMode(job.Host) == "" {
		return nil
	}
	h, err := a.ClaimedHost(ctx, job.Host)
	if err != nil {
		return err
	}
	return h.EndCopy(ctx, job.UUID)
}
