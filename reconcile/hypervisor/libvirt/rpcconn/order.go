package rpcconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync/atomic"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// These are the byte offsets of the fields in a packet's header, counted from its length word.
const (
	offsetProcedure = 12
	offsetType      = 16
	offsetSerial    = 20
	offsetStatus    = 24
)

// These are the packet types that matter here, and the statuses.
const (
	packetReply    = 1
	packetStream   = 3
	statusOK       = 0
	statusError    = 1
	statusContinue = 2
)

// streamProcedures are the numbers of the driver's calls that open a stream: console, upload, download and channel.
var streamProcedures = map[uint32]bool{201: true, 208: true, 209: true, 296: true}

// maxHeldBytes limits the bytes of a stream that are held back. libvirtd sends packets of 256 KiB, and its reply
// follows after a few of them at most.
const maxHeldBytes = 16 << 20

// rememberedSerials is for how many calls a stream is remembered, so that a connection can carry any number of them.
const rememberedSerials = 64

var errStreamUnopened = errors.New("libvirtd streams without having answered the call")

// replyFirstReader reorders packets so that the reply to a call precedes the call's stream, as the RPC library
// requires. libvirtd doesn't guarantee that order: a worker opens the stream, the main loop starts sending its data,
// and the worker's reply may follow later. The library treats the first packet as the reply, so it would drop that
// data, mistake the real reply for the end of the stream, and hang when more data arrives.
//
// It also drops what follows the end of a stream, such as a second error. The library deadlocks if a packet arrives
// while the call is returning, and closing the connection doesn't free it.
type replyFirstReader struct {
	r       io.Reader
	next    []byte            // bytes to return before reading any more
	left    int               // bytes of the current packet that are still to be passed on from r
	release []byte            // held packets, to follow the current one
	replied map[uint32]bool   // streams, by serial, whose call was answered
	ended   map[uint32]bool   // streams, by serial, of which the library reads no more
	held    map[uint32][]byte // stream packets that wait for their call's reply, by serial
	onReply func()            // called for each reply to a call that opens a stream

	stream    atomic.Pointer[openStream] // nil if none is open
	opened    chan struct{}              // gets a value when one opens
	lastEnded uint32                     // serial of the last stream that ended without being open
}

func newReplyFirstReader(r io.Reader, opened func()) *replyFirstReader {
	return &replyFirstReader{
		r: r, replied: map[uint32]bool{}, ended: map[uint32]bool{}, held: map[uint32][]byte{},
		onReply: opened, opened: make(chan struct{}, 1),
	}
}

func (o *replyFirstReader) Read(p []byte) (int, error) {
	for len(o.next) == 0 && o.left == 0 {
		if err := o.advance(); err != nil {
			return 0, err
		}
	}
	if len(o.next) > 0 {
		n := copy(p, o.next)
		o.next = o.next[n:]
		return n, nil
	}
	n, err := o.r.Read(p[:min(len(p), o.left)])
	o.left -= n
	return n, err
}

// advance begins the next packet, holds it back or drops it.
func (o *replyFirstReader) advance() error {
	if len(o.release) > 0 {
		o.next, o.release = o.release, nil
		return nil
	}
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(o.r, header); err != nil {
		return err
	}
	o.trackStream(header)
	size := int(binary.BigEndian.Uint32(header)) // checked by frameGuard
	serial := binary.BigEndian.Uint32(header[offsetSerial:])
	switch binary.BigEndian.Uint32(header[offsetType:]) {
	case packetStream:
		if o.ended[serial] {
			_, err := io.CopyN(io.Discard, o.r, int64(size-headerSize))
			return err
		}
		if size == headerSize || binary.BigEndian.Uint32(header[offsetStatus:]) != statusContinue {
			o.ended[serial] = true
		}
		if !o.replied[serial] {
			return o.hold(serial, header, size-headerSize)
		}
	case packetReply:
		if streamProcedures[binary.BigEndian.Uint32(header[offsetProcedure:])] {
			o.handleReply(serial, binary.BigEndian.Uint32(header[offsetStatus:]))
		}
	}
	if isError(header) {
		var err error
		o.next, err = o.readPacket(header, size-headerSize)
		return err
	}
	o.next, o.left = header, size-headerSize
	return nil
}

func isError(header []byte) bool {
	return binary.BigEndian.Uint32(header[offsetStatus:]) == statusError
}

// readPacket reads a payload of that size and returns the whole packet. It annotates the payload of an error.
func (o *replyFirstReader) readPacket(header []byte, size int) ([]byte, error) {
	packet := append(header, make([]byte, size)...)
	if _, err := io.ReadFull(o.r, packet[headerSize:]); err != nil {
		return nil, err
	}
	if isError(header) {
		reply.Annotate(binary.BigEndian.Uint32(header[offsetProcedure:]), packet[headerSize:])
	}
	return packet, nil
}

func (o *replyFirstReader) hold(serial uint32, header []byte, size int) error {
	if len(o.held[serial])+size > maxHeldBytes {
		return fmt.Errorf("%w: more than %d bytes", errStreamUnopened, maxHeldBytes)
	}
	packet, err := o.readPacket(header, size)
	o.held[serial] = append(o.held[serial], packet...)
	return err
}

// handleReply releases a stream's held packets after a successful reply. After an error reply they have no reader and
// are dropped.
func (o *replyFirstReader) handleReply(serial, status uint32) {
	if status == statusOK {
		o.release = o.held[serial]
	} else {
		o.ended[serial] = true
	}
	delete(o.held, serial)
	o.replied[serial] = true
	isPast := func(other uint32, _ bool) bool { return int32(serial-other) > rememberedSerials }
	maps.DeleteFunc(o.replied, isPast)
	maps.DeleteFunc(o.ended, isPast)
	o.onReply()
}
