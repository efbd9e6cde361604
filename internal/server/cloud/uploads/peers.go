package uploads

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/disk"
)

// Protocol names the connections on which members exchange files. Only members can open one.
const Protocol = "novaplan-images/1"

// The pace of a copy between members. At full speed it would leave no network for raft's heartbeats.
const (
	fastestCopy = 64 << 20 // bytes per second
	slowestCopy = 1 << 20
	stallLimit  = 30 * time.Second
)

// Handler answers the other members.
func (s *Store) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{digest}", s.serveFile)
	mux.HandleFunc("POST /{digest}", s.serveHold)
	mux.HandleFunc("PUT /lookup", s.serveLookup)
	return mux
}

// serveFile sends a file that this member has.
func (s *Store) serveFile(w http.ResponseWriter, r *http.Request) {
	digest := r.PathValue("digest")
	size := s.Size(digest)
	if size == 0 {
		http.Error(w, "it doesn't have the file", http.StatusNotFound)
		return
	}
	f, err := os.Open(s.path(digest))
	if err != nil {
		http.Error(w, "it can't read the file", http.StatusInternalServerError)
		return
	}
	defer f.Close()
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	const piece = 1 << 20
	for control := http.NewResponseController(w); ; {
		next := time.Now().Add(piece * time.Second / fastestCopy)
		_ = control.SetWriteDeadline(time.Now().Add(stallLimit)) // only connections have deadlines
		if _, err := io.CopyN(w, f, piece); err != nil {
			return // The other side sees whether that was the end.
		}
		time.Sleep(time.Until(next))
	}
}

// serveHold makes this member hold a file that the record refers to at the request's index, or that is expected.
func (s *Store) serveHold(w http.ResponseWriter, r *http.Request) {
	index, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64)
	if err == nil {
		err = s.Record.Wait(r.Context(), index)
	}
	if err == nil && r.URL.Query().Has("expected") && isDigest(r.PathValue("digest")) {
		err = s.expect(r.PathValue("digest"))
	}
	if err == nil {
		_, err = s.Path(r.Context(), r.PathValue("digest"))
	}
	if err == nil {
		_, err = s.holds(r.PathValue("digest"))
	}
	switch {
	case errors.Is(err, ErrNoSpace):
		http.Error(w, "", http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// ask sends a request to a member. The caller must close the body.
func (s *Store) ask(ctx context.Context, m Member, method, path string, body io.Reader) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+m.Address+"/"+path, body) // Dial brings the TLS.
	if err != nil {
		return nil, err
	}
	answer, err := s.client.Do(r)
	if err != nil || answer.StatusCode == http.StatusOK {
		return answer, err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusInsufficientStorage {
		return nil, ErrNoSpace
	}
	why, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<10))
	return nil, errors.New(strings.TrimSpace(string(why)))
}

// spread returns once a majority of the voters hold a file that this member has. The others fetch it by themselves.
func (s *Store) spread(ctx context.Context, digest string, size int64, query string) error {
	members, err := s.Members(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*stallLimit+time.Duration(size/slowestCopy)*time.Second)
	defer cancel()
	path := digest + "?index=" + strconv.FormatUint(s.Record.State().Index, 10) + query
	voters, results := 0, make(chan error, len(members))
	for _, m := range members {
		if !m.Voter {
			continue
		}
		if voters++; m.Self {
			results <- nil
			continue
		}
		go func() {
			answer, err := s.ask(ctx, m, http.MethodPost, path, nil)
			if err != nil {
				results <- fmt.Errorf("%s: %w", m.Name, err)
				return
			}
			_ = answer.Body.Close()
			results <- nil
		}()
	}
	var failed []error
	for answered := range voters {
		if err := <-results; err != nil {
			failed = append(failed, err)
		} else if answered+1-len(failed) > voters/2 {
			return nil
		}
	}
	return fmt.Errorf("only %d of %d members have the file: %w", voters-len(failed), voters, errors.Join(failed...))
}

// Path returns the path of a file that the record refers to. If this member lacks it, it is fetched from another.
func (s *Store) Path(ctx context.Context, digest string) (string, error) {
	if s.Size(digest) > 0 {
		return s.path(digest), nil
	}
	unlock, err := s.fetching.Lock(ctx, digest)
	if err != nil {
		return "", err
	}
	defer unlock()
	if s.Size(digest) == 0 { // Otherwise the last holder of the lock has fetched the file.
		st := s.Record.State()
		if _, named := wanted(st)[digest]; !named && !(isDigest(digest) && s.isExpected(st, digest)) {
			return "", errors.New("no image refers to the uploaded file")
		}
		err = s.fetch(ctx, digest)
	}
	return s.path(digest), err
}

// fetch copies a file from the first member that has it intact.
func (s *Store) fetch(ctx context.Context, digest string) error {
	members, err := s.Members(ctx)
	if err != nil || s.Size(digest) > 0 {
		return err
	}
	failed := []error{errors.New("no member gave the uploaded file")}
	for _, m := range members {
		if m.Self {
			continue
		}
		if err = s.fetchFrom(ctx, m, digest); err == nil {
			return nil
		}
		failed = append(failed, fmt.Errorf("%s: %w", m.Name, err))
	}
	return errors.Join(failed...)
}

func (s *Store) fetchFrom(ctx context.Context, m Member, digest string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(stallLimit, cancel)
	defer stalled.Stop()
	answer, err := s.ask(ctx, m, http.MethodGet, digest, nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	f, err := s.newPartial()
	if err != nil {
		return err
	}
	defer dropPartial(f)
	if err := s.checkSpace(answer.ContentLength); err != nil {
		return err
	}
	sum := sha256.New()
	to := io.MultiWriter(&guardedFile{store: s, file: f}, sum, postponer{stalled})
	size, err := io.Copy(to, answer.Body)
	if err != nil {
		return err
	}
	if !disk.IsParcelOf(f, size, fmt.Sprintf("sha256:%x", sum.Sum(nil)), digest) {
		return errors.New("its copy is damaged")
	}
	return s.install(f, digest)
}

// postponer restarts a timer with every write.
type postponer struct{ timer *time.Timer }

// Write implements io.Writer.
func (p postponer) Write(data []byte) (int, error) {
	p.timer.Reset(stallLimit)
	return len(data), nil
}
