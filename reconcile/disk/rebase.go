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
	return editHeader(r, func(h qcow2.Header, head []byte) error { return replaceBacking(h, head, from, to) })
}

// editHeader streams a qcow2 file whose first cluster edit has changed.
func editHeader(r io.Reader, edit func(h qcow2.Header, head []byte) error) (io.Reader, error) {
	head := make([]byte, qcow2.HeaderBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("qcow2 header: %w", err)
	}
	h, err := qcow2.Parse(head)
	if err != nil || !h.HasValidClusterSize() {
		return nil, fmt.Errorf("%w: not a qcow2 file", ErrFormat)
	}
	rest := make([]byte, 1<<h.ClusterBits-len(head))
	n, err := io.ReadFull(r, rest)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return nil, err
	}
	head = append(head, rest[:n]...)
	if err := edit(h, head); err != nil {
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

// WithoutMarks streams a qcow2 file whose header no longer names any bitmaps. Their few clusters stay, unused.
func WithoutMarks(r io.Reader) (io.Reader, error) {
	return editHeader(r, func(h qcow2.Header, head []byte) error {
		var kept []byte
		at := int(h.Length)
		for kind, data := range h.Extensions(head) {
			end := min(len(head), at+8+(len(data)+7)&^7)
			if kind != qcow2.BitmapsExtension {
				kept = append(kept, head[at:end]...)
			}
			at = end
		}
		if at > int(h.Length) {
			clear(head[h.Length:at])
			copy(head[h.Length:], kept)
		}
		h.AutoclearFeatures &^= 1 // It says that the bitmaps are valid.
		copy(head, h.Encode())
		return nil
	})
}
