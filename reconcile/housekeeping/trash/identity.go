package trash

import (
	"context"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// The names that novaplan gives are unique. A found disk has a name that its owner may give to another file, so the
// trash records its identity.

// clockTolerance is how far the clock of a host's storage may be ahead of the record's.
const clockTolerance = time.Minute

// isStillGivenUp reports whether a file is unchanged since it went to the trash.
// Without a recorded identity, the file must not have changed in any way since.
func isStillGivenUp(trash *state.Trash, file string, now hypervisor.FileInfo) bool {
	if id, known := trash.IdentityOf(file); known {
		return id.Bytes == now.Bytes && id.Modified == disk.VersionOf(file, now)
	}
	if !hypervisor.TypeOf(file).Traits().WriteTimes {
		return strings.HasPrefix(disk.NameOf(file), "np-") // Only a unique name proves it.
	}
	return time.Unix(0, now.Changed).Before(trash.At.Add(clockTolerance))
}

// isStillBase is isStillGivenUp for a base, which may change as long as its guest stands on it.
func isStillBase(st state.State, trash *state.Trash, now hypervisor.FileInfo) bool {
	return st.MayHaveWritten(trash, time.Unix(0, now.Modified).Add(-clockTolerance))
}

// IdentifyFresh records the identities of the found files that an operation has just moved to the trash, or has
// left there after using them. before is the record from before its end.
func (b *Bin) IdentifyFresh(ctx context.Context, before state.State, id string) {
	returning := before.ComesBack()
	err := b.identifyTrash(ctx, func(trash *state.Trash) []state.FileIdentity {
		if by := returning(trash); trash.Operation != id && (by == nil || by.ID != id) {
			return nil
		}
		return b.readIdentities(ctx, trash, func(string, hypervisor.FileInfo) bool { return true })
	})
	if err != nil {
		b.Log.Warn("files in the trash are not identified yet", "operation", id, "error", err)
	}
}

// IdentifyOlder records the identities that are missing after a crash or an upgrade, or because a host was down.
func (b *Bin) IdentifyOlder(ctx context.Context) error {
	seen := b.LastObservation()
	return b.identifyTrash(ctx, func(trash *state.Trash) []state.FileIdentity {
		if o := seen.Hosts[trash.Host]; o == nil || !o.Reachable || trash.Doubted {
			return nil
		}
		return b.readIdentities(ctx, trash, func(file string, now hypervisor.FileInfo) bool {
			return isStillGivenUp(trash, file, now)
		})
	})
}

func (b *Bin) identifyTrash(ctx context.Context, read func(*state.Trash) []state.FileIdentity) error {
	st := b.Record.State()
	var commands []state.Command
	for _, trash := range st.Trash.All() {
		if files := read(trash); len(files) > 0 {
			commands = append(commands, state.Command{IdentifyTrash: &state.IdentifyTrash{Trash: trash.ID, Files: files}})
		}
	}
	return commit.All(ctx, b.Record, commands)
}

// readIdentities reads the identities that an entry lacks, of those files that isGivenUp accepts.
func (b *Bin) readIdentities(
	ctx context.Context, trash *state.Trash, isGivenUp func(string, hypervisor.FileInfo) bool,
) (ids []state.FileIdentity) {
	var paths []string
	for _, d := range trash.Files() {
		if _, known := trash.IdentityOf(d.Path); d.Found && !known {
			paths = append(paths, d.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	h, err := b.Open(ctx, trash.Host)
	if err != nil {
		return nil
	}
	infos, err := timed.Wrap(h, b.Limits).StatFiles(ctx, paths)
	if err != nil {
		b.Log.Info("files in the trash can't be identified yet", "of", string(trash.Instance), "error", err)
	}
	for _, file := range paths {
		if info, exists := infos[file]; exists && isGivenUp(file, info) {
			ids = append(ids, state.FileIdentity{Path: file, Bytes: info.Bytes, Modified: disk.VersionOf(file, info)})
		}
	}
	return ids
}
