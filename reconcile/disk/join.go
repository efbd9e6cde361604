package disk

import (
	"io"
	"slices"
)

// join returns a reader of parts, one after the other. A fragmented file has hundreds of thousands.
func join(parts []*io.SectionReader) *io.SectionReader {
	j, size := joined{parts: parts}, int64(0)
	for _, part := range parts {
		size += part.Size()
		j.ends = append(j.ends, size)
	}
	return io.NewSectionReader(j, 0, size)
}

type joined struct {
	parts []*io.SectionReader
	ends  []int64
}

// ReadAt implements io.ReaderAt.
func (j joined) ReadAt(p []byte, at int64) (n int, err error) {
	for i, _ := slices.BinarySearch(j.ends, at); n < len(p); i++ {
		if i == len(j.parts) {
			return n, io.EOF
		}
		left := j.ends[i] - at - int64(n)
		want := int(min(int64(len(p)-n), left))
		if got, err := j.parts[i].ReadAt(p[n:n+want], j.parts[i].Size()-left); got < want {
			return n + got, err
		}
		n += want
	}
	return n, nil
}
