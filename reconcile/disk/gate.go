package disk

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These are the reasons for which the gate keeps a file.
var (
	// ErrInUse means that a domain or an overlay uses the file, or has a path that may lead to it.
	ErrInUse = errors.New("in use")
	// ErrUnread means that a host that may use the file can't be asked.
	ErrUnread = errors.New("it may be in use")
	// ErrReplaced means that the file isn't the one that was given up.
	ErrReplaced = errors.New("changed or replaced since it was given up")
)

// Viewer is a host whose domains may use a file.
type Viewer struct {
	Name string // for messages; unique in a Gate
	Host Host
	Err  error // why the host is known not to answer
}

// Target is a file to delete. Its pool must be active.
type Target struct {
	// Through deletes it. It needn't be among the gate's viewers.
	Through Viewer
	Pool    hypervisor.Pool
	Name    string
	// Shared means that every viewer may see the file under its path, so all must answer.
	Shared bool
	// IsSame reports whether the file is still the one that was given up. It is nil if the name proves that.
	IsSame func(hypervisor.FileInfo) bool
	// IsBase marks the base of a snapshot, which its pool is known to list, whatever its name.
	IsBase bool
	// Abandoned marks a temporary copy that has lain about for long enough to have users, like a disk.
	Abandoned bool
}

func (f *Target) isAuxiliary() bool { return IsAuxiliary(f.Name) && !f.Abandoned }

// Path returns the file's path on its host.
func (f *Target) Path() string { return path.Join(f.Pool.Path, f.Name) }

// Gate deletes files on hosts. Nothing else in novaplan does.
type Gate struct {
	// Viewers are the hosts to ask, besides those through which files are deleted.
	Viewers []Viewer
	// Pools are searched for overlays, besides each file's own.
	Pools []hypervisor.Pool
	// Owner is the UUID of a domain that isn't asked about, because the caller is changing it and checks it itself.
	Owner string
}

// Delete deletes one file that only its own host is expected to use.
func Delete(ctx context.Context, host Host, pool hypervisor.Pool, name string) error {
	f := &Target{Through: Viewer{Name: "its host", Host: host}, Pool: pool, Name: name}
	return Gate{}.Open(f).Delete(ctx, f)
}

// lookLifetime is how long one look at the hosts covers deletions.
const lookLifetime = time.Minute

// Batch is a set of files for which the hosts are read together. It is not safe for concurrent use.
type Batch struct {
	gate    Gate
	files   []*Target
	deleted map[*Target]bool
	look    *look
}

// Open returns a batch of files. It reads no host yet.
func (g Gate) Open(files ...*Target) *Batch {
	return &Batch{gate: g, files: files, deleted: map[*Target]bool{}}
}

// Check returns the reason why Delete would keep a file of the batch, if the batch's overlays were deleted first.
func (b *Batch) Check(ctx context.Context, f *Target) error {
	return b.check(ctx, f, func(*Target) bool { return true })
}

// check is Check, where isGone says which overlays of the batch don't count.
func (b *Batch) check(ctx context.Context, f *Target, isGone func(*Target) bool) error {
	if f.isAuxiliary() {
		return nil
	}
	if b.look == nil || time.Since(b.look.ended) > lookLifetime {
		b.look = b.gate.lookAt(ctx, b.files, b.deleted)
	}
	if err := b.look.unread[f.Through.Name]; err != nil {
		return fmt.Errorf("%s: %w: %s doesn't say what uses it: %w", f.Path(), ErrUnread, f.Through.Name, err)
	}
	info, exists := b.look.infos[f]
	if !exists {
		return nil
	}
	if f.IsSame != nil && !f.IsSame(info) {
		return fmt.Errorf("%s on %s was %w", f.Path(), f.Through.Name, ErrReplaced)
	}
	for _, u := range b.look.users[f] {
		if u.overlay == nil || !isGone(u.overlay) {
			return fmt.Errorf("%s is %w: %s", f.Path(), ErrInUse, u.clause)
		}
	}
	if why := b.look.doubts[f]; why != nil {
		return fmt.Errorf("%s: %w", f.Path(), why)
	}
	for _, v := range b.gate.Viewers {
		if err := b.look.unread[v.Name]; err != nil && f.Shared {
			return fmt.Errorf("%s: %w: %s doesn't say what uses it: %w", f.Path(), ErrUnread, v.Name, err)
		}
	}
	return nil
}

// Delete deletes a file of the batch, unless it is in use or no longer the file that was given up. It never sends a
// deletion for a missing disk or image, because the call might take effect late, when the file exists.
func (b *Batch) Delete(ctx context.Context, f *Target) error {
	host, isDisk := f.Through.Host, !f.isAuxiliary()
	if isDisk {
		if exists, err := b.lookAgain(ctx, f); err != nil || !exists {
			b.deleted[f] = err == nil
			return err
		}
	}
	if IsInstant(f.Path()) {
		err := host.DeleteSnapshot(ctx, f.Path())
		b.deleted[f] = err == nil
		return err
	}
	err := host.DeleteVolume(ctx, f.Pool, f.Name)
	if errors.Is(err, hypervisor.ErrState) && !TraitsOf(f.Pool).Files { // Only the storage knows of clones.
		return fmt.Errorf("%s is %w: %w", f.Path(), ErrInUse, err)
	}
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	if isDisk && err != nil { // It may be the pool that was missing for a moment.
		if _, err := host.GetVolume(ctx, f.Pool, f.Name); err == nil {
			return fmt.Errorf("%s is still there after its deletion", f.Path())
		} else if !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
	}
	b.deleted[f] = true
	return nil
}

// lookAgain checks a file just before its deletion. The look has compared it with the files of domains by its times,
// which proves nothing if it has changed since.
func (b *Batch) lookAgain(ctx context.Context, f *Target) (exists bool, err error) {
	if err := b.check(ctx, f, func(overlay *Target) bool { return b.deleted[overlay] }); err != nil {
		return false, err
	}
	now, err := b.look.statTargets(ctx, f.Through.Host, f)
	info, exists := now[f.Path()]
	if exists && info != b.look.infos[f] && !mutant.ComparePaths {
		err = fmt.Errorf("%s is %w: something is changing it", f.Path(), ErrInUse)
	}
	return exists, err
}
