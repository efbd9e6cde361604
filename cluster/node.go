package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// Options configure Open. The zero value opens an existing embedded record.
type Options struct {
	// Membership makes the node a member of a cluster; if it is nil, the node is embedded. A member does not need
	// Create, because its cluster bootstraps the record.
	Membership *Membership

	Create bool       // make a record when there is none
	Mode   state.Mode // of a new record, or checked against an existing one; "" is real when new, any when existing
	Fleet  string     // of a new record; "" is "default"
	ID     string     // of a new record's cluster, a UUID; "" is random

	Logger    *slog.Logger     // also receives raft's log, at debug level; nil: none
	Now       func() time.Time // the clock for entries; nil: time.Now
	DiskLimit time.Duration    // a log write longer than this calls Fatal; 0: 10 s, of a member 5 s
	// Fatal is called on its own goroutine when the disk hangs. It should end the process, because a hanging write
	// cannot be cancelled. The default prints to standard error and exits with code 1.
	Fatal func(error)
	// Trace, if set, is called with the record after each entry that raft commits, before anyone else can read that.
	Trace func(state.State)

	wrapStorage func(storage) storage // for tests: faults
	level       uint32                // for tests: the highest level that this member supports; 0: state.Level
}

const defaultDiskLimit = 10 * time.Second

// Node is a member of the cluster with the record in a folder. It is safe for concurrent use.
type Node struct {
	*record
	dir         folder
	opts        Options
	lock        *os.File
	store       *guardedStorage
	raft        *raft.Raft
	transport   raft.Transport
	self        raft.Server // its own id and address
	member      *member     // nil: embedded
	clock       clock
	proposals   proposalQueue
	notify      chan bool
	raftStopped chan struct{} // closed when raft has shut down; open futures never complete after that

	handoverFailed   chan struct{} // makes watchLeadership check that writes work again
	restoredRevision uint64        // of the snapshot that the node began with

	mu                sync.Mutex
	leadership        *leadership
	leadershipChanged chan struct{} // closed and replaced when leadership changes
	err               error         // why the node is down
	down              chan struct{} // closed when the node stops
	raftShutdown      raft.Future   // of raft's shutdown
	closeOnce         sync.Once
	watching          sync.WaitGroup
}

// Open locks dir and opens the record in it. An embedded node waits until it leads and has applied its whole log. A
// member returns at once and finds the others in the background; Leadership, Wait and Members show its progress, and
// Down signals a refusal. A failed Open leaves nothing running.
//
// Errors: ErrNoRecord, *LockedError, *MovedError, ErrReadOnly, ErrDiskFull, ErrMode, ErrWrongOwner, ErrRemoved,
// state.ErrNewer, state.ErrCorrupt.
func Open(ctx context.Context, dir string, opts Options) (_ *Node, err error) {
	f := folder(dir)
	if err := f.checkVersion(); err != nil {
		if !errors.Is(err, ErrNoRecord) || !opts.Create && opts.Membership == nil {
			return nil, err
		}
		if err := f.create(); err != nil {
			return nil, err
		}
	}
	opts.setDefaults()
	lock, err := f.lock(ctx)
	if err != nil {
		return nil, err
	}
	n := &Node{
		record: newRecord(state.State{}), dir: f, opts: opts, lock: lock, clock: clock{now: opts.Now, last: opts.Now()},
		notify: make(chan bool, 16), raftStopped: make(chan struct{}), leadershipChanged: make(chan struct{}),
		down: make(chan struct{}), handoverFailed: make(chan struct{}, 1),
	}
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (o *Options) setDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.DiskLimit == 0 && o.Membership == nil {
		o.DiskLimit = defaultDiskLimit
	}
	if o.Fatal == nil {
		o.Fatal = func(err error) {
			fmt.Fprintln(os.Stderr, "novaplan:", err)
			os.Exit(1)
		}
	}
	if o.Fleet == "" {
		o.Fleet = "default"
	}
}

// start starts raft. An embedded node then waits for its first leadership.
func (n *Node) start(ctx context.Context) error {
	if to, moved := MovedTo(string(n.dir)); moved {
		return &MovedError{Dir: string(n.dir), Endpoint: to}
	}
	id, err := n.dir.ensureIdentity(n.opts.Membership)
	if err != nil {
		return err
	}
	if err := n.dir.checkSpace(); err != nil {
		return err
	}
	logger := hclog.New(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Info, Output: slogWriter{n.opts.Logger}, DisableTime: true,
	})
	if n.opts.Membership != nil {
		n.member, err = newMember(n, *n.opts.Membership, id)
		if err != nil {
			return err
		}
	}
	snapshots, restored, err := n.openStorage(logger)
	if err != nil {
		return err
	}
	conf := n.raftConfig(logger)
	conf.NoSnapshotRestoreOnStart = restored
	if err := n.startRaft(conf, snapshots); err != nil {
		return n.explainOpenError(err)
	}
	if n.member != nil {
		n.member.start()
		return nil
	}
	return n.awaitRecord(ctx)
}

