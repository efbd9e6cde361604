package console

import "io"

// handshake exchanges messages with a viewer or a display. After its first error it writes nothing, and reads zeros.
type handshake struct {
	peer io.ReadWriter
	err  error
}

func (h *handshake) read(n int) []byte {
	message := make([]byte, n)
	if h.err == nil {
		_, h.err = io.ReadFull(h.peer, message)
	}
	return message
}

func (h *handshake) write(message []byte) {
	if h.err == nil {
		_, h.err = h.peer.Write(message)
	}
}
