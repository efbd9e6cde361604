package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// download returns the path of the file with the wanted checksum, and fetches it from url if necessary. A download in
// progress is a .partial file, which its writer locks and a later call resumes. The file gets its final name only when
// it is complete and verified.
func (s *Store) download(ctx context.Context, url string, want checksum, progress Progress) (string, error) {
	path := downloadPath(s.dir, want)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	s, partial, done, err := s.beginDownload(ctx, strings.TrimSuffix(path, ".image")+".partial")
	if err != nil {
		return "", err
	}
	defer done()
	if _, err := os.Stat(path); err == nil { // another process was quicker
		return path, nil
	}
	resumed, err := s.downloadWithRetries(ctx, url, partial, resumeOnRetry, progress)
	if err == nil {
		err = s.commitDownload(ctx, partial, path, want)
	}
	if errors.Is(err, ErrChecksum) && resumed {
		// The resumed part may belong to different content, so download once more from the start.
		if err = partial.Truncate(0); err == nil {
			_, err = s.downloadWithRetries(ctx, url, partial, resumeOnRetry, progress)
		}
		if err == nil {
			err = s.commitDownload(ctx, partial, path, want)
		}
	}
	if errors.Is(err, ErrChecksum) || errors.Is(err, ErrTooLarge) || errors.Is(err, errReserve) ||
		platform.IsErrno(err, syscall.ENOSPC) {
		_ = os.Remove(partial.Name()) // resuming it can't succeed
	}
	if platform.IsErrno(err, syscall.ENOSPC) {
		err = fmt.Errorf("no space left in %s for the image: %w", s.dir, err)
	}
	return path, err
}

// lockPartial opens and locks the partial file, waiting for any other process that holds it. If that process renames
// the file, a new one is opened.
func (s *Store) lockPartial(ctx context.Context, name string) (*os.File, error) {
	for {
		f, err := platform.OpenMovable(name)
		if err != nil {
			return nil, err
		}
		err = platform.TryLock(f)
		if err == nil && isSameFile(f, name) {
			return f, nil
		}
		f.Close()
		if err != nil && !errors.Is(err, platform.ErrLocked) {
			return nil, err
		}
		if err := loop.Sleep(ctx, s.opts.Backoff); err != nil {
			return nil, err
		}
	}
}

func isSameFile(f *os.File, name string) bool {
	mine, err := f.Stat()
	there, errThere := os.Stat(name)
	return err == nil && errThere == nil && os.SameFile(mine, there)
}

// retryMode determines whether an attempt keeps the bytes of earlier attempts.
type retryMode int

const (
	resumeOnRetry  retryMode = iota // a checksum will show whether the parts belong together
	restartOnRetry                  // there is no checksum, so each attempt starts from the beginning
)

// downloadWithRetries downloads url into partial. It retries after transient errors, and resets the count of failures
// whenever an attempt makes progress. It reports whether it resumed data left by an earlier call.
func (s *Store) downloadWithRetries(
	ctx context.Context, url string, partial *os.File, mode retryMode, progress Progress,
) (resumed bool, err error) {
	if s.tenant != "" {
		var cancel context.CancelFunc
		ctx, progress, cancel = withPace(ctx, "downloading", downloadTimeout, progress)
		defer cancel()
	}
	failures, furthest := 0, int64(-1)
	for {
		if mode == restartOnRetry {
			if err := partial.Truncate(0); err != nil {
				return false, err
			}
		}
		have, err := partial.Seek(0, io.SeekEnd)
		if err != nil {
			return resumed, err
		}
		if furthest < 0 {
			resumed = have > 0
		} else if have > furthest { // a server without ranges may send the same bytes for ever
			failures = 0
		}
		furthest = max(furthest, have)
		err = s.downloadRange(ctx, url, partial, have, progress)
		if err == nil || !isTransient(err) || ctx.Err() != nil {
			return resumed, err
		}
		failures++
		if failures >= s.opts.Attempts {
			return resumed, fmt.Errorf("after %d attempts: %w; %s", failures, err, adviseOtherSource)
		}
		if err := loop.Sleep(ctx, loop.Delay(failures, s.opts.Backoff, time.Hour)); err != nil {
			return resumed, err
		}
	}
}

// adviseOtherSource is the way out if an image can't be downloaded.
const adviseOtherSource = "give the image a source that has the file, which rebuilds no guest if its checksum stays"

// transientError marks an error that a retry may not repeat.
type transientError struct{ error }

func (t transientError) Unwrap() error { return t.error }

func isTransient(err error) bool {
	return errors.As(err, new(transientError)) && !errors.Is(err, ErrSource) && !errors.Is(err, errPlainRedirect)
}

