package transfer

import (
	"context"
	"fmt"
	"io"
	"runtime"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/budget"
)

// maxValue limits the size of one JSON value, including the space around it. Go can't preempt a memory copy, and a
// garbage collection that waits for a long copy stops every goroutine, raft's heartbeats included. So nothing that a
// caller can make large is copied in one go.
const maxValue = 4 << 20

// ReadAll reads a body of at most limit bytes; length is the announced size, or -1 if it is unknown. Memory is reserved
// as the body arrives, so a client can't tie it up by announcing much and sending little.
func (u *Upload) ReadAll(ctx context.Context, reserved *budget.Reservation, length, limit int64) ([]byte, error) {
	if length > limit {
		return nil, tooLargeError("the body of this request", limit)
	}
	if err := reserved.Check(max(0, length) * budget.CostOfBodyByte); err != nil {
		return nil, err
	}
	var pieces [][]byte
	var scan jsonScanner
	size := 0
	for ended := length == 0; !ended; {
		piece := make([]byte, min(max(size, 1<<10), PieceSize))
		n, err := io.ReadFull(u, piece)
		ended, size, pieces = err != nil, size+n, append(pieces, piece[:n])
		cost := int64(n)*budget.CostOfBodyByte + scan.countValues(piece[:n])*budget.CostOfBodyValue
		switch {
		case u.Err() != nil:
			return nil, u.Err()
		case int64(size) > limit:
			return nil, tooLargeError("the body of this request", limit)
		case scan.length > maxValue:
			return nil, tooLargeError("one value in the body of a request", maxValue)
		}
		if err := reserved.Grow(cost); err != nil {
			return nil, err
		}
	}
	if err := reserved.AwaitTurn(ctx); err != nil {
		return nil, err
	}
	body := make([]byte, 0, size)
	for _, piece := range pieces {
		body = append(body, piece...)
		runtime.Gosched() // this loop mostly copies, so it wouldn't be preempted otherwise
	}
	return body, nil
}

func tooLargeError(subject string, limit int64) error {
	size := fmt.Sprintf("%d MiB", limit>>20)
	if limit < 1<<20 {
		size = fmt.Sprintf("%d KiB", limit>>10)
	}
	return &wire.Error{Code: wire.CodeTooLarge, Message: fmt.Sprintf("%s may have %s at most", subject, size)}
}

// jsonScanner scans JSON piece by piece, just closely enough to find where values begin.
type jsonScanner struct {
	quoted, escaped bool
	length          int // bytes of the current value so far
}

// countValues returns how many values begin in the next piece.
func (s *jsonScanner) countValues(piece []byte) (count int64) {
	for _, b := range piece {
		s.length++
		switch {
		case s.escaped:
			s.escaped = false
		case b == '"':
			s.quoted = !s.quoted
		case s.quoted:
			s.escaped = b == '\\'
		case b == ',', b == '[', b == '{':
			count++
			s.length = 0
		}
	}
	return count
}
