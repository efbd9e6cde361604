package rpcconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	headerSize    = 28       // bytes, length word included
	maxPacketSize = 64 << 20 // bytes; libvirt's own limit is 32 MiB and a little
)

var errNotLibvirt = errors.New("what answers there is not libvirtd")

// frameReader reads from a connection and fails if the data isn't framed as libvirt packets.
type frameReader struct {
	r      io.Reader
	frames frameGuard
}

func (f *frameReader) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if wrong := f.frames.check(p[:n]); wrong != nil {
		return 0, wrong
	}
	return n, err
}

// frameGuard checks the length word of each packet in a byte stream, however the stream is split into reads. A peer
// that isn't libvirtd, such as a web or ssh server, fails on its first four bytes.
type frameGuard struct {
	word [4]byte
	have int   // bytes of word received so far
	left int64 // bytes of the current packet still to come
}

func (g *frameGuard) check(p []byte) error {
	for len(p) > 0 {
		if g.left > 0 {
			skip := min(g.left, int64(len(p)))
			g.left -= skip
			p = p[skip:]
			continue
		}
		n := copy(g.word[g.have:], p)
		g.have += n
		p = p[n:]
		if g.have < len(g.word) {
			return nil
		}
		size := binary.BigEndian.Uint32(g.word[:])
		if size < headerSize || size > maxPacketSize {
			return fmt.Errorf("%w: it sent a packet of %d bytes (%q)", errNotLibvirt, size, g.word[:])
		}
		g.have, g.left = 0, int64(size)-int64(len(g.word))
	}
	return nil
}

func (g *frameGuard) isBetweenPackets() bool { return g.have == 0 && g.left == 0 }
