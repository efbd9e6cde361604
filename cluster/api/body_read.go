package api

import (
	"context"
	"io"
	"reflect"
	"runtime"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxValue bounds one value of JSON, with the space around it. Go can't interrupt the copying of memory, and a garbage
// collection that waits for a long copy stops every goroutine, heartbeats included. So nothing that a caller can make
// large is copied in one go.
const maxValue = 4 << 20

// readBody reads a body of at most limit bytes, of which length were announced (-1: not known). Memory is reserved as
// the body arrives, so announcing much and sending little keeps nothing from anybody.
func (c *call) readBody(ctx context.Context, length, limit int64) error {
	if length > limit {
		return bodyTooLarge("the body of this request", limit)
	}
	if err := c.reserved.check(max(0, length) * costOfBodyByte); err != nil {
		return err
	}
	var pieces [][]byte
	var scan jsonScan
	size := 0
	for ended := length == 0; !ended; {
		piece := make([]byte, min(max(size, 1<<10), pieceSize))
		n, err := io.ReadFull(c.upload, piece)
		ended, size, pieces = err != nil, size+n, append(pieces, piece[:n])
		cost := int64(n)*costOfBodyByte + scan.values(piece[:n])*costOfBodyValue
		switch {
		case c.upload.failure() != nil:
			return c.upload.failure()
		case int64(size) > limit:
			return bodyTooLarge("the body of this request", limit)
		case scan.length > maxValue:
			return bodyTooLarge("one value in the body of a request", maxValue)
		}
		if err := c.reserved.grow(cost); err != nil {
			return err
		}
	}
	if err := c.reserved.awaitTurn(ctx); err != nil {
		return err
	}
	c.body = make([]byte, 0, size)
	for _, piece := range pieces {
		c.body = append(c.body, piece...)
		runtime.Gosched() // this loop does little but copy, so nothing else would interrupt it
	}
	return nil
}

func bodyTooLarge(what string, limit int64) error {
	return &wire.Error{Code: CodeTooLarge, Message: what + " may have " + mebibytes(limit) + " at most"}
}

// jsonScan follows JSON piece by piece, just enough to tell where values begin.
type jsonScan struct {
	quoted, escaped bool
	length          int // of the present value so far
}

// values returns how many values begin in the next piece.
func (s *jsonScan) values(piece []byte) (count int64) {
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

// decodeBody fills the Body of a route's input, if it has one, and reserves the work on a spec in it. This isn't left
// to huma, which takes fields in any spelling and copies a body several times.
func (h *Handler) decodeBody(ctx context.Context, input any) error {
	body := reflect.ValueOf(input).Elem().FieldByName("Body")
	if !body.IsValid() {
		return nil
	}
	c := callOf(ctx)
	found := h.bodies.unmarshal(c.body, body.Addr().Interface())
	c.body = nil
	if len(found) > 0 {
		return unfit(found)
	}
	for _, field := range reflect.Indirect(body).Fields() {
		if field.Type() == reflect.TypeFor[*wire.Spec]() {
			return h.reservePlan(ctx, field.Interface().(*wire.Spec))
		}
	}
	return nil
}
