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
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/task"
)

const day = 24 * time.Hour

// Schedule says where and how often to save archives. It is the archive block of server.hcl.
type Schedule struct {
	Dir       string
	Interval  time.Duration
	Keep      int // how many of the newest archives to keep
	KeepDaily int // for how many days to also keep the day's last archive
	// SpareBefore is a Unix time. Older archives were saved under another schedule, and are never deleted.
	SpareBefore int64
}

const (
	timeLayout      = "20060102T150405Z"
	extension       = ".snapshot"
	retryInterval   = time.Minute // after a failure, and at most between two scans of the folder
	catchUpInterval = time.Second // between checks whether the record is ready to be saved
)

// Record is the part of a cluster node that a Scheduler needs.
type Record interface {
	State() state.State
	Leader() (id, address string)
	Behind() bool
	ClockProblem() string
	Save(context.Context, io.Writer) (cluster.ArchiveInfo, error)
}

// Scheduler saves the record at intervals. Every member runs its own, so any surviving machine has a recent archive.
// The next due time follows from the file names, so a restart neither skips nor adds an archive.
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
func (s *Scheduler) NewestUnix() int64 { return s.newest.Load() }

// Failures returns how often saving an archive or deleting old ones has failed.
func (s *Scheduler) Failures() uint64 { return s.failures.Load() }

// Run saves archives until ctx ends.
func (s *Scheduler) Run(ctx context.Context) {
	defer task.SetPeriod(ctx, s.Interval)()
	for {
		task.Begin(ctx)
		began := time.Now()
		wait, err := s.saveIfDue(ctx)
		task.Report(ctx, s.judgeRound(began, err))
		if err != nil && ctx.Err() == nil {
			s.failures.Add(1)
			s.log.Error("archiving failed and is tried again: the server must be able to write to the folder "+
				"(under systemd, see ReadWritePaths)", "dir", s.Dir, "error", err)
			wait = s.Interval
		}
		if loop.Sleep(ctx, min(wait, retryInterval)) != nil {
			return
		}
	}
}

// errNotCurrent is why no archive is saved on a member that has no leader, is behind it, or has a wrong clock.
var errNotCurrent = errors.New("an archive is due, but this member's record or clock isn't known to be current")

// judgeRound returns the result of a round for the table of tasks. It has succeeded only if no archive is overdue,
// counted to its beginning, because a save may be slow.
func (s *Scheduler) judgeRound(began time.Time, err error) error {
	if err == nil && began.Sub(time.Unix(s.NewestUnix(), 0)) > s.Interval+time.Second {
		return task.Postpone(errNotCurrent)
	}
	return err
}

// saveIfDue saves an archive if one is due, and returns how long to wait before the next call.
func (s *Scheduler) saveIfDue(ctx context.Context) (time.Duration, error) {
	// The name contains the member and the cluster ID. A server that has lost its data gets a new ID, so it never
	// deletes the archives needed for its recovery.
	suffix := fmt.Sprintf("-%s-%.8s%s", s.member, s.record.State().ClusterID, extension)
	now := time.Now().UTC()
	have, err := s.list(suffix, now)
	if err != nil {
		return 0, err
	}
	leader, _ := s.record.Leader()
	current := leader != "" && !s.record.Behind() && s.record.ClockProblem() == ""
	empty := s.record.State().Desired == nil
	s.wasEmpty = s.wasEmpty || current && empty
	if len(have) == 0 {
		s.newest.Store(0)
	} else {
		s.newest.Store(have[0].Unix())
		// An archive of an empty record is useless, so the first apply triggers a new one ahead of schedule.
		switch wait := have[0].Add(s.Interval).Sub(now); {
		case wait <= 0:
		case empty, s.wasEmpty && have[0].Unix() == now.Unix(): // Names have a resolution of one second.
			return min(wait, catchUpInterval), nil
		case !s.wasEmpty:
			return wait, nil
		}
	}
	if !current {
		return catchUpInterval, nil // A stale record must not be saved under a new date.
	}
	if err := s.save(ctx, now, suffix); err != nil {
		return 0, err
	}
	s.wasEmpty = empty
	s.newest.Store(now.Unix())
	for _, at := range s.expired(slices.Insert(have, 0, now)) {
		err = errors.Join(err, os.Remove(s.path(at, suffix)))
	}
	return 0, err
}

func (s *Scheduler) path(at time.Time, suffix string) string {
	return filepath.Join(s.Dir, at.Format(timeLayout)+suffix)
}

// list returns the times of this member's archives, newest first. It ignores archives dated in the future, which would
// delay the schedule and displace newer ones.
func (s *Scheduler) list(suffix string, now time.Time) (times []time.Time, err error) {
	entries, err := os.ReadDir(s.Dir)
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

// save writes and commits one archive.
func (s *Scheduler) save(ctx context.Context, now time.Time, suffix string) error {
	if err := platform.MkdirPrivate(s.Dir); err != nil {
		return err
	}
	partial := filepath.Join(s.Dir, ".next"+suffix+".partial")
	_ = os.Remove(partial) // A killed server may have left the file. If it remains, OpenFile fails.
	tmp, err := os.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	file := &File{File: tmp, path: s.path(now, suffix)}
	defer file.Discard()
	if _, err := s.record.Save(ctx, file); err != nil {
		return err
	}
	if err := file.Commit(); err != nil {
		return err
	}
	s.log.Info("archived", "file", file.path, "revision", file.Info.Revision, "instances", file.Info.Instances)
	return nil
}

// expired returns the archives to delete, given all of them newest first. It counts archives and days rather than ages,
// so neither a long outage nor a clock jump empties the folder.
func (s Schedule) expired(times []time.Time) (old []time.Time) {
	days := 0
	for i, at := range times {
		lastOfDay := i == 0 || !at.Truncate(day).Equal(times[i-1].Truncate(day))
		if lastOfDay {
			days++
		}
		if i >= s.Keep && (!lastOfDay || days > s.KeepDaily) && at.Unix() >= s.SpareBefore {
			old = append(old, at)
		}
	}
	return old
}
