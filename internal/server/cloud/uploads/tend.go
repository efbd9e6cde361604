package uploads

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/spec"
)

// The pace of Run.
const (
	rest     = time.Second     // between two looks at the record
	maxRetry = 5 * time.Minute // also the longest time between two sweeps
)

// wanted returns the digests of the files that the record refers to. The value is false for a local image,
// which may never have been uploaded because the members have it at its path.
func wanted(st state.State) map[string]bool {
	all := inForce(st)
	note := func(b state.BuiltFrom) {
		image := spec.Image{Address: b.Image, Location: b.Source, Digest: b.Digest}
		if _, has := all[b.Digest]; !has && b.Source != spec.SnapshotLocation && IsLocal(&image) {
			all[b.Digest] = false
		}
	}
	noteGuest := func(in *state.Instance) {
		note(in.BuiltFrom())
		for _, d := range in.Setup.OrNone().Drives {
			note(d.Medium)
		}
	}
	for _, in := range st.Instances.All() {
		noteGuest(in)
	}
	for _, s := range st.Shelved.All() {
		noteGuest(&s.Instance)
	}
	for _, trash := range st.Trash.All() {
		if trash.Was != nil {
			noteGuest(trash.Was)
		}
	}
	for _, s := range st.Snapshots.All() {
		if s.Guest != nil && s.Guest.Root != nil {
			note(s.Guest.Root.From)
		}
	}
	return all
}

// inForce is wanted without the local images that only disks still come from.
func inForce(st state.State) map[string]bool {
	all := map[string]bool{}
	if st.Desired == nil {
		return all
	}
	files := st.NeededFiles()
	for i := range files {
		if IsLocal(&files[i]) {
			all[files[i].Content()] = false
		}
	}
	for i := range files {
		all[spec.UploadDigest(files[i].Location)] = true
	}
	for _, o := range st.Objects.All() {
		if o.Block.Instance == nil && isDigest(o.Attributes[Attribute]) {
			all[o.Attributes[Attribute]] = true
		}
	}
	delete(all, "")
	return all
}

// IsLocal reports whether an image is a file of the host stack whose content is known.
func IsLocal(image *spec.Image) bool {
	return !spec.IsURL(image.Location) && !image.IsUpload() && image.Address.Tenant() == "" &&
		isDigest(image.Content()) && !spec.IsStandIn(image.Content())
}

// retry says when a file that could not be fetched is tried again.
type retry struct {
	at       time.Time
	failures int
}

// Run keeps the folder as the record says until ctx ends.
func (s *Store) Run(ctx context.Context) {
	defer s.end()
	retries := map[string]retry{}
	for {
		changes := s.Record.Changes()
		s.sweep()
		s.dropIdleParcels()
		s.fetchMissing(ctx, retries)
		if len(retries) == 0 {
			task.Report(ctx, nil)
		}
		if loop.Sleep(ctx, rest) != nil {
			return
		}
		wait := maxRetry
		for _, r := range retries {
			wait = min(wait, time.Until(r.at))
		}
		select {
		case <-changes:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// fetchMissing fetches the missing files that are due, and notes failures in retries.
func (s *Store) fetchMissing(ctx context.Context, retries map[string]retry) {
	missing := wanted(s.Record.State())
	maps.DeleteFunc(missing, func(digest string, _ bool) bool { return s.Size(digest) > 0 })
	maps.DeleteFunc(retries, func(digest string, _ retry) bool {
		_, lacks := missing[digest]
		return !lacks
	})
	for digest, certain := range missing {
		last := retries[digest]
		if time.Now().Before(last.at) {
			continue
		}
		_, err := s.Path(ctx, digest)
		if err == nil || ctx.Err() != nil {
			continue
		}
		if last.failures > 0 && certain { // The first try may come before the leader has put the file in its place.
			s.Log.Warn("this member lacks an uploaded image", "digest", digest, "error", err)
			task.Report(ctx, fmt.Errorf("the uploaded image %s is missing: %w", digest, err))
		}
		failures := last.failures + 1
		retries[digest] = retry{time.Now().Add(loop.Delay(failures, rest, maxRetry)), failures}
	}
}

// sweep removes the files that the record doesn't refer to, and that aren't expected.
func (s *Store) sweep() {
	s.files.Lock()
	defer s.files.Unlock()
	entries, _ := os.ReadDir(s.Dir) // none before the first file
	st := s.Record.State()
	if len(entries) == 0 || st.Index < s.floor || st.Desired == nil {
		return
	}
	keep, applied := wanted(st), inForce(st)
	for _, e := range entries {
		name, isMark := strings.CutPrefix(e.Name(), markPrefix)
		digest := strings.Replace(name, "-", ":", 1)
		_, named := keep[digest]
		_, arrived := applied[digest] // Until then a mark stays, because the last disk may go first.
		if !isDigest(digest) || named && !isMark || !arrived && s.isExpected(st, digest) && !s.hasServed(st, digest) {
			continue
		}
		if err := os.Remove(filepath.Join(s.Dir, e.Name())); err != nil {
			s.Log.Warn("an uploaded image can't be removed", "error", err)
		}
	}
}
