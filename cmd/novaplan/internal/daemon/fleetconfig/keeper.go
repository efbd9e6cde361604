// Package fleetconfig gives all members the same repository, receivers, single sign-on and archives. People write these
// blocks into the server.hcl of any member. That member publishes its edits to the record, and every member goes by the
// record. Begin at Keeper.Run; standing.decide has the rules.
package fleetconfig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/task"
)

// Cluster is what a Keeper needs of its member's cluster.
type Cluster interface {
	State() state.State
	Changes() <-chan struct{}
	// IsCurrent reports whether there is a leader, and this member has caught up with it.
	IsCurrent() bool
	// IsAlone reports whether this is the only member.
	IsAlone(context.Context) bool
	// Publish has the leader propose a command, and returns once State shows it.
	Publish(context.Context, *state.SetConfigBlock) error
}

// Options are the surroundings of a Keeper.
type Options struct {
	Cluster Cluster
	// LoadKey returns the secrets key. It is called only if there is a block, since it may create the key.
	LoadKey func() (*seal.Key, error)
	// Receivers needs a capacity of one. It has the newest list whenever that has changed.
	Receivers chan []notify.Receiver
	Log       *slog.Logger
}

// Keeper publishes one member's edits, and says which blocks the member goes by.
type Keeper struct {
	Options
	member   string
	reloaded chan *config.Config
	inForce  atomic.Pointer[InForce]
	hasTried atomic.Bool

	// Only Run uses these.
	file         *config.Config
	key          *seal.Key // the last one that could be read
	memory       memory
	parsed       map[string]parsedBlock
	hasCaughtUp  bool
	failure      error // of the last attempt to publish
	failingSince time.Time

	archivesSince int64 // as in sinceFile; 0 if that hasn't been read
}

const (
	checkInterval   = 2 * time.Second        // between two looks at the key and allowed_signers, and after a failure
	catchUpInterval = 200 * time.Millisecond // between two looks whether there is a leader
	publishTimeout  = 10 * time.Second
	failureGrace    = 15 * time.Second // for which a failure is taken for a change of leader
)

// New returns the keeper of a member's file. It has an InForce at once, from the record as the member last knew it.
func New(file *config.Config, opts Options) *Keeper {
	k := &Keeper{
		Options: opts, member: file.Name, file: file, reloaded: make(chan *config.Config, 1),
		memory: memory{path: filepath.Join(file.DataDir, memoryFile)},
	}
	own := file.FleetBlocks()
	_ = k.load(own) // Run reports it.
	k.resolve(own, false)
	return k
}

// Reload passes on the file after it was read again. It never blocks, and calls must not overlap.
func (k *Keeper) Reload(file *config.Config) { replace(k.reloaded, file) }

// replace puts v into a channel of capacity one that has no other sender.
func replace[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}

// HasTried reports whether this member has tried to publish its file. A leader accepts the blocks of others only then,
// so that its own, which were in force before an upgrade, stay in force.
func (k *Keeper) HasTried() bool { return k.hasTried.Load() }

// Run keeps the record and InForce up to date until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	defer task.SetPeriod(ctx, checkInterval)()
	for ctx.Err() == nil {
		before, wait := k.Cluster.State(), catchUpInterval
		if k.compare(ctx) {
			wait = checkInterval
		}
		k.awaitNews(ctx, before, wait)
	}
}

func (k *Keeper) awaitNews(ctx context.Context, before state.State, wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		changes := k.Cluster.Changes() // Subscribe before reading, so that no change is missed.
		if now := k.Cluster.State(); now.ConfigBlocks != before.ConfigBlocks || now.Level != before.Level {
			return
		}
		select {
		case <-changes:
			continue
		case k.file = <-k.reloaded: // Certificates that travel as paths are read again.
			maps.DeleteFunc(k.parsed, func(name string, _ parsedBlock) bool { return name != config.RepositoryBlock })
		case <-timer.C:
		case <-ctx.Done():
		}
		return
	}
}

