package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/internal/qcow2"
)

// Rebase streams a qcow2 file with its backing path replaced, like qemu-img rebase -u. Both backing files must have the
// same content. No other byte changes or moves. It fails if the current backing path isn't from. Its errors wrap
// ErrFormat or come from r.
func Rebase(r io.Reader, from, to string) (io.Reader, error) {
	head := make([]byte, qcow2.HeaderBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("qcow2 header: %w", err)
	}
	h, err := qcow2.Parse(head)
	if err != nil || !h.HasValidClusterSize() {
		return nil, fmt.Errorf("%w: not a qcow2 file", ErrFormat)
	}
	rest := make([]byte, 1<<h.ClusterBits-len(head)) // the path is in the first cluster
	n, err := io.ReadFull(r, rest)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return nil, err
	}
	head = append(head, rest[:n]...)
	if err := replaceBacking(h, head, from, to); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return io.MultiReader(bytes.NewReader(head), r), nil
}

// replaceBacking replaces the backing path in a file's first cluster. A longer path may overwrite only zeros.
func replaceBacking(h qcow2.Header, head []byte, from, to string) error {
	at, length, size := h.BackingOffset, uint64(h.BackingLength), uint64(len(head))
	have, ok := h.BackingPath(head)
	if !ok || at < qcow2.HeaderBytesV2 || length > qcow2.MaxPath {
		return errors.New("it names no backing file")
	}
	if have != from {
		return fmt.Errorf("its backing file is %q, not %q", have, from)
	}
	room := max(length, uint64(len(to)))
	if len(to) > qcow2.MaxPath || room > size-at || len(bytes.Trim(head[at+length:at+room], "\x00")) > 0 {
		return fmt.Errorf("there is no room for %q", to)
	}
	h.BackingLength = uint32(len(to))
	copy(head, h.Encode())
	clear(head[at : at+room])
	copy(head[at:], to)
	return nil
}

// WithoutMarks streams a qcow2 file whose header says that its bitmaps are invalid. QEMU then ignores them.
func WithoutMarks(r io.Reader) (io.Reader, error) {
	const lastAutoclearByte = 95
	head := make([]byte, qcow2.HeaderBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("qcow2 header: %w", err)
	}
	if h, err := qcow2.Parse(head); err == nil && h.AutoclearFeatures&1 != 0 {
		head[lastAutoclearByte] &^= 1
	}
	return io.MultiReader(bytes.NewReader(head), r), nil
}
