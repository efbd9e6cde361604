package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// layoutVersion is the version of the folder's layout. The log has its own version.
const layoutVersion = 1

const (
	lockRetry = 10 * time.Millisecond
	lockWait  = 500 * time.Millisecond // for a reader, which copies the record or replays it
)

// folder is the directory in which a node stores the record.
type folder string

func (f folder) path(parts ...string) string {
	return filepath.Join(append([]string{string(f)}, parts...)...)
}

func (f folder) walDir() string { return f.path("raft", "wal") }

// Socket returns the path of the socket that the process with the record open serves.
func Socket(dir string) string { return folder(dir).path("sock") }

// Exists reports whether dir holds a record, without verifying it.
func Exists(dir string) bool {
	_, err := os.Stat(folder(dir).path("version"))
	return err == nil
}

// SnapshotBytes returns the size of the largest snapshot of the record in dir, or 0.
func SnapshotBytes(dir string) (largest int64) {
	snapshots := filepath.Join(folder(dir).path("raft"), "snapshots")
	entries, _ := os.ReadDir(snapshots) // Reading the record reports what is wrong with it.
	for _, e := range entries {
		if info, err := os.Stat(filepath.Join(snapshots, e.Name(), "state.bin")); err == nil {
			largest = max(largest, info.Size())
		}
	}
	return largest
}

// checkVersion returns ErrNoRecord if the version file is missing, and state.ErrNewer if the layout is too new.
func (f folder) checkVersion() error {
	data, err := os.ReadFile(f.path("version"))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", f, ErrNoRecord)
	}
	if err != nil {
		return fmt.Errorf("record: %w", err)
	}
	v, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil || v < 1 {
		return explainDamage(string(f), fmt.Errorf("version file says %.20q: %w", data, state.ErrCorrupt))
	}
	if v > layoutVersion {
		return fmt.Errorf("%s has layout %d, this novaplan knows %d: %w", f, v, layoutVersion, state.ErrNewer)
	}
	return nil
}

// create makes the folder and its version file, keeping existing files. It adds a .gitignore, because the folder
// belongs to this machine.
func (f folder) create() error {
	if err := platform.MkdirPrivate(f.walDir()); err != nil {
		return f.explainWriteError(err)
	}
	for name, content := range map[string]string{".gitignore": "*\n", "version": strconv.Itoa(layoutVersion) + "\n"} {
		if _, err := os.Stat(f.path(name)); err == nil {
			continue
		}
		if err := durable.WriteFile(f.path(name), []byte(content)); err != nil {
			return f.explainWriteError(err)
		}
	}
	return nil
}

// explainWriteError wraps err in ErrReadOnly or ErrDiskFull where one of them applies.
func (f folder) explainWriteError(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission), platform.IsErrno(err, syscall.EROFS):
		return fmt.Errorf("%s: %w: planning works, changing anything does not: %v", f, ErrReadOnly, err)
	case platform.IsErrno(err, syscall.ENOSPC), platform.IsErrno(err, syscall.EDQUOT):
		return fmt.Errorf("%s: %w: %v", f, ErrDiskFull, err)
	}
	return fmt.Errorf("record: %w", err)
}

// checkSpace makes sure that an election and the next log segments can be written: raft ends the
// process when they can't.
func (f folder) checkSpace() error {
	const wanted = 3 * segmentSize
	free, err := f.freeSpace()
	if err != nil {
		return fmt.Errorf("record: %w", err)
	}
	if free < wanted {
		return fmt.Errorf("%s: %w: %d MiB are free there, %d MiB are needed", f, ErrDiskFull, free>>20, wanted>>20)
	}
	return nil
}

// freeSpace returns the bytes available on the folder's file system.
func (f folder) freeSpace() (int64, error) { return platform.FreeSpace(string(f)) }

// explainLogError wraps a failed log write in ErrDisk. It checks the free space too, because a log that cannot create
// its next segment only reports that the last one is sealed.
func (f folder) explainLogError(err error) error {
	free, freeErr := f.freeSpace()
	if platform.IsErrno(err, syscall.ENOSPC) || platform.IsErrno(err, syscall.EDQUOT) ||
		freeErr == nil && free < segmentSize {
		return fmt.Errorf("%s: %w: %w: %w; nothing acknowledged is lost: free some space and run the command again",
			f, ErrDisk, ErrDiskFull, err)
	}
	return fmt.Errorf("%s: %w: %w; nothing acknowledged is lost", f, ErrDisk, err)
}

// lock locks the folder exclusively. Closing the returned file releases the lock.
func (f folder) lock(ctx context.Context) (*os.File, error) {
	file, err := os.OpenFile(f.path("lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, f.explainWriteError(err)
	}
	if err := f.flock(ctx, file, platform.TryLock); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	err = file.Truncate(0)
	if err == nil {
		_, err = file.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil {
		return nil, errors.Join(f.explainWriteError(err), file.Close())
	}
	return file, nil
}

// lockShared keeps writers out while the folder is read. It returns nil if there is no accessible lock file, in which
// case no writer is expected.
func (f folder) lockShared(ctx context.Context) (*os.File, error) {
	file, err := os.Open(f.path("lock"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	if err := f.flock(ctx, file, platform.TryLockShared); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (f folder) flock(ctx context.Context, file *os.File, try func(*os.File) error) error {
	deadline := time.NewTimer(lockWait)
	defer deadline.Stop()
	for {
		err := try(file)
		if err == nil {
			return nil
		}
		if !errors.Is(err, platform.ErrLocked) {
			return fmt.Errorf("lock %s: %w", file.Name(), err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline.C:
			return &LockedError{Dir: string(f), PID: f.lockHolder()}
		case <-time.After(lockRetry):
		}
	}
}

// lockHolder returns the process id in the lock file, or 0.
func (f folder) lockHolder() int {
	data, err := os.ReadFile(f.path("lock"))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		return 0
	}
	return pid
}
