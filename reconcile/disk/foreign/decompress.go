package foreign

import (
	"bufio"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/mikelolasagasti/xz"
)

// ErrUnpack means that compressed data can't be read to its end.
var ErrUnpack = errors.New("it can't be unpacked")

// maxWindow is the most memory that a file may ask of its decoder, in bytes. xz -9 asks for a quarter of it.
const maxWindow = 256 << 20

// Decompress returns the content of r, which has one of the compressions of spec.Image. The content may be of any
// length. All errors, those of the reader too, wrap ErrUnpack.
func Decompress(r io.Reader, compression string) (io.ReadCloser, error) {
	if compression == "bz2" { // The decoder then always ends at two bytes that begin no stream.
		r = io.MultiReader(r, strings.NewReader("\x00\x00"))
	}
	packed := bufio.NewReaderSize(r, 256<<10)
	d := &decoder{}
	var err error
	switch compression {
	case "gz":
		d.content, err = newGzipMembers(packed)
	case "bz2":
		d.content = &bzip2Streams{content: bzip2.NewReader(packed), packed: packed}
	case "xz":
		d.content, err = xz.NewReader(packed, maxWindow)
	case "zst":
		d.content, err = zstd.NewReader(packed, zstd.WithDecoderMaxWindow(maxWindow),
			zstd.WithDecoderMaxMemory(maxWindow), zstd.WithDecoderConcurrency(1))
	default:
		err = fmt.Errorf("%q is no known compression", compression)
	}
	if err != nil {
		return nil, unpackError(err)
	}
	return d, nil
}

// decoder words the errors of the libraries.
type decoder struct{ content io.Reader }

// Read implements io.Reader.
func (d *decoder) Read(p []byte) (int, error) {
	n, err := d.content.Read(p)
	if err != nil && err != io.EOF {
		err = unpackError(err)
	}
	return n, err
}

// Close frees the decoder.
func (d *decoder) Close() error {
	if z, ok := d.content.(*zstd.Decoder); ok {
		z.Close()
	}
	return nil
}

func unpackError(err error) error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, xz.ErrBuf):
		return fmt.Errorf("%w: the file is cut off; copy or download it again", ErrUnpack)
	case errors.Is(err, xz.ErrMemlimit), errors.Is(err, zstd.ErrWindowSizeExceeded),
		errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return fmt.Errorf("%w: that takes more memory than the limit of %d MiB; unpack it yourself",
			ErrUnpack, maxWindow>>20)
	}
	return fmt.Errorf("%w: %w", ErrUnpack, err)
}