// downloadRange requests the content from the offset have onwards, and appends it to partial.
func (s *Store) downloadRange(ctx context.Context, url string, partial *os.File, have int64, progress Progress) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(s.opts.Stall, func() { cancel(fmt.Errorf("nothing came for %s", s.opts.Stall)) })
	defer stall.Stop()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept-Encoding", "identity") // the checksum covers the file, not a transfer encoding of it
	if have > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", have))
	}
	resp, err := s.opts.Client.Do(req)
	if err != nil {
		return transientError{requestError(ctx, err)}
	}
	defer resp.Body.Close()
	have, total, err := s.checkResponse(resp, partial, have)
	if err != nil || resp.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return err
	}
	meter := &meter{ctx: ctx, done: have, total: total, progress: func(done, total int64) {
		stall.Reset(s.opts.Stall)
		progress.report(done, total)
	}}
	body := &bodyReader{r: io.LimitReader(resp.Body, s.opts.MaxBytes-have+1)}
	got, err := io.Copy(io.MultiWriter(&downloadGuard{s, have}, partial, meter), body)
	switch {
	case body.err != nil:
		return transientError{requestError(ctx, body.err)}
	case err != nil && context.Cause(ctx) != nil:
		return transientError{context.Cause(ctx)}
	case err != nil:
		return err
	case have+got > s.opts.MaxBytes:
		return s.tooLargeError(have + got)
	case total > 0 && have+got < total:
		return transientError{io.ErrUnexpectedEOF}
	}
	return nil
}

// requestError returns the error to report for a failed request, which is ctx's cause if ctx has ended. Otherwise it is
// err with the login removed from its URL, since net/http hides only the password.
func requestError(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = spec.WithoutLogins(failed.URL)
	}
	return err
}

// bodyReader remembers a read error, to distinguish a network failure from a disk failure.
type bodyReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (s *bodyReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// checkResponse checks a response, and returns the offset of its body and the total size, which is 0 if unknown. If the
// server ignored the Range header, the partial file is truncated.
func (s *Store) checkResponse(resp *http.Response, partial *os.File, have int64) (at, total int64, err error) {
	total = max(resp.ContentLength, 0)
	switch code := resp.StatusCode; {
	case code == http.StatusPartialContent:
		first, size, err := parseContentRange(resp.Header.Get("Content-Range"))
		if err != nil || first != have {
			wrongRange := fmt.Errorf("asked for bytes from %d, got range %q", have, resp.Header.Get("Content-Range"))
			return 0, 0, errors.Join(partial.Truncate(0), transientError{wrongRange})
		}
		at, total = have, size
	case code == http.StatusRequestedRangeNotSatisfiable && have > 0:
		// The partial file is either complete or too long. The checksum decides.
		return have, have, nil
	case code == http.StatusOK:
		if err := partial.Truncate(0); err != nil {
			return 0, 0, err
		}
		if _, err := partial.Seek(0, io.SeekStart); err != nil {
			return 0, 0, err
		}
	case code >= 500 || code == http.StatusTooManyRequests || code == http.StatusRequestTimeout:
		return 0, 0, transientError{fmt.Errorf("server says %s", resp.Status)}
	case code == http.StatusNotFound || code == http.StatusGone:
		return 0, 0, fmt.Errorf("%w: server says %s; %s", ErrImage, resp.Status, adviseOtherSource)
	default:
		return 0, 0, fmt.Errorf("%w: server says %s", ErrImage, resp.Status)
	}
	if total > s.opts.MaxBytes {
		return 0, 0, s.tooLargeError(total)
	}
	return at, total, s.checkDownload(total, max(0, total-at))
}

// parseContentRange reads "bytes FIRST-LAST/SIZE"; an unknown size is 0.
func parseContentRange(header string) (first, size int64, err error) {
	span, whole, _ := strings.Cut(strings.TrimPrefix(header, "bytes "), "/")
	begin, _, ok := strings.Cut(span, "-")
	if !ok {
		return 0, 0, fmt.Errorf("bad Content-Range %q", header)
	}
	if first, err = strconv.ParseInt(begin, 10, 64); err != nil {
		return 0, 0, err
	}
	if whole == "*" {
		return first, 0, nil
	}
	size, err = strconv.ParseInt(whole, 10, 64)
	return first, size, err
}

// commitDownload verifies a partial file and durably renames it to path.
func (s *Store) commitDownload(ctx context.Context, partial *os.File, path string, want checksum) error {
	size, err := partial.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if _, err := partial.Seek(0, io.SeekStart); err != nil {
		return err
	}
	digest, err := hashContent(ctx, partial, size, want, nil)
	if err != nil {
		return err
	}
	if err := partial.Sync(); err != nil {
		return err
	}
	if err := platform.Rename(partial.Name(), path); err != nil {
		return err
	}
	if err := platform.SyncDir(s.dir); err != nil {
		return err
	}
	if id, err := readFileVersion(partial); err == nil {
		s.cacheDigest(id, want, digest)
	}
	return nil
}
