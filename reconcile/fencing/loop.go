package fencing

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// loop is the state of one Run. Its own goroutine only starts tasks, so that no host or device can hold up another.
type loop struct {
	*Fencer
	epoch     uint64
	began     time.Time
	tasks     sync.WaitGroup
	watches   map[string]*watch // by URI; tasks don't use the map
	brake     atomic.Pointer[brake]
	checks    chan struct{} // limits how many hosts' devices are checked at once
	switching chan struct{} // held during a first attempt, so that the next one sees its consequences
	retrying  chan struct{} // likewise for the others, so that dead switches don't delay a working one
	absence   *absence      // nil once it is judged; tasks don't use it
	evacuator
}

// Run watches the hosts, fences and evacuates those that the spec allows it to, and takes them back. It returns when
// ctx or the leader's term ends.
func (f *Fencer) Run(ctx context.Context) error {
	l := &loop{
		Fencer: f, epoch: f.env.Record.Term(), began: time.Now(),
		checks: make(chan struct{}, 4), switching: make(chan struct{}, 1), retrying: make(chan struct{}, 1),
		absence: &absence{since: time.Now(), hosts: map[string]time.Time{}, presumed: f.env.WasLeaderless()},
	}
	ctx, cancel := context.WithCancel(ctx)
	defer l.tasks.Wait()
	defer cancel()
	for f.env.Record.Term() == l.epoch {
		changes := f.env.Record.Changes()
		pause := l.startTasks(ctx, f.state())
		if len(l.watches) == 0 {
			select {
			case <-changes:
			case <-ctx.Done():
			}
		}
		if err := loops.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: another term has begun", commit.ErrNotLeader)
}

// startTasks starts the tasks that are due, and returns when to do so again.
func (l *loop) startTasks(ctx context.Context, st state.State) (pause time.Duration) {
	policy := st.Whole().Fencing.WithDefaults()
	watches := make(map[string]*watch, len(l.watches))
	var hosts []*spec.Host
	for i := range st.Whole().Hosts {
		h := &st.Whole().Hosts[i]
		if policy.Enabled && isWatched(st, h) || st.FencingOf(h).Stage != state.HostUp {
			watches[h.URI] = l.watches[h.URI]
			if watches[h.URI] == nil {
				watches[h.URI] = newWatch()
			}
			hosts = append(hosts, h)
		}
	}
	l.watches = watches
	l.followAbsence(ctx, st, hosts, l.updateBrake(st, hosts, policy))
	interval := intervalOf(policy)
	for _, h := range hosts {
		w, stage := watches[h.URI], st.FencingOf(h).Stage
		l.start(&w.pinging, interval, func() { l.listen(ctx, w, h) })
		if st.IsDrained(h) {
			w.update(func(s *signs) { s.excused = time.Now() })
		}
		missing := w.get().isMissing(policy)
		if missing {
			l.start(&w.asking, interval, func() { l.gatherViews(ctx, w, h) })
			l.start(&w.sampling, interval, func() { l.sampleLease(ctx, w, h) })
		}
		if missing || stage != state.HostUp {
			l.start(&w.stepping, 0, func() { l.step(ctx, w, h) })
		} else {
			l.start(&w.checking, interval, func() { l.checkDevices(ctx, w, h) })
		}
	}
	if policy.Enabled && !st.Site.Holds() {
		l.startEvacuation(ctx, st, hosts)
	}
	return min(time.Second, interval/4)
}

// intervalOf returns how often a host is asked.
func intervalOf(policy spec.Fencing) time.Duration { return min(policy.Patience/6, 10*time.Second) }

// task is work of which at most one run is in progress.
type task struct {
	running atomic.Bool
	began   time.Time
}

// start runs a task, unless it is running or began less than rest ago.
func (l *loop) start(t *task, rest time.Duration, do func()) (started bool) {
	if time.Since(t.began) < rest || t.running.Swap(true) {
		return false
	}
	t.began = time.Now()
	l.tasks.Go(func() {
		defer t.running.Store(false)
		do()
	})
	return true
}

func isClaimed(st state.State, h *spec.Host) bool {
	recorded, ok := st.Hosts.Get(string(h.Address))
	return ok && recorded.Claimed && !recorded.Gone
}

// isExpected reports whether a host is ours and has no reason to be silent.
func isExpected(st state.State, h *spec.Host) bool { return isWatched(st, h) && !st.IsDrained(h) }

// isWatched is isExpected, but includes a drained host. While that answers, its devices are checked, and it shows that
// this controller isn't cut off.
func isWatched(st state.State, h *spec.Host) bool {
	serviced := st.Roll.StageOf(h) == state.RollEmpty || st.Roll.StageOf(h) == state.RollBack
	return isClaimed(st, h) && st.ModeOf(h) != spec.ModeFenced && !serviced && !st.Site.Holds()
}
