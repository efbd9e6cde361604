package reconcile

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// The names that novaplan gives are unique. A found disk has a name that its owner may give to another file, so the
// trash records its identity.

// clockTolerance is how far the clock of a host's storage may be ahead of the record's.
const clockTolerance = time.Minute

// isStillGivenUp reports whether a found file is the one that an entry of the trash was given, with the same content.
// Without a recorded identity, the file must not have changed in any way since.
func isStillGivenUp(trash *state.Trash, file string, now hypervisor.FileInfo) bool {
	if id, known := trash.IdentityOf(file); known {
		return id.Bytes == now.Bytes && id.Modified == now.Modified
	}
	return time.Unix(0, now.Changed).Before(trash.At.Add(clockTolerance))
}

// identifyTrash records the identities of the found files in the trash that have none. ended is the ID of an operation
// that has just ended, to which it is limited, or "". A host that doesn't answer is asked again by the next
// housekeeping.
func (c *Controller) identifyTrash(ctx context.Context, ended string) error {
	st, seen := c.rec.State(), c.LastObservation()
	if st.Level < state.LevelIdentity {
		return nil
	}
	var commands []state.Command
	for _, trash := range st.Trash.All() {
		if ended != "" && trash.Operation != ended || trash.Doubted {
			continue
		}
		if ended == "" && (seen.Hosts[trash.Host] == nil || !seen.Hosts[trash.Host].Reachable) {
			continue
		}
		if files := c.readIdentities(ctx, trash, ended != ""); len(files) > 0 {
			commands = append(commands, state.Command{IdentifyTrash: &state.IdentifyTrash{Trash: trash.ID, Files: files}})
		}
	}
	return commit.All(ctx, c.rec, commands)
}

// readIdentities reads the identities that an entry lacks. Unless the entry is fresh, it omits the files that have
// changed since they were given up.
func (c *Controller) readIdentities(ctx context.Context, trash *state.Trash, fresh bool) (ids []state.FileIdentity) {
	var paths []string
	for _, d := range trash.Files() {
		if _, known := trash.IdentityOf(d.Path); d.Found && !known {
			paths = append(paths, d.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	h, err := c.hosts.Host(ctx, trash.Host)
	if err != nil {
		return nil
	}
	infos, err := operation.Timed(h, c.opts.Times).StatFiles(ctx, paths)
	if err != nil {
		c.log.Info("files in the trash can't be identified yet", "of", string(trash.Instance), "error", err)
	}
	for _, file := range paths {
		if info, exists := infos[file]; exists && (fresh || isStillGivenUp(trash, file, info)) {
			ids = append(ids, state.FileIdentity{Path: file, Bytes: info.Bytes, Modified: info.Modified})
		}
	}
	return ids
}
