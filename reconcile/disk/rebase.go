package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	qcow2BackingLen = 16   // offset of the length of the backing file's path
	qcow2MaxPath    = 1023 // maximum length of that path in bytes
)

// Rebase streams a qcow2 file with its backing path replaced, like qemu-img rebase -u. Both backing files must have the
// same content. No other byte changes or moves. It fails if the current backing path isn't from. Its errors wrap
// ErrFormat or come from r.
func Rebase(r io.Reader, from, to string) (io.Reader, error) {
	head := make([]byte, qcow2HeadV2)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("qcow2 header: %w", err)
	}
	bits := binary.BigEndian.Uint32(head[qcow2ClusterBits:])
	if !bytes.HasPrefix(head, []byte(qcow2Magic)) || bits < 9 || bits > 21 {
		return nil, fmt.Errorf("%w: not a qcow2 file", ErrFormat)
	}
	rest := make([]byte, 1<<bits-len(head)) // the path is in the first cluster
	n, err := io.ReadFull(r, rest)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return nil, err
	}
	head = append(head, rest[:n]...)
	if err := replaceBacking(head, from, to); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return io.MultiReader(bytes.NewReader(head), r), nil
}

// replaceBacking replaces the backing path in a file's first cluster. A longer path may overwrite only zeros.
func replaceBacking(head []byte, from, to string) error {
	at, length := binary.BigEndian.Uint64(head[qcow2Backing:]), uint64(binary.BigEndian.Uint32(head[qcow2BackingLen:]))
	size := uint64(len(head))
	if at < qcow2HeadV2 || length > qcow2MaxPath || at > size || length > size-at {
		return errors.New("it names no backing file")
	}
	if have := string(head[at : at+length]); have != from {
		return fmt.Errorf("its backing file is %q, not %q", have, from)
	}
	room := max(length, uint64(len(to)))
	if len(to) > qcow2MaxPath || room > size-at || len(bytes.Trim(head[at+length:at+room], "\x00")) > 0 {
		return fmt.Errorf("there is no room for %q", to)
	}
	clear(head[at : at+room])
	copy(head[at:], to)
	binary.BigEndian.PutUint32(head[qcow2BackingLen:], uint32(len(to)))
	return nil
}
