package uploads

import (
	"context"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The pace of Run.
const (
	rest     = time.Second // between two looks at the record
	maxRetry = 5 * time.Minute
)

// wanted returns the digests of the files that the record refers to.
func wanted(st state.State) map[string]bool {
	all := map[string]bool{}
	if st.Desired == nil || st.Level < state.LevelClients {
		return all
	}
	for i := range st.Desired.Spec.Images {
		all[spec.UploadDigest(st.Desired.Spec.Images[i].Location)] = true
	}
	for _, o := range st.Objects.All() {
		if o.Block.Instance == nil && isDigest(o.Attributes[Attribute]) {
			all[o.Attributes[Attribute]] = true
		}
	}
	delete(all, "")
	return all
}

// retry says when a file that could not be fetched is tried again.
type retry struct {
	at    time.Time
	delay time.Duration
}

// Run keeps the folder as the record says until ctx ends.
func (s *Store) Run(ctx context.Context) {
	retries := map[string]retry{}
	for {
		changes := s.Record.Changes()
		s.sweep()
		s.fetchMissing(ctx, retries)
		select {
		case <-time.After(rest):
		case <-ctx.Done():
			return
		}
		if len(retries) > 0 {
			continue
		}
		select {
		case <-changes:
		case <-ctx.Done():
			return
		}
	}
}

// fetchMissing fetches the missing files that are due, and notes failures in retries.
func (s *Store) fetchMissing(ctx context.Context, retries map[string]retry) {
	missing := wanted(s.Record.State())
	maps.DeleteFunc(missing, func(digest string, _ bool) bool { return s.Size(digest) > 0 })
	maps.DeleteFunc(retries, func(digest string, _ retry) bool { return !missing[digest] })
	for digest := range missing {
		last := retries[digest]
		if time.Now().Before(last.at) {
			continue
		}
		_, err := s.Path(ctx, digest)
		if err == nil || ctx.Err() != nil {
			continue
		}
		if last.delay > 0 { // The first try may come before the leader has put the file in its place.
			s.Log.Warn("this member lacks an uploaded image", "digest", digest, "error", err)
		}
		delay := min(max(2*last.delay, rest), maxRetry)
		retries[digest] = retry{time.Now().Add(delay), delay}
	}
}

// sweep removes the files that the record doesn't refer to.
func (s *Store) sweep() {
	s.files.Lock()
	defer s.files.Unlock()
	entries, _ := os.ReadDir(s.Dir) // none before the first file
	st := s.Record.State()
	if len(entries) == 0 || st.Index < s.floor || st.Desired == nil || st.Level < state.LevelClients {
		return
	}
	keep := wanted(st)
	for _, e := range entries {
		if digest := strings.Replace(e.Name(), "-", ":", 1); isDigest(digest) && !keep[digest] {
			if err := os.Remove(s.path(digest)); err != nil {
				s.Log.Warn("an uploaded image can't be removed", "error", err)
			}
		}
	}
}
