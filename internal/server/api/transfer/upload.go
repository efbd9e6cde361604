package transfer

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

	"golang.org/x/time/rate"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Bodies and responses must advance by PieceSize bytes every PieceWait, because a stalled client would tie up memory.
const (
	PieceSize  = 64 << 10
	PieceWait  = 20 * time.Second
	uploadWait = 10 * time.Minute // limit for a whole body
	imageWait  = 6 * time.Hour    // limit for the whole of a disk image, which also gets a second for each MiB
	drainPause = 2 * time.Second  // limit for each piece of a refused body
	drainWait  = 30 * time.Second // limit for all of a refused body
	maxDrained = 512 << 20        // bytes of a refused body: twice the largest spec that the API accepts
)

// Upload is a request body that fails if it arrives too slowly. Only time spent waiting for the client counts. The
// goroutine that forwards a request may read it while the handler drains it.
type Upload struct {
	body     io.Reader
	control  *http.ResponseController
	throttle *rate.Limiter

	mu             sync.Mutex
	err            error         // the error that ended reading, including io.EOF
	awaitsContinue bool          // the client waits for 100 Continue, which the first Read sends
	total          int64         // bytes in the earlier pieces
	received       int           // bytes in the current piece
	waited         time.Duration // time spent waiting for the current piece
	pieceLimit     time.Duration // time allowed for each piece
	limit          time.Duration // time allowed for the whole body
	left           time.Duration // time allowed for the rest of the body
}

// NewUpload wraps the body of r. The caller must call Drain before the handler returns.
func NewUpload(w http.ResponseWriter, r *http.Request, t *rate.Limiter) *Upload {
	u := &Upload{
		body: r.Body, control: http.NewResponseController(w), pieceLimit: PieceWait,
		limit: uploadWait, left: uploadWait,
		throttle: t, awaitsContinue: strings.EqualFold(r.Header.Get("Expect"), "100-continue"),
	}
	if r.ContentLength == 0 {
		u.err = io.EOF
	}
	return u
}

// ExpectImage allows the time that a disk image may take. Call it before the first Read.
func (u *Upload) ExpectImage() { u.limit, u.left = imageWait, imageWait }

// Read implements io.Reader. Errors other than io.EOF are suitable as the response to the request.
func (u *Upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil {
		return 0, u.err
	}
	begun := time.Now()
	_ = u.control.SetReadDeadline(begun.Add(min(u.pieceLimit-u.waited, u.left))) // only connections have deadlines
	n, err := u.body.Read(p)
	took := time.Since(begun)
	u.awaitsContinue, u.received, u.waited, u.left = false, u.received+n, u.waited+took, u.left-took
	switch {
	case err == nil, err == io.EOF:
		u.err = err
		_ = u.control.SetReadDeadline(time.Time{}) // an expired deadline would cancel the request's context
	case errors.Is(err, os.ErrDeadlineExceeded):
		u.err = &wire.Error{
			Code: wire.CodeTooSlow, Message: "the body of the request comes too slowly", Detail: []string{
				fmt.Sprintf("Nothing was changed. %d KiB may take %s, all of it %s.",
					PieceSize>>10, PieceWait, u.limit.Round(time.Second)),
			},
		}
	default:
		u.err = &wire.Error{Code: wire.CodeInvalid, Message: "the body of the request broke off: " + err.Error()}
	}
	if u.received >= PieceSize {
		u.nextPiece()
	}
	return n, u.err
}

func (u *Upload) nextPiece() {
	if u.limit >= imageWait {
		earned := time.Duration(u.received) * time.Second >> 20
		u.limit, u.left = u.limit+earned, u.left+earned
	}
	u.total += int64(u.received)
	if u.total > unthrottled {
		throttle(u.throttle, u.received)
		runtime.Gosched() // a machine that is slower than the rate never sleeps above
	}
	u.received, u.waited = 0, 0
}

// Close does nothing, so that the rest can still be drained.
func (u *Upload) Close() error { return nil }

// Err returns the error that ended reading, or nil if there was none or it was io.EOF.
func (u *Upload) Err() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == io.EOF {
		return nil
	}
	return u.err
}

// Drain discards the rest of the body and ends all reading. Many clients don't read the response while they send.
// Instead of a refusal they would see a broken pipe over HTTP/1.1, or a reset stream over HTTP/2.
func (u *Upload) Drain() {
	u.mu.Lock()
	coming := u.err == nil && !u.awaitsContinue
	u.waited, u.pieceLimit, u.left = 0, drainPause, drainWait
	u.mu.Unlock()
	if coming {
		_, _ = io.CopyN(io.Discard, u, maxDrained) // the response doesn't depend on the outcome
	}
	u.abandon()
}

// abandon ends all reading of a body that hasn't ended by itself.
func (u *Upload) abandon() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		u.err = http.ErrBodyReadAfterClose
		_ = u.control.SetReadDeadline(time.Now().Add(drainPause)) // net/http tries to read the rest too
	}
}
