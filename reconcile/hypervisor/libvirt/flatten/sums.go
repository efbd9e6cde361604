package flatten

import (
	"bytes"
	"crypto/sha256"
	"io"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Sum returns the checksums that a host would compute for the disk; see hypervisor.Ranges.SumRange.
func (r *Reader) Sum(s hypervisor.Summed) (sums []hypervisor.PieceSum, _ error) {
	const head = hypervisor.HeadBytes
	ranges, unit := s.Units()
	data := make([]byte, unit)
	for _, within := range ranges {
		for at := within.Offset; at < min(within.End(), r.size); at += unit {
			if has, err := r.mayHaveData(at, unit); err != nil {
				return nil, err
			} else if !has {
				continue
			}
			n, err := r.ReadAt(data, at)
			if clear(data[n:]); err != nil && err != io.EOF {
				return nil, err
			}
			piece := hypervisor.PieceSum{Range: hypervisor.Range{Offset: at, Length: unit}}
			switch {
			case data[0] == 0 && bytes.Equal(data[1:], data[:unit-1]):
				continue
			case at == 0:
				rest := sha256.Sum256(data[head:])
				piece.Sum = sha256.Sum256(slices.Concat(data[:head], rest[:]))
			default:
				piece.Sum = sha256.Sum256(data)
			}
			sums = append(sums, piece)
		}
	}
	return sums, nil
}

// mayHaveData reports whether any file has a table for some of a range.
func (r *Reader) mayHaveData(offset, length int64) (bool, error) {
	for n, c := range r.copies {
		if c.End <= offset || offset+length <= c.Offset {
			continue
		}
		f, err := r.open(n)
		if err != nil {
			return false, err
		}
		for at := offset - offset%f.tableSpan(); at < min(offset+length, f.size); at += f.tableSpan() {
			if table, err := r.findTable(f, at); table != 0 || err != nil {
				return true, err
			}
		}
	}
	return false, nil
}