// compare publishes the file's edits, and renews InForce. It reports whether the member's record was current.
func (k *Keeper) compare(ctx context.Context) bool {
	own, isCurrent, isAlone := k.file.FleetBlocks(), k.Cluster.IsCurrent(), k.Cluster.IsAlone(ctx)
	err := k.load(own)
	if isCurrent && k.Cluster.State().CheckFloor() == nil {
		if err == nil {
			err = k.publishEdits(ctx, own, isAlone)
		}
		if k.failure == nil {
			k.failingSince = time.Now()
		}
		k.failure = err
		k.hasTried.Store(true)
		task.Report(ctx, err)
	}
	k.hasCaughtUp = k.hasCaughtUp || isCurrent
	k.resolve(own, isAlone)
	return isCurrent
}

// load reads the key and the memory.
func (k *Keeper) load(own map[string]config.Block) error {
	if len(own)+k.Cluster.State().ConfigBlocks.Len() > 0 {
		if key, err := k.LoadKey(); err == nil {
			k.key = key
		} else if k.key == nil && !errors.Is(err, seal.ErrNoKey) {
			return err
		}
	} else if key, err := seal.LoadFile(k.file.SecretsKey); err == nil {
		k.key = key // The memory may need it.
	}
	return k.memory.load(k.key)
}

// names returns the names of the blocks in the file and the record, in reverse order. So the archive block is published
// last, and the first archive has the others.
func names(own map[string]config.Block, st state.State) []string {
	all := slices.Collect(maps.Keys(own))
	for name := range st.ConfigBlocks.All() {
		all = append(all, name)
	}
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// standingOf also returns the block in the record, or an empty one.
func (k *Keeper) standingOf(name, text string, st state.State, isAlone bool) (standing, *state.ConfigBlock) {
	s := standing{file: text, seen: k.memory.texts[name], isFirst: k.memory.texts == nil, isAlone: isAlone}
	if name == config.RepositoryBlock {
		s.onlySignersChanged, s.hasLostSigners = config.EqualButForSigners(s.file, s.seen), k.file.SignersError() != nil
	}
	b, known := st.ConfigBlocks.Get(name)
	if !known {
		return s, &state.ConfigBlock{}
	}
	s.record, s.isAuthor = open(k.key, b.Text), b.Member == k.member
	return s, b
}

// publishEdits proposes what decide asks for, and remembers the file except for the edits that have failed.
func (k *Keeper) publishEdits(ctx context.Context, own map[string]config.Block, isAlone bool) (failure error) {
	st, seen := k.Cluster.State(), map[string]string{}
	for _, name := range names(own, st) {
		s, b := k.standingOf(name, own[name].Text, st, isAlone)
		seen[name] = s.file
		if s.decide() == leave {
			continue
		}
		if err := k.propose(ctx, name, own[name], b.Version); err != nil {
			seen[name], failure = s.seen, fmt.Errorf("%s: %w", name, err)
		}
	}
	if failure != nil && k.memory.texts == nil {
		return failure // With a memory, the next attempt would count as an edit, and replace another member's block.
	}
	maps.DeleteFunc(seen, func(_, text string) bool { return text == "" })
	if err := k.memory.save(k.key, seen); failure == nil {
		return err
	}
	return failure
}

// propose publishes a block, or removes it if it is empty.
func (k *Keeper) propose(ctx context.Context, name string, b config.Block, was uint64) error {
	c := &state.SetConfigBlock{
		Name: name, Was: was, Summary: b.Summary, Member: k.member, By: "configuration of " + k.member,
	}
	if k.key == nil {
		return errNoKey
	} else if b.Text != "" {
		c.Text = k.key.Seal(b.Text)
	}
	if len(c.Text.Sealed) > state.MaxConfigBlockBytes {
		return fmt.Errorf("with its files it has more than %d KiB; shorten it", state.MaxConfigBlockBytes>>10)
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	err := k.Cluster.Publish(ctx, c)
	if err == nil {
		k.Log.Info("an edit of the configuration holds for all servers", "block", name, "removed", b.Text == "")
	}
	return err
}
