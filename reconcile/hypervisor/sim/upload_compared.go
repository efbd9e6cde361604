package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// UploadCompared implements hypervisor.Storage. A real host doesn't truncate a longer file, which then compares
// unequal. The simulator does truncate, so it checks the previous length instead.
func (c *conn) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	sent, there := crc32.NewIEEE(), crc32.NewIEEE()
	isFile, from := pool.Type().Traits().Files, r
	if isFile { // Hashing whole devices would take most of a simulation's time.
		from = io.TeeReader(r, sent)
	}
	before, err := c.upload(ctx, pool, name, from, size, progress)
	if err != nil {
		return err
	}
	if n, err := io.CopyN(io.Discard, r, 1); n > 0 {
		return fmt.Errorf("volume %s: the source goes on after %d bytes", name, size)
	} else if !errors.Is(err, io.EOF) {
		return fmt.Errorf("volume %s: %w", name, err)
	}
	if !isFile {
		return nil
	}
	if err := c.DownloadVolume(ctx, pool, name, there, nil); err != nil {
		return err
	}
	if before > size || !bytes.Equal(sent.Sum(nil), there.Sum(nil)) {
		return fmt.Errorf("volume %s: the data read back differs from the data written", name)
	}
	return nil
}
