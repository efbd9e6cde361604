package sim

import (
	"context"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ChecksumFile implements hypervisor.StoredFiles.
func (c *conn) ChecksumFile(
	ctx context.Context, _ string, pool hypervisor.Pool, name string, _ int64, progress func(done, total int64),
) (hypervisor.FileSum, error) {
	const method = "ChecksumFile"
	admitted, sum := c.admitTransfer(ctx, method), hypervisor.NewSummer()
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return hypervisor.FileSum{}, c.admissionError(method, admitted)
	}
	from, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		f, err := t.w.findVolume(c.host, pool, name)
		if err != nil {
			return nil, err
		}
		return f.reader(name)
	})
	if err != nil {
		return hypervisor.FileSum{}, err
	}
	report := func(done int64) { progress(done, from.size) }
	err = c.transfer(ctx, method, admitted.cut, from.size, report, func(n int64) error {
		_, err := io.CopyN(sum, from, n)
		return err
	})
	return sum.Finish(), err
}
