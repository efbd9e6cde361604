package disk

import "fmt"

// HeaderWriter is a writer that keeps the first sector written to it, which is enough to identify an image.
type HeaderWriter struct{ kept []byte }

// Write never fails.
func (h *HeaderWriter) Write(p []byte) (int, error) {
	if missing := sector - len(h.kept); missing > 0 {
		h.kept = append(h.kept, p[:min(missing, len(p))]...)
	}
	return len(p), nil
}

// Inspect returns the virtual size of a qcow2 file, which must have no backing file. Its errors wrap ErrFormat.
func (h *HeaderWriter) Inspect() (int64, error) {
	header, err := inspectQcow2(h.kept)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return int64(header.Size), nil
}
