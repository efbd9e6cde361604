package rpcconn

import (
	"encoding/binary"
	"io"
)

// StreamOpened returns a channel that gets a value when libvirtd opens a stream. It holds one at most.
func (c *Conn) StreamOpened() <-chan struct{} { return c.packets.opened }

// SendToStream copies r into the open stream until either ends. The library only receives from a domain's channel.
func (c *Conn) SendToStream(r io.Reader) error {
	packet := make([]byte, headerSize+readBufferSize)
	for {
		n, err := r.Read(packet[headerSize:])
		if n > 0 {
			if err := c.sendData(packet[:headerSize+n]); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
	}
}

// sendData fills in the header of a packet of the open stream, and sends the packet.
func (c *Conn) sendData(packet []byte) error {
	stream := c.packets.stream.Load()
	if stream == nil || !c.acquire(c.writing) {
		return io.ErrClosedPipe
	}
	defer func() { <-c.writing }()
	copy(packet, stream.header)
	binary.BigEndian.PutUint32(packet, uint32(len(packet)))
	binary.BigEndian.PutUint32(packet[offsetType:], packetStream)
	binary.BigEndian.PutUint32(packet[offsetStatus:], statusContinue)
	_, err := c.Conn.Write(packet)
	return err
}
