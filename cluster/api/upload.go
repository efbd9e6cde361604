package api

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// A client that stalls would keep memory from others, so bodies and answers have to move on piece by piece.
const (
	pieceSize  = 64 << 10
	pieceWait  = 20 * time.Second
	uploadWait = 10 * time.Minute // for a whole body
	drainPause = 2 * time.Second  // in the rest of a refused body
	drainWait  = 30 * time.Second // for all of that
	maxDrained = 2 * maxSpecBody
)

// upload is the body of a request, which fails when it comes too slowly. Only time that is spent waiting for the
// client counts. The goroutine that forwards a request may read it while the handler closes it.
type upload struct {
	body     io.Reader
	control  *http.ResponseController
	throttle *throttle

	mu       sync.Mutex
	err      error         // that ended it, io.EOF included
	unasked  bool          // the client sends nothing before the first Read
	total    int64         // of the pieces before the present one
	received int           // of the present piece
	waited   time.Duration // for the present piece
	patience time.Duration // for each piece
	left     time.Duration // for all of the rest
}

func newUpload(w http.ResponseWriter, r *http.Request, t *throttle) *upload {
	u := &upload{
		body: r.Body, control: http.NewResponseController(w), patience: pieceWait, left: uploadWait,
		throttle: t, unasked: strings.EqualFold(r.Header.Get("Expect"), "100-continue"),
	}
	if r.ContentLength == 0 {
		u.err = io.EOF
	}
	return u
}

// Read reads on. Its errors, other than io.EOF, are what the request is to be answered with.
func (u *upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil {
		return 0, u.err
	}
	begun := time.Now()
	_ = u.control.SetReadDeadline(begun.Add(min(u.patience-u.waited, u.left))) // only connections have deadlines
	n, err := u.body.Read(p)
	took := time.Since(begun)
	u.unasked, u.received, u.waited, u.left = false, u.received+n, u.waited+took, u.left-took
	switch {
	case err == nil, err == io.EOF:
		u.err = err
		_ = u.control.SetReadDeadline(time.Time{}) // or it would end the request's context later
	case errors.Is(err, os.ErrDeadlineExceeded):
		u.err = &wire.Error{Code: CodeTooSlow, Message: "the body of the request comes too slowly", Detail: []string{
			fmt.Sprintf("Nothing was changed. %d KiB may take %s, all of it %s.", pieceSize>>10, pieceWait, uploadWait),
		}}
	default:
		u.err = &wire.Error{Code: CodeInvalid, Message: "the body of the request broke off: " + err.Error()}
	}
	if u.received >= pieceSize {
		u.nextPiece()
	}
	return n, u.err
}

func (u *upload) nextPiece() {
	if u.total += int64(u.received); u.total > unthrottled {
		time.Sleep(u.throttle.pause(time.Now(), u.received))
		runtime.Gosched() // a machine that can't keep up with the rate never has to rest
	}
	u.received, u.waited = 0, 0
}

// Close does nothing, so that the rest can still be drained.
func (u *upload) Close() error { return nil }

// failure returns why the body couldn't be read, nil when nothing went wrong.
func (u *upload) failure() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == io.EOF {
		return nil
	}
	return u.err
}

// drain throws the rest of the body away, and ends all reading. Many clients don't look at an answer while they send:
// in place of a refusal they would see a broken pipe over HTTP/1.1, and a reset stream over HTTP/2.
func (u *upload) drain() {
	u.mu.Lock()
	coming := u.err == nil && !u.unasked
	u.waited, u.patience, u.left = 0, drainPause, drainWait
	u.mu.Unlock()
	if coming {
		_, _ = io.CopyN(io.Discard, u, maxDrained) // the answer is the same however this ends
	}
	u.abandon()
}

// abandon ends all reading of a body that hasn't ended by itself.
func (u *upload) abandon() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		u.err = http.ErrBodyReadAfterClose
		_ = u.control.SetReadDeadline(time.Now().Add(drainPause)) // net/http looks for the rest too
	}
}