// openStorage opens the log and the snapshots. restored reports whether the newest snapshot is already loaded.
func (n *Node) openStorage(logger hclog.Logger) (snapshots raft.SnapshotStore, restored bool, err error) {
	if err := os.MkdirAll(n.dir.walDir(), 0o700); err != nil {
		return nil, false, n.dir.explainWriteError(err)
	}
	log, mark, err := openWAL(n.dir.walDir(), logger)
	if err != nil {
		return nil, false, n.explainOpenError(err)
	}
	var inner storage = log
	if n.opts.wrapStorage != nil {
		inner = n.opts.wrapStorage(inner)
	}
	n.store = &guardedStorage{
		storage: inner, dir: n.dir, mark: mark, limit: n.opts.DiskLimit, onHang: n.opts.Fatal, onFailure: n.stop,
		halted: n.down,
	}
	snapshots, err = raft.NewFileSnapshotStoreWithLogger(n.dir.path("raft"), keepSnapshots, logger)
	if err != nil {
		return nil, false, n.dir.explainWriteError(err)
	}
	if n.member != nil {
		if err := n.prepareMember(snapshots, logger); err != nil {
			return nil, false, n.explainOpenError(err)
		}
	}
	committed := uint64(0) // an embedded node's raft commits the whole log by itself
	if n.member != nil {
		committed = mark.committed
	}
	if restored, err = n.loadRecord(log, snapshots, committed); err != nil {
		return nil, false, n.explainOpenError(err)
	}
	return snapshots, restored, nil
}

func (n *Node) explainOpenError(err error) error {
	if errors.Is(err, state.ErrCorrupt) {
		return explainDamage(string(n.dir), err)
	}
	if errors.Is(err, state.ErrNewer) {
		return fmt.Errorf("%s: %w", n.dir, err)
	}
	return n.dir.explainWriteError(err)
}

// Down returns a channel that is closed when the node has stopped, by Close or by a failure; Err
// then says why.
func (n *Node) Down() <-chan struct{} { return n.down }

// Err returns why the node is down: ErrClosed, ErrDisk, ErrRefused, ErrRemoved, ErrCannotLead, state.ErrNewer,
// state.ErrCorrupt; nil while it is up.
func (n *Node) Err() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// stop stops the node with err as the cause. All acknowledged entries are already on disk.
func (n *Node) stop(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil {
		return
	}
	n.err = err
	close(n.down)
	n.shutdownRaft()
}

// shutdownRaft starts raft's shutdown, at most once. The caller holds n.mu.
func (n *Node) shutdownRaft() {
	if n.raft != nil && n.raftShutdown == nil {
		n.raftShutdown = n.raft.Shutdown()
		go func(ending raft.Future) {
			if n.member != nil {
				_ = n.member.stream.Close() // otherwise raft would wait for responses
			}
			_ = ending.Error()
			close(n.raftStopped)
		}(n.raftShutdown)
	}
}

// Close stops the node and unlocks the folder. A leader first hands over to another member. An embedded node writes a
// snapshot if replaying the log would be slow.
func (n *Node) Close() (err error) {
	n.closeOnce.Do(func() {
		n.handOverLeadership()
		if n.member == nil && n.raft != nil && n.Err() == nil && n.isSlowToReplay() {
			err = n.await(n.raft.Snapshot())
		}
		err = errors.Join(err, n.close())
	})
	return err
}

// Kill simulates kill -9. It is Close without the handover and the snapshot.
func (n *Node) Kill() (err error) {
	n.closeOnce.Do(func() { err = n.close() })
	return err
}

func (n *Node) close() error {
	var errs []error
	n.stop(ErrClosed)
	if n.member != nil {
		errs = append(errs, n.member.close())
	}
	n.mu.Lock()
	n.shutdownRaft() // in case the node was stopped before raft had started
	running := n.raft != nil
	n.mu.Unlock()
	if running {
		<-n.raftStopped
		n.watching.Wait()
	}
	if n.store != nil {
		errs = append(errs, n.store.Close(), n.store.mark.Close())
	}
	errs = append(errs, n.lock.Close())
	return errors.Join(errs...)
}

// slogWriter forwards raft's log lines to a slog.Logger.
type slogWriter struct{ logger *slog.Logger }

// Write logs one line.
func (w slogWriter) Write(p []byte) (int, error) {
	w.logger.Debug(strings.TrimSuffix(string(p), "\n"))
	return len(p), nil
}

var _ io.Closer = (*Node)(nil)
