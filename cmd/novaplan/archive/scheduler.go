package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/internal/platform"
)

const day = 24 * time.Hour

// Schedule is the block archive of server.hcl.
type Schedule struct {
	Dir       string
	Interval  time.Duration
	Keep      int // so many of the newest archives stay
	KeepDaily int // and the last one of each of so many days
}

const (
	timeLayout      = "20060102T150405Z"
	extension       = ".snapshot"
	retryInterval   = time.Minute // after a failure, and between two looks at the folder
	catchUpInterval = time.Second // between two looks whether this member has caught up
)

// Record is what archives are made of.
type Record interface {
	State() state.State
	Leader() (id, address string)
	Behind() bool
	Save(context.Context, io.Writer) (cluster.SnapshotInfo, error)
}

// Scheduler saves the record on a schedule. Every member does so by itself, so that whichever machine is left has a
// recent archive. The folder keeps the schedule: a restart neither skips an archive nor adds one.
type Scheduler struct {
	Schedule
	record Record
	member string
	log    *slog.Logger

	wasEmpty bool // nothing was applied when the newest archive was saved

	newest   atomic.Int64 // Unix time of the newest archive; 0: there is none
	failures atomic.Uint64
}

// NewScheduler returns a scheduler that saves the record under the name of a member.
func NewScheduler(schedule Schedule, record Record, member string, log *slog.Logger) *Scheduler {
	return &Scheduler{Schedule: schedule, record: record, member: member, log: log}
}

// NewestUnix returns the Unix time of the newest archive, or 0 if there is none.
func (a *Scheduler) NewestUnix() int64 { return a.newest.Load() }

// Failures returns how often saving an archive or deleting old ones has failed.
func (a *Scheduler) Failures() uint64 { return a.failures.Load() }

// Run saves archives until ctx ends.
func (a *Scheduler) Run(ctx context.Context) {
	for {
		wait, err := a.saveIfDue(ctx)
		if err != nil && ctx.Err() == nil {
			a.failures.Add(1)
			a.log.Error("archiving failed and is tried again: the server must be able to write to the folder "+
				"(under systemd, see ReadWritePaths)", "dir", a.Dir, "error", err)
			wait = a.Interval
		}
		if loop.Sleep(ctx, min(wait, retryInterval)) != nil {
			return
		}
	}
}

// saveIfDue saves an archive if one is due, and returns how long there is nothing to do.
func (a *Scheduler) saveIfDue(ctx context.Context) (time.Duration, error) {
	// The name says whose an archive is. A server that has lost its data and begins an empty record has another cluster
	// id, so it never deletes the archives that are needed just then.
	suffix := fmt.Sprintf("-%s-%.8s%s", a.member, a.record.State().ClusterID, extension)
	now := time.Now().UTC()
	have, err := a.list(suffix, now)
	if err != nil {
		return 0, err
	}
	leader, _ := a.record.Leader()
	current := leader != "" && !a.record.Behind()
	empty := a.record.State().Desired == nil
	a.wasEmpty = a.wasEmpty || current && empty
	if len(have) == 0 {
		a.newest.Store(0)
	} else {
		a.newest.Store(have[0].Unix())
		// An archive of an empty record brings no fleet back, so the first apply doesn't wait for the schedule.
		switch wait := have[0].Add(a.Interval).Sub(now); {
		case wait <= 0:
		case empty, a.wasEmpty && have[0].Unix() == now.Unix(): // two archives of one second would have one name
			return min(wait, catchUpInterval), nil
		case !a.wasEmpty:
			return wait, nil
		}
	}
	if !current {
		return catchUpInterval, nil // an old record must not pass for a new archive
	}
	if err := a.save(ctx, now, suffix); err != nil {
		return 0, err
	}
	a.wasEmpty = empty
	a.newest.Store(now.Unix())
	for _, at := range a.expired(slices.Insert(have, 0, now)) {
		err = errors.Join(err, os.Remove(a.path(at, suffix)))
	}
	return 0, err
}

func (a *Scheduler) path(at time.Time, suffix string) string {
	return filepath.Join(a.Dir, at.Format(timeLayout)+suffix)
}

// list returns the times of our archives, the newest first. Those that a wrong clock has dated ahead are left out: they
// would hold up the schedule, and push newer ones out.
func (a *Scheduler) list(suffix string, now time.Time) (times []time.Time, err error) {
	entries, err := os.ReadDir(a.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range slices.Backward(entries) {
		stamp, ours := strings.CutSuffix(entry.Name(), suffix)
		if at, err := time.Parse(timeLayout, stamp); ours && err == nil && !at.After(now) {
			times = append(times, at)
		}
	}
	return times, err
}

// save writes an archive, and gives it its name when it was read back.
func (a *Scheduler) save(ctx context.Context, now time.Time, suffix string) error {
	if err := platform.MkdirPrivate(a.Dir); err != nil {
		return err
	}
	partial := filepath.Join(a.Dir, ".next"+suffix+".partial")
	_ = os.Remove(partial) // a server that was killed may have left it; if it stays, the next line says so
	tmp, err := os.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	file := &File{File: tmp, path: a.path(now, suffix)}
	defer file.Discard()
	if _, err := a.record.Save(ctx, file); err != nil {
		return err
	}
	if err := file.Commit(); err != nil {
		return err
	}
	a.log.Info("archived", "file", file.path, "revision", file.Info.Revision, "instances", file.Info.Instances)
	return nil
}

// expired returns which of some archives, the newest first, aren't kept. It counts archives and days that have one,
// never ages, so that neither a long outage nor a clock that jumps ahead empties the folder.
func (c Schedule) expired(times []time.Time) (old []time.Time) {
	days := 0
	for i, at := range times {
		lastOfDay := i == 0 || !at.Truncate(day).Equal(times[i-1].Truncate(day))
		if lastOfDay {
			days++
		}
		if i >= c.Keep && (!lastOfDay || days > c.KeepDaily) {
			old = append(old, at)
		}
	}
	return old
}
