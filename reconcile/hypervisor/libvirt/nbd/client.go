// Package nbd is a client for the disks that QEMU serves with the Network Block Device protocol. A guest may have taken
// over its QEMU, so the client checks every length, and accepts no read that is partly answered. Begin at [Open].
package nbd

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Allocation is the context whose extents have the flag ReadsAsZero.
const Allocation = "base:allocation"

// Depth is the context whose flags say which file of a chain has an extent: 1 for the top one, and 0 for none.
const Depth = "qemu:allocation-depth"

// Bitmap returns the context of an exported bitmap, whose extents have the flag Dirty.
func Bitmap(name string) string { return "qemu:dirty-bitmap:" + name }

// These are the flags of extents.
const (
	Dirty       = 1
	ReadsAsZero = 2
)

const (
	requestMagic = 0x25609513

	commandRead   = 0
	commandWrite  = 1
	commandFlush  = 3
	commandCache  = 5
	commandZero   = 6
	commandStatus = 7

	// flagWhole keeps QEMU from looking for holes in a read. In the export of a backup job, it would take a block for
	// one that the guest discards at that moment.
	flagWhole = 1 << 2

	// maxRange is the most that one request without data covers.
	maxRange = 1 << 30
)

var (
	// ErrFailed is wrapped by all errors except ErrNoSpace.
	ErrFailed = errors.New("access to the disk through QEMU has failed")
	// ErrNoSpace means that the server's storage is full.
	ErrNoSpace = errors.New("no space left")

	// ErrRefused is an ErrFailed that the server has answered with, as it does if it can't read its file.
	ErrRefused = fmt.Errorf("%w", ErrFailed)

	errProtocol = errors.New("the server breaks the NBD protocol")

	be = binary.BigEndian
)

// Client is a connection to one export. Its calls wait for their answers, and concurrent ones are pipelined.
type Client struct {
	conn     io.ReadWriteCloser
	in       *bufio.Reader
	size     int64
	contexts map[string]uint32

	sending sync.Mutex

	mu      sync.Mutex
	sent    uint64
	pending map[uint64]*request
	broken  error
}

// request belongs to the receiver from when it is pending until done is closed.
type request struct {
	command        uint16
	offset, length int64
	data           []byte // to write, or the part of a read that is still to come
	context        uint32
	extents        []byte
	err            error
	done           chan struct{}
}

// Open selects an export, and the contexts for Extents. Closing conn ends the client and its calls.
func Open(conn io.ReadWriteCloser, export string, contexts ...string) (*Client, error) {
	c := &Client{
		conn: conn, in: bufio.NewReader(conn), size: -1, contexts: map[string]uint32{}, pending: map[uint64]*request{},
	}
	if err := c.negotiate(export, contexts); err != nil {
		return nil, fmt.Errorf("%w: open %s: %w", ErrFailed, export, unexpected(err))
	}
	go c.receive()
	return c, nil
}

// Size returns the bytes of the export.
func (c *Client) Size() int64 { return c.size }

// IsWaiting reports whether a request is unanswered.
func (c *Client) IsWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) > 0
}

// IsFlushing reports whether a flush is unanswered.
func (c *Client) IsFlushing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.pending {
		if r.command == commandFlush {
			return true
		}
	}
	return false
}

// ReadAt reads up to 32 MiB, which must lie within the export.
func (c *Client) ReadAt(p []byte, offset int64) (int, error) {
	return c.transfer(commandRead, p, offset)
}

// WriteAt writes up to 32 MiB.
func (c *Client) WriteAt(p []byte, offset int64) (int, error) {
	return c.transfer(commandWrite, p, offset)
}

func (c *Client) transfer(command uint16, p []byte, offset int64) (int, error) {
	if err := c.call(&request{command: command, offset: offset, length: int64(len(p)), data: p}); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Zero makes a range read as zeros. The server may leave a hole there.
func (c *Client) Zero(offset, length int64) (err error) {
	for end := offset + length; offset < end && err == nil; offset += maxRange {
		err = c.call(&request{command: commandZero, offset: offset, length: min(maxRange, end-offset)})
	}
	return err
}

// Flush makes the writes durable that have been answered.
func (c *Client) Flush() error { return c.call(&request{command: commandFlush}) }

// Cache has QEMU copy up to 32 MiB from the export's backing file into the export.
func (c *Client) Cache(offset, length int64) error {
	return c.call(&request{command: commandCache, offset: offset, length: length})
}

// Extents calls visit for consecutive extents that cover exactly the range.
func (c *Client) Extents(context string, offset, length int64, visit func(offset, length int64, flags uint32)) error {
	id, ok := c.contexts[context]
	if !ok {
		return fmt.Errorf("%w: it has no %s", ErrFailed, context)
	}
	for end := offset + length; offset < end; {
		r := request{command: commandStatus, offset: offset, length: min(maxRange, end-offset), context: id}
		if err := c.call(&r); err != nil {
			return err
		}
		for p := r.extents; len(p) >= 8 && offset < end && be.Uint32(p) > 0; p = p[8:] {
			n := min(int64(be.Uint32(p)), end-offset)
			visit(offset, n, be.Uint32(p[4:]))
			offset += n
		}
		if offset == r.offset {
			return fmt.Errorf("%w: no extent at byte %d", ErrFailed, offset)
		}
	}
	return nil
}

func (c *Client) call(r *request) error {
	var payload []byte
	var flags uint32
	r.done = make(chan struct{})
	switch r.command {
	case commandWrite:
		payload = r.data
	case commandRead:
		flags = flagWhole
	}
	c.mu.Lock()
	c.sent++
	cookie, err := c.sent, c.broken
	if err == nil {
		c.pending[cookie] = r
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	head := be.AppendUint32(be.AppendUint32(make([]byte, 0, 28), requestMagic), flags<<16|uint32(r.command))
	head = be.AppendUint32(be.AppendUint64(be.AppendUint64(head, cookie), uint64(r.offset)), uint32(r.length))
	c.sending.Lock()
	if _, err = c.conn.Write(head); err == nil && len(payload) > 0 {
		_, err = c.conn.Write(payload)
	}
	c.sending.Unlock()
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrFailed, err)
		_ = c.conn.Close() // The receiver then ends all requests.
	}
	if <-r.done; r.err != nil {
		return r.err
	}
	return err
}
