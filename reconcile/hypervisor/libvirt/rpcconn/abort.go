package rpcconn

import (
	"encoding/binary"
	"io"
	"slices"
	"time"
)

// StreamAbortGrace is how long AbortStream and FinishStream wait for libvirtd's confirmation.
const StreamAbortGrace = 5 * time.Second

// openStream is a stream that libvirtd has opened and not yet ended.
type openStream struct {
	header []byte        // of the reply that opened it
	ended  chan struct{} // closed when libvirtd has ended it
}

// trackStream follows the life of the latest stream in the headers that libvirtd sends.
func (o *replyFirstReader) trackStream(header []byte) {
	field := func(offset int) uint32 { return binary.BigEndian.Uint32(header[offset:]) }
	if !streamProcedures[field(offsetProcedure)] || field(offsetStatus) == statusContinue {
		return
	}
	switch stream := o.stream.Load(); {
	case field(offsetType) == packetReply && field(offsetStatus) == statusOK:
		if o.lastEnded != field(offsetSerial) { // a stream's end can overtake the reply too
			o.stream.Store(&openStream{header: slices.Clone(header), ended: make(chan struct{})})
			select {
			case o.opened <- struct{}{}:
			default:
			}
		}
	case stream != nil && field(offsetSerial) == binary.BigEndian.Uint32(stream.header[offsetSerial:]):
		o.stream.Store(nil)
		close(stream.ended)
	default:
		o.lastEnded = field(offsetSerial)
	}
}

// AbortStream ends the open stream, if there is one, and waits for libvirtd to confirm that. The caller must then close
// the connection. If a connection ends while its stream has work left, libvirtd's main loop takes a lock that it holds
// already, and the whole daemon hangs until it is killed (seen with 11.3).
//
// The library neither sends nor receives from here on. It would mistake the confirmation for the end of the data.
func (c *Conn) AbortStream() {
	stream := c.packets.stream.Load()
	if stream == nil {
		return
	}
	if c.aborting.CompareAndSwap(false, true) {
		go c.sendAbort(stream)
		go c.discardInput()
	}
	c.awaitEnd(stream)
}

// FinishStream ends the open stream in good order, if there is one, and reports whether libvirtd has confirmed that.
// The library does so only for the streams to which it sends.
func (c *Conn) FinishStream() bool {
	stream := c.packets.stream.Load()
	if stream == nil {
		return true
	}
	go func() {
		if c.acquire(c.writing) {
			_, _ = c.Conn.Write(stream.lastPacket(statusOK)) // The reader notices a broken connection.
			<-c.writing
		}
	}()
	return c.awaitEnd(stream)
}

func (c *Conn) awaitEnd(stream *openStream) bool {
	timer := time.NewTimer(StreamAbortGrace)
	defer timer.Stop()
	select {
	case <-stream.ended:
		return true
	case <-c.done:
	case <-timer.C:
	}
	return false
}

func (s *openStream) lastPacket(status uint32) []byte {
	packet := slices.Clone(s.header)
	binary.BigEndian.PutUint32(packet, headerSize)
	binary.BigEndian.PutUint32(packet[offsetType:], packetStream)
	binary.BigEndian.PutUint32(packet[offsetStatus:], status)
	return packet
}

func (c *Conn) sendAbort(stream *openStream) {
	if c.acquire(c.writing) {
		_, _ = c.Conn.Write(stream.lastPacket(statusError)) // discardInput notices a broken connection
	}
}

// discardInput reads in place of the library, which may be stuck behind the stream's consumer.
func (c *Conn) discardInput() {
	if !c.acquire(c.reading) {
		return
	}
	_, err := io.Copy(io.Discard, c.packets)
	if err == nil {
		err = io.EOF
	}
	c.CloseWithError(err)
}

// acquire takes c.reading or c.writing. It returns false if the connection ends while it waits.
func (c *Conn) acquire(lock chan struct{}) bool {
	select {
	case lock <- struct{}{}:
		return true
	default:
	}
	select {
	case lock <- struct{}{}:
		return true
	case <-c.done:
		return false
	}
}

// readUnlessAborting reads for the library. During an abort it returns only when the connection has ended.
func (c *Conn) readUnlessAborting(p []byte) (int, error) {
	if c.acquire(c.reading) {
		n, err := c.packets.Read(p)
		<-c.reading
		if err != nil || !c.aborting.Load() {
			return n, err
		}
	}
	<-c.done
	return 0, io.ErrClosedPipe
}

// writeUnlessAborting writes for the library, which sends one packet at a time, in pieces. It holds c.writing from a
// packet's first byte to its last, so that an abort never lands inside one.
func (c *Conn) writeUnlessAborting(p []byte) (int, error) {
	if c.written.isBetweenPackets() && !c.acquire(c.writing) {
		return 0, c.Err()
	}
	n, err := c.Conn.Write(p)
	_ = c.written.check(p[:n]) // the library's packets are well-formed
	if c.written.isBetweenPackets() {
		<-c.writing
	}
	return n, err
}
