package connect

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
)

const (
	checkEvery = 250 * time.Millisecond // whether a view is outdated
	maxIdle    = 15 * time.Second       // before a view that nobody uses is closed
	// Between two observations a view rests restFactor times as long as the last one took, and at least minRest.
	restFactor, minRest = 5, 3 * time.Second
	firstLookWait       = 5 * time.Second // after which a new view is used although its hosts aren't known yet
	// A command has the record locked for a while before it serves it, and afterwards. On a busy machine that takes
	// seconds, and a follower meets it at every command.
	followerLockAttempts = 10 * maxLockAttempts
)

// Follower reads a folder's record for a long time, without keeping other commands from it. It is a client of whichever
// command holds the record. While none does, it has a read-only copy, which it replaces when the record has changed.
// It is safe for concurrent use.
type Follower struct {
	tasks sync.WaitGroup

	mu      sync.Mutex
	loc     Location
	current *View // nil until one is needed
	closed  bool
}

// View is a session that shows the record until Current ends. It stays open until its last user has left, so
// that a console outlasts a change of the record.
type View struct {
	*Session
	Location Location
	Current  context.Context

	outdate func()
	change  cluster.Change // of the record, before it was read
	looked  chan struct{}  // closed once the hosts have been observed
	users   int            // guarded by the follower's mutex, like usedAt
	usedAt  time.Time
}

// NewFollower returns a follower of the record at loc, which need not exist yet. The caller must call Close.
func NewFollower(loc Location) *Follower { return &Follower{loc: loc} }

// Location returns where the record is.
func (f *Follower) Location() Location {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.locate()
}

// locate settles for the simulation if that is the first record to appear, as Locate would.
func (f *Follower) locate() Location {
	f.loc.Simulate = f.loc.Simulate || f.loc.HasOnlySimulation()
	return f.loc
}

// With calls do with a view of the record as it is now.
func (f *Follower) With(ctx context.Context, do func(*View) error) error {
	v, err := f.acquire(ctx)
	if err != nil {
		return err
	}
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		v.users, v.usedAt = v.users-1, time.Now()
	}()
	select {
	case <-v.looked:
	case <-ctx.Done():
		return ctx.Err()
	}
	return do(v)
}

func (f *Follower) acquire(ctx context.Context) (*View, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, net.ErrClosed
	}
	f.retireIfOutdated()
	if f.current == nil {
		v, err := f.open(ctx)
		if err != nil {
			return nil, err
		}
		f.current = v
	}
	f.current.users++
	return f.current, nil
}

// open preloads the record, because that locks it only for a moment, however long it takes to replay.
func (f *Follower) open(ctx context.Context) (*View, error) {
	loc := f.locate()
	change, _ := cluster.LatestChange(loc.RecordDir())
	ahead := StartPreload(ctx, loc.cli, loc.Dir, loc.Simulate)
	defer ahead.Stop()
	s, err := openLocalReader(ctx, loc, ahead, followerLockAttempts)
	if err != nil {
		return nil, err
	}
	life, outdate := context.WithCancel(context.Background())
	v := &View{
		Session: s, Location: loc, Current: life, outdate: outdate, change: change, looked: make(chan struct{}),
	}
	f.tasks.Go(func() {
		var observing sync.WaitGroup
		observing.Go(func() { v.keepObserving(life) })
		for f.isNeeded(v) {
			time.Sleep(checkEvery)
		}
		observing.Wait()
		_ = s.Close() // It has written nothing.
	})
	return v, nil
}

// isNeeded reports whether a view is still the current one, or still has users.
func (f *Follower) isNeeded(v *View) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if v == f.current {
		f.retireIfOutdated()
	}
	return v == f.current || v.users > 0
}

func (f *Follower) retireIfOutdated() {
	if v := f.current; v != nil && (v.users == 0 && time.Since(v.usedAt) > maxIdle || v.isOutdated()) {
		f.retire()
	}
}

func (f *Follower) retire() {
	if f.current != nil {
		f.current.outdate()
		f.current = nil
	}
}

// Close waits until all views have lost their users, and closes them.
func (f *Follower) Close() {
	f.mu.Lock()
	f.closed = true
	f.retire()
	f.mu.Unlock()
	f.tasks.Wait()
}

// Dial connects to the view's controller.
func (v *View) Dial(ctx context.Context) (net.Conn, error) { return v.dial(ctx) }

// isOutdated reports whether a command has taken or left the record, or has changed it since it was copied.
func (v *View) isOutdated() bool {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	conn, err := v.Location.DialOwner(ctx)
	if err == nil {
		_ = conn.Close() // Nothing was sent.
		return v.Local != nil
	}
	change, _ := cluster.LatestChange(v.Location.RecordDir())
	return v.Local == nil || change != v.change || v.Location.HasOnlySimulation()
}

// keepObserving keeps the controller's last observation recent. Only a watch does that by itself.
func (v *View) keepObserving(ctx context.Context) {
	looked := sync.OnceFunc(func() { close(v.looked) })
	defer looked()
	defer time.AfterFunc(firstLookWait, looked).Stop()
	for v.Peer.Command != "watch" {
		begun := time.Now()
		v.observe(ctx)
		looked()
		if loop.Sleep(ctx, max(minRest, restFactor*time.Since(begun))) != nil {
			return
		}
	}
}

// observe reads the hosts. What is wrong with one becomes part of the observation, so there is no error to report.
func (v *View) observe(ctx context.Context) {
	if v.Local != nil {
		_, _ = v.Local.Observe(ctx, nil)
		return
	}
	// A list doesn't wait for a host that has just fallen silent, so the controller keeps no such result. A plan does.
	list, err := v.ListHosts(ctx, client.ListQuery{})
	if err == nil && slices.ContainsFunc(list.Hosts, func(h wire.Host) bool { return h.State == "unreachable" }) {
		_, _ = v.Plan(ctx, wire.PlanRequest{})
	}
}
