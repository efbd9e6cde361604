package main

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
	"github.com/novaplan/novaplan/internal/platform"
)

const (
	archiveStamp     = "20060102T150405Z"
	archiveExtension = ".snapshot"
	archiveRetry     = time.Minute // after a failure, and between two looks at the folder
	archiveUnready   = time.Second // between two looks whether this member has caught up
)

// archivedRecord is what archives are made of.
type archivedRecord interface {
	State() state.State
	Leader() (id, address string)
	Behind() bool
	Save(context.Context, io.Writer) (cluster.SnapshotInfo, error)
}

// archiver saves the record on a schedule. Every member does so by itself, so that whichever machine is left has a
// recent archive. The folder keeps the schedule: a restart neither skips an archive nor adds one.
type archiver struct {
	archiveConfig
	record archivedRecord
	member string
	log    *slog.Logger

	wasEmpty bool // nothing was applied when the newest archive was saved

	newest   atomic.Int64 // Unix time of the newest archive; 0: there is none
	failures atomic.Uint64
}

// newArchiver returns a scheduler that saves the record under the name of a member.
func newArchiver(schedule archiveConfig, record archivedRecord, member string, log *slog.Logger) *archiver {
	return &archiver{archiveConfig: schedule, record: record, member: member, log: log}
}

// NewestUnix returns the Unix time of the newest archive, or 0 if there is none.
func (a *archiver) NewestUnix() int64 { return a.newest.Load() }

// Failures returns how often saving an archive or deleting old ones has failed.
func (a *archiver) Failures() uint64 { return a.failures.Load() }

// run saves archives until ctx ends.
func (a *archiver) run(ctx context.Context) {
	for {
		wait, err := a.step(ctx)
		if err != nil && ctx.Err() == nil {
			a.failures.Add(1)
			a.log.Error("archiving failed and is tried again: the server must be able to write to the folder "+
				"(under systemd, see ReadWritePaths)", "dir", a.Dir, "error", err)
			wait = a.Interval
		}
		if pause(ctx, min(wait, archiveRetry)) != nil {
			return
		}
	}
}

// step saves an archive if one is due, and returns how long there is nothing to do.
func (a *archiver) step(ctx context.Context) (time.Duration, error) {
	// The name says whose an archive is. A server that has lost its data and begins an empty record has another cluster
	// id, so it never deletes the archives that are needed just then.
	suffix := fmt.Sprintf("-%s-%.8s%s", a.member, a.record.State().ClusterID, archiveExtension)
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
			return min(wait, archiveUnready), nil
		case !a.wasEmpty:
			return wait, nil
		}
	}
	if !current {
		return archiveUnready, nil // an old record must not pass for a new archive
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

func (a *archiver) path(at time.Time, suffix string) string {
	return filepath.Join(a.Dir, at.Format(archiveStamp)+suffix)
}

// list returns the times of our archives, the newest first. Those that a wrong clock has dated ahead are left out: they
// would hold up the schedule, and push newer ones out.
func (a *archiver) list(suffix string, now time.Time) (times []time.Time, err error) {
	entries, err := os.ReadDir(a.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range slices.Backward(entries) {
		stamp, ours := strings.CutSuffix(entry.Name(), suffix)
		if at, err := time.Parse(archiveStamp, stamp); ours && err == nil && !at.After(now) {
			times = append(times, at)
		}
	}
	return times, err
}

// save writes an archive, and gives it its name when it was read back.
func (a *archiver) save(ctx context.Context, now time.Time, suffix string) error {
	if err := platform.MkdirPrivate(a.Dir); err != nil {
		return err
	}
	partial := filepath.Join(a.Dir, ".next"+suffix+".partial")
	_ = os.Remove(partial) // a server that was killed may have left it; if it stays, the next line says so
	tmp, err := os.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	file := &archiveFile{File: tmp, path: a.path(now, suffix)}
	defer file.discard()
	if _, err := a.record.Save(ctx, file); err != nil {
		return err
	}
	if err := file.keep(); err != nil {
		return err
	}
	a.log.Info("archived", "file", file.path, "revision", file.info.Revision, "instances", file.info.Instances)
	return nil
}

// expired returns which of some archives, the newest first, aren't kept. It counts archives and days that have one,
// never ages, so that neither a long outage nor a clock that jumps ahead empties the folder.
func (c archiveConfig) expired(times []time.Time) (old []time.Time) {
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

// archive runs the archiver, if there is one, until ctx ends. A mount that hangs doesn't keep the server from ending.
func (s *server) archive(ctx context.Context) {
	if s.archiver == nil {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.archiver.run(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(goodbye):
		s.log.Warn("an archive is left unfinished", "dir", s.archiver.Dir)
	}
}
