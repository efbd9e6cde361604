package transfer

import (
	"context"
	"fmt"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// WorthSums is the length from which a file's checksum costs the network less than reading the file back.
const WorthSums = 1 << 20

// compareSums has two hosts compute the checksums of a file and its copy at once, and fails unless they are equal.
func (t *transfer) compareSums(ctx context.Context, from, to disk.Ref) error {
	source, err := t.Pool(ctx, from.Host, from.Pool)
	if err != nil {
		return err
	}
	dest, err := t.Pool(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	var original, copied hypervisor.FileSum
	both, ctx := errgroup.WithContext(ctx)
	progress := t.Progress("comparing " + t.From.Name)
	both.Go(func() (err error) {
		original, err = t.checksumOn(ctx, source, from, progress)
		return err
	})
	both.Go(func() (err error) {
		copied, err = t.checksumOn(ctx, dest, to, progress)
		return err
	})
	if err := both.Wait(); err != nil {
		return err
	}
	return checkSameSum(to, original, copied)
}

// uploadVerified fills a volume with size bytes that pass this process, and verifies it.
func (e *Env) uploadVerified(
	ctx context.Context, h hypervisor.Host, to disk.Ref, content io.Reader, size int64, progress func(int64),
) error {
	if !e.BySums || size <= WorthSums {
		return to.Upload(ctx, h, e.paced(content), size, progress)
	}
	sent := hypervisor.NewSummer()
	if err := to.UploadUnverified(ctx, h, io.TeeReader(e.paced(content), sent), size, progress); err != nil {
		return err
	}
	if _, err := io.Copy(sent, content); err != nil { // The source must end here, and must have ended well.
		return err
	}
	copied, err := e.checksumOn(ctx, h, to, e.Progress("comparing "+to.Name))
	if err != nil {
		return err
	}
	return checkSameSum(to, sent.Finish(), copied)
}

func checkSameSum(to disk.Ref, original, copied hypervisor.FileSum) error {
	if copied.Sum != original.Sum {
		return fmt.Errorf("%w: the copy %s has another checksum than its original", hypervisor.ErrAborted, to.Path())
	}
	return nil
}
