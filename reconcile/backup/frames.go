package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"

	"github.com/klauspost/compress/zstd"
)

// A streamed file is in Zstandard's seekable format: independent frames, and at the end a table of their lengths that
// any decoder skips. So several cores can compress it, and any part of it can be read.

const (
	frameBytes = 1 << 20 // of content, in each frame but the last

	skippableMagic = 0x184d2a5e
	seekableMagic  = 0x8f92eab1
	tableHead      = 8
	tableEntry     = 8
	tableFoot      = 9

	// mostCompressors is how many cores one file may keep busy. That is enough for 10 Gbit/s.
	mostCompressors = 8
)

var le = binary.LittleEndian

// compressing has an element for each frame that the process is compressing. From four cores on, one stays free.
var compressing = make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, min(runtime.GOMAXPROCS(0), 3)))

// frameWriter compresses to w. After an error, frames may still be compressed, but w gets no more.
type frameWriter struct {
	w       io.Writer
	filling *frame
	queue   []*frame // the oldest first
	table   []byte
}

type frame struct {
	encoder       *zstd.Encoder
	plain, packed []byte
	done          chan struct{}
}

func (z *frameWriter) Write(p []byte) (done int, err error) {
	for done < len(p) && err == nil {
		if z.filling == nil {
			z.filling, err = z.idleFrame()
			if err != nil {
				break
			}
		}
		n := min(len(p)-done, frameBytes-len(z.filling.plain))
		z.filling.plain, done = append(z.filling.plain, p[done:done+n]...), done+n
		if len(z.filling.plain) == frameBytes {
			z.compress()
		}
	}
	return done, err
}

// idleFrame returns a new frame, or the oldest once that is written.
func (z *frameWriter) idleFrame() (*frame, error) {
	if len(z.queue) > min(cap(compressing), mostCompressors) {
		return z.writeOldest()
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(frameBytes),
		zstd.WithEncoderConcurrency(1))
	return &frame{encoder: encoder, done: make(chan struct{}, 1)}, err
}

func (z *frameWriter) compress() {
	f := z.filling
	z.filling, z.queue = nil, append(z.queue, f)
	go func() {
		compressing <- struct{}{}
		f.packed = f.encoder.EncodeAll(f.plain, f.packed[:0])
		<-compressing
		f.done <- struct{}{}
	}()
}

func (z *frameWriter) writeOldest() (*frame, error) {
	f := z.queue[0]
	<-f.done
	z.table = le.AppendUint32(le.AppendUint32(z.table, uint32(len(f.packed))), uint32(len(f.plain)))
	z.queue, f.plain = z.queue[1:], f.plain[:0]
	_, err := z.w.Write(f.packed)
	return f, err
}

// Close writes the last frames and the table.
func (z *frameWriter) Close() error {
	if z.filling != nil {
		z.compress()
	}
	for len(z.queue) > 0 {
		if _, err := z.writeOldest(); err != nil {
			return err
		}
	}
	end := le.AppendUint32(le.AppendUint32(nil, skippableMagic), uint32(len(z.table)+tableFoot))
	end = le.AppendUint32(append(end, z.table...), uint32(len(z.table)/tableEntry))
	_, err := z.w.Write(le.AppendUint32(append(end, 0), seekableMagic))
	return err
}

// ErrNoTable means that a file can be read only from its start, because it is one frame.
var ErrNoTable = fmt.Errorf("%w: an earlier release has written it as one piece", errors.ErrUnsupported)

// framesOf returns the blocks of a streamed file whose content has that many bytes. Each frame has a checksum.
func framesOf(ctx context.Context, name string, f Ranges, size int64) (func(n int64) ([]byte, error), error) {
	frames := (size + frameBytes - 1) / frameBytes
	length := tableHead + frames*tableEntry + tableFoot
	var table bytes.Buffer
	if length <= f.Bytes {
		if err := f.Get(ctx, f.Bytes-length, length, &table); err != nil {
			return nil, err
		}
	}
	if !bytes.HasSuffix(table.Bytes(), le.AppendUint32(append(le.AppendUint32(nil, uint32(frames)), 0), seekableMagic)) {
		return nil, fmt.Errorf("%s: %w", name, ErrNoTable)
	}
	starts := make([]int64, frames+1)
	for n := range frames {
		starts[n+1] = starts[n] + int64(le.Uint32(table.Bytes()[tableHead+n*tableEntry:]))
	}
	if starts[frames]+length != f.Bytes {
		return nil, fmt.Errorf("%w: the table of %s doesn't fit its length", ErrDamaged, name)
	}
	return func(n int64) ([]byte, error) {
		var packed bytes.Buffer
		if err := f.Get(ctx, starts[n], min(starts[n+1]-starts[n], 2*frameBytes), &packed); err != nil {
			return nil, err
		}
		plain := bytes.NewBuffer(make([]byte, 0, frameBytes))
		err := unpack(name, &packed, plain, min(frameBytes, size-n*frameBytes))
		return plain.Bytes(), err
	}, nil
}
