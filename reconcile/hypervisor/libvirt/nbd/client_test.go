package nbd

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

// script is a server whose bytes are fixed. It holds its replies back until the first request.
type script struct {
	handshake, replies io.Reader
	asked              chan struct{}
	received           int
}

func (s *script) Read(p []byte) (int, error) {
	if n, _ := s.handshake.Read(p); n > 0 {
		return n, nil
	}
	if s.replies == nil {
		return 0, io.EOF
	}
	<-s.asked
	return s.replies.Read(p)
}

func (s *script) Write(p []byte) (int, error) {
	s.received += len(p)
	if be.Uint32(p) == requestMagic && be.Uint64(p[8:]) == 1 {
		close(s.asked)
		if be.Uint32(p[4:]) == commandRead {
			return 0, errors.New("a read without flags lets the server guess at holes")
		}
	}
	return len(p), nil
}

func (*script) Close() error { return nil }

func words(all ...uint32) (p []byte) {
	for _, w := range all {
		p = be.AppendUint32(p, w)
	}
	return p
}

func handshake() []byte {
	reply := func(option, kind uint32, body string) []byte {
		return appendText(append(be.AppendUint64(nil, optionReplyMagic), words(option, kind)...), body)
	}
	return slices.Concat([]byte(greeting+"\x00\x01"), reply(optionStructured, replyDone, ""),
		reply(optionContexts, replyContext, "\x00\x00\x00\x07"+Allocation), reply(optionContexts, replyDone, ""),
		reply(optionGo, replyInfo, string(words(0, 0, 8<<16))), reply(optionGo, replyDone, ""))
}

func chunk(flags, kind uint32, body ...uint32) []byte {
	return appendText(words(chunkMagic, flags<<16|kind, 0, 1), string(words(body...)))
}

func answering(t *testing.T, replies ...[]byte) *Client {
	s := &script{bytes.NewReader(handshake()), bytes.NewReader(slices.Concat(replies...)), make(chan struct{}), 0}
	c, err := Open(s, "vda", Allocation)
	if err != nil || c.Size() != 8 {
		t.Fatal(c, err)
	}
	return c
}

func TestOnlyAWholeReadSucceeds(t *testing.T) {
	first, hole := chunk(0, chunkData, 0, 0, 42), chunk(lastChunk, chunkHole, 0, 4, 4)
	p := words(1, 1)
	if _, err := answering(t, first, hole).ReadAt(p, 0); err != nil || !bytes.Equal(p, words(42, 0)) {
		t.Errorf("read %x: %v", p, err)
	}
	for name, replies := range map[string][][]byte{
		"cut off":  {first},
		"short":    {first, chunk(lastChunk, chunkEmpty)},
		"gap":      {hole},
		"overlap":  {first, chunk(lastChunk, chunkData, 0, 0, 42)},
		"too long": {chunk(lastChunk, chunkData, 0, 0, 1, 2, 3)},
		"no data":  {words(simpleMagic, 0, 0, 1)},
		"error":    {first, chunk(0, chunkError|1, 5, 0), hole},
	} {
		if _, err := answering(t, replies...).ReadAt(p, 0); !errors.Is(err, ErrFailed) || errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestExtentsAreOfTheContextAndWithinTheRange(t *testing.T) {
	var got []int64
	c := answering(t, chunk(0, chunkExtents, 7, 2, 0, 99, 3), chunk(lastChunk, chunkExtents, 6, 8, 1))
	err := c.Extents(Allocation, 0, 8, func(at, n int64, flags uint32) { got = append(got, at, n, int64(flags)) })
	if err != nil || !slices.Equal(got, []int64{0, 2, 0, 2, 6, 3}) {
		t.Error(got, err)
	}
}

func TestAnotherKindOfServerGetsNothing(t *testing.T) {
	s := &script{handshake: bytes.NewReader([]byte(`{"QMP": {"version": {}}}`))}
	if _, err := Open(s, "vda"); err == nil || s.received > 0 {
		t.Error(s.received, err)
	}
}

func FuzzServer(f *testing.F) {
	f.Add(handshake())
	f.Add(chunk(lastChunk, chunkData, 0, 0, 1, 2))
	f.Add(chunk(lastChunk, chunkExtents, 7, 8, 0))
	f.Fuzz(func(t *testing.T, sent []byte) {
		_, _ = Open(&script{handshake: bytes.NewReader(sent)}, "vda")
		_, _ = answering(t, sent).ReadAt(make([]byte, 8), 0)
		var covered int64
		err := answering(t, sent).Extents(Allocation, 0, 8, func(_, n int64, _ uint32) { covered += n })
		if err == nil && covered != 8 {
			t.Errorf("the extents cover %d bytes", covered)
		}
	})
}
