package nbd

import (
	"errors"
	"fmt"
	"io"
)

const (
	simpleMagic = 0x67446698
	chunkMagic  = 0x668e33ef
	lastChunk   = 1

	chunkEmpty   = 0
	chunkData    = 1
	chunkHole    = 2
	chunkExtents = 5
	chunkError   = 1 << 15

	// maxChunkBytes limits chunks without data. QEMU sends at most 1 MiB of extents.
	maxChunkBytes = 2 << 20

	codeNoSpace = 28
)

// receive handles replies until the connection ends, and then fails the remaining requests.
func (c *Client) receive() {
	var err error
	for err == nil {
		err = c.receiveReply()
	}
	_ = c.conn.Close() // That wakes a call that is sending.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken = fmt.Errorf("%w: the connection has ended: %w", ErrFailed, unexpected(err))
	for _, r := range c.pending {
		r.err = c.broken
		close(r.done)
	}
	clear(c.pending)
}

// unexpected keeps callers from taking the end of the connection for the end of the disk.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (c *Client) take(n int) ([]byte, error) {
	p := make([]byte, n)
	_, err := io.ReadFull(c.in, p)
	return p, err
}

func (c *Client) receiveReply() error {
	head, err := c.take(16)
	if err != nil {
		return err
	}
	cookie := be.Uint64(head[8:])
	c.mu.Lock()
	r := c.pending[cookie]
	c.mu.Unlock()
	switch magic := be.Uint32(head); {
	case r == nil, magic != simpleMagic && magic != chunkMagic:
		return fmt.Errorf("%w: a reply to no request", errProtocol)
	case magic == chunkMagic:
		if err := c.receiveChunk(r, be.Uint16(head[6:])); err != nil || be.Uint16(head[4:])&lastChunk == 0 {
			return err
		}
	case be.Uint32(head[4:]) != 0:
		r.fail(be.Uint32(head[4:]), nil)
	}
	if r.command == commandRead && r.err == nil && len(r.data) > 0 {
		return fmt.Errorf("%w: a read lacks %d bytes", errProtocol, len(r.data))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pending, cookie)
	close(r.done)
	return nil
}

func (c *Client) receiveChunk(r *request, kind uint16) error {
	word, err := c.take(4)
	if err != nil {
		return err
	}
	length, data := int64(be.Uint32(word)), int64(0)
	if kind == chunkData && length > 8 {
		length, data = 8, length-8
	}
	if length > maxChunkBytes {
		return fmt.Errorf("%w: a chunk of %d bytes", errProtocol, length)
	}
	var part []byte
	body, err := c.take(int(length))
	switch {
	case err != nil, kind == chunkEmpty:
	case data > 0:
		if part, err = r.nextPart(be.Uint64(body), data); err == nil {
			_, err = io.ReadFull(c.in, part)
		}
	case kind == chunkHole && length == 12:
		part, err = r.nextPart(be.Uint64(body), int64(be.Uint32(body[8:])))
		clear(part)
	case kind == chunkExtents && length >= 4:
		if be.Uint32(body) == r.context {
			r.extents = body[4:]
		}
	case kind&chunkError != 0 && length >= 6:
		r.fail(be.Uint32(body), body[6:min(length, 6+int64(be.Uint16(body[4:])), 200)])
	default:
		err = fmt.Errorf("%w: a chunk of type %d", errProtocol, kind)
	}
	return err
}

// nextPart returns where a chunk of a read belongs. The protocol allows any order, but QEMU's is ascending, and to
// insist on that rules out gaps and overlaps.
func (r *request) nextPart(offset uint64, length int64) (part []byte, err error) {
	left := int64(len(r.data))
	if r.command != commandRead || int64(offset) != r.offset+r.length-left || length > left {
		return nil, fmt.Errorf("%w: data that wasn't asked for", errProtocol)
	}
	part, r.data = r.data[:length], r.data[length:]
	return part, nil
}

func (r *request) fail(code uint32, message []byte) {
	r.err = fmt.Errorf("%w: error %d at byte %d: %q", ErrRefused, code, r.offset, message)
	if code == codeNoSpace {
		r.err = fmt.Errorf("%w at byte %d of the disk", ErrNoSpace, r.offset)
	}
}
