package flatten

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Reader reads any part of the disk that a chain makes up. It isn't safe for concurrent use.
type Reader struct {
	size   int64
	copies []hypervisor.OpenCopy
	opened []*openFile // nil until a copy is needed
	tables map[tableKey][]byte
}

type openFile struct {
	file
	from anywhere
	l1   []run
}

type tableKey struct {
	of *openFile
	at int64
}

// mostTables is how many clusters of tables a Reader keeps. They usually take 64 KiB each.
const mostTables = 512

// NewReader returns the disk of a size that files make up, the newest first.
func NewReader(size int64, copies []hypervisor.OpenCopy) *Reader {
	return &Reader{size: size, copies: copies, opened: make([]*openFile, len(copies)), tables: map[tableKey][]byte{}}
}

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, offset int64) (int, error) {
	inside := p[:max(0, min(int64(len(p)), r.size-offset))]
	if err := r.readBelow(0, inside, offset); err != nil {
		return 0, err
	}
	if len(inside) < len(p) {
		return len(inside), io.EOF
	}
	return len(p), nil
}

// readBelow fills p from the n-th file and those below it.
func (r *Reader) readBelow(n int, p []byte, offset int64) error {
	for n < len(r.copies) && (r.copies[n].End <= offset || offset+int64(len(p)) <= r.copies[n].Offset) {
		n++
	}
	if n == len(r.copies) || len(p) == 0 {
		clear(p)
		return nil
	}
	f, err := r.open(n)
	for len(p) > 0 && err == nil {
		piece := p[:min(int64(len(p)), f.cluster-offset%f.cluster)]
		var cluster []byte
		if cluster, err = r.readCluster(f, offset-offset%f.cluster); cluster != nil {
			copy(piece, cluster[offset%f.cluster:])
		} else if err == nil {
			err = r.readBelow(n+1, piece, offset)
		}
		p, offset = p[len(piece):], offset+int64(len(piece))
	}
	return err
}

func (r *Reader) open(n int) (_ *openFile, err error) {
	if r.opened[n] == nil {
		f := &openFile{file: file{disk: &Disk{size: r.size}}}
		f.from.r, err = r.copies[n].Open()
		if err == nil {
			f.l1, err = f.readHeader(&f.from)
		}
		if err != nil {
			return nil, err
		}
		r.opened[n] = f
	}
	return r.opened[n], nil
}

// readCluster returns the cluster at an offset of the disk, or nil if the file lacks it.
func (r *Reader) readCluster(f *openFile, offset int64) ([]byte, error) {
	if offset >= f.size {
		return nil, nil
	}
	at, err := r.findTable(f, offset)
	if at == 0 || err != nil {
		return nil, err
	}
	l2, err := r.readTable(f, at)
	if err != nil {
		return nil, err
	}
	data, isZeros := f.parseEntry(l2[8*(offset/f.cluster%(f.cluster/8)):], offset)
	if isZeros {
		return zeros[:f.cluster], nil
	} else if data.length == 0 {
		return nil, nil
	}
	p, err := f.read(data.at, int(data.length))
	if err != nil || data.kind == plainClusters {
		return p, err
	}
	if p, err = f.unpack(p); err != nil {
		return nil, fmt.Errorf("%w: the compressed cluster at %d: %v", ErrFormat, data.at, err)
	}
	return p, nil
}

// findTable returns where a file has the L2 table for an offset of the disk, or 0.
func (r *Reader) findTable(f *openFile, offset int64) (int64, error) {
	perTable, table := f.cluster/8, offset/f.tableSpan()
	l1, err := r.readTable(f, f.l1[table/perTable].at)
	if err != nil {
		return 0, err
	}
	return int64(binary.BigEndian.Uint64(l1[8*(table%perTable):]) & qcow2.OffsetMask), nil
}

func (r *Reader) readTable(f *openFile, at int64) ([]byte, error) {
	if table, ok := r.tables[tableKey{f, at}]; ok {
		return table, nil
	}
	table, err := f.read(at, int(f.cluster))
	if err != nil {
		return nil, err
	}
	if len(r.tables) == mostTables {
		clear(r.tables)
	}
	r.tables[tableKey{f, at}] = append([]byte(nil), table...)
	return r.tables[tableKey{f, at}], nil
}

func (f *openFile) read(at int64, n int) ([]byte, error) {
	p, err := f.from.read(at, n)
	if err == nil && f.from.hasEndedAt(at) {
		err = fmt.Errorf("%w: it ends before the cluster at %d", ErrFormat, at)
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}
