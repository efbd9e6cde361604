package transfer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// maxFailedSends is how often an operation tries the way between hosts, which may accept connections and then stall.
const maxFailedSends = 3

// carry fills a volume with the bytes of the i-th file. If the hosts refuse to send that, it is relayed.
func (t *transfer) carry(ctx context.Context, files []File, i int, to disk.Ref) error {
	switch t.route.Carrier {
	case Upload:
		return t.upload(ctx, t.From.Stored[i], to)
	case Relay:
		return t.relay(ctx, files[i], to)
	}
	from := files[i].At
	label := fmt.Sprint(to.Name, " ", len(t.Steps(stepSending))) // The record drops a step that it has already.
	err := t.send(ctx, files[i], to, label)
	if err == nil {
		if err = t.Commit(ctx, stepSent+label); err == nil && t.verifiesAfterSend() {
			err = t.verifySent(ctx, to)
		}
		if !errors.Is(err, errCopyDiffers) {
			return err
		}
	}
	t.Routes.Forget(from.Host, to.Host)
	if !errors.Is(err, hypervisor.ErrRefused) { // After any other error, a copier may still write to the file.
		return err
	}
	if t.verifiesAfterSend() { // The source may be to blame, and the relay compares its copy only with that.
		if err := t.checkFile(ctx, from); err != nil {
			return err
		}
	}
	why := fmt.Sprintf("%s can't send it to %s: %v", t.hostName(from.Host), t.hostName(to.Host), err)
	if from.Host == to.Host {
		why = fmt.Sprintf("%s can't copy it by itself: %v", t.hostName(from.Host), err)
	}
	t.Warn(Detour(why).Warning(t.From.Name))
	return t.relay(ctx, files[i], to)
}

// rebase returns the filter that gives an overlay the target's name of its backing image, or nil if none is needed.
func (t *transfer) rebase(f File) func(io.Reader) (io.Reader, error) {
	rebases, dropsMarks := f.BackingPath != "" && f.BackingPath != t.Backing, t.DropsMarks && f.Format == disk.CopyFormat
	if !rebases && !dropsMarks {
		return nil
	}
	return func(file io.Reader) (_ io.Reader, err error) {
		if f.BackingPath != "" {
			file, err = disk.Rebase(file, f.BackingPath, t.Backing)
		}
		if err != nil || !dropsMarks {
			return file, err
		}
		return disk.WithoutMarks(file)
	}
}

func (t *transfer) send(ctx context.Context, f File, to disk.Ref, label string) (err error) {
	failed := len(t.Steps(stepSending)) - len(t.Steps(stepSent))
	if failed >= maxFailedSends {
		return fmt.Errorf("%w: %d copies were begun in vain", hypervisor.ErrRefused, failed)
	}
	if failed > 0 { // A copier that is left would be in the way of the next.
		t.endCopiers(ctx)
	}
	req, verb := hypervisor.SendRequest{}, "copying"
	if f.At.Host != to.Host {
		verb = "sending"
		if req, err = t.Routes.Find(ctx, f.At.Host, to.Host); err != nil {
			return err
		}
	}
	req.ReadOnly, req.EditHeader, req.NoSamples = t.From.ReadOnly, t.rebase(f), t.NoSamples
	req.CallerVerifies = t.verifiesAfterSend()
	source, err := t.Pool(ctx, f.At.Host, f.At.Pool)
	if err == nil {
		err = t.commitCopiers(ctx, f.At.Host, to.Host)
	}
	if err == nil {
		err = t.Commit(ctx, stepSending+label)
	}
	if err != nil {
		return err
	}
	return f.At.Send(ctx, source, t.Copier, to, req, t.copyProgress(verb, t.From.Name))
}

// relay streams a volume through this process, and verifies the copy.
func (t *transfer) relay(ctx context.Context, f File, to disk.Ref) error {
	if f.FileBytes == 0 {
		found, err := t.describe(ctx, f.At)
		if err != nil {
			return err
		}
		f.FileBytes = found.FileBytes
	}
	source, err := t.Pool(ctx, f.At.Host, f.At.Pool)
	if err != nil {
		return err
	}
	dest, err := t.Pool(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	d := startDownload(ctx, source, f.At)
	defer d.Close()
	var content io.Reader = d
	sum := sha256.New()
	if t.verifiesInRelay() {
		content = io.TeeReader(d, sum)
	}
	if rebase := t.rebase(f); rebase != nil {
		if content, err = rebase(content); err != nil {
			return fmt.Errorf("%s on %s: %w", f.At.Name, t.hostName(f.At.Host), err)
		}
	}
	progress := t.Progress("copying " + t.From.Name)
	err = to.Upload(ctx, dest, t.paced(content), f.FileBytes, func(n int64) { progress(n, f.FileBytes) })
	if err != nil {
		return errors.Join(d.failure(), err)
	}
	if t.verifiesInRelay() {
		return t.checkDigest(fmt.Sprintf("%s%x", SHA256, sum.Sum(nil)))
	}
	return nil
}

// Receive fills a volume of a host with the file of that length that write produces, and verifies it. Once ctx ends,
// it doesn't wait for that host.
func (e *Env) Receive(
	ctx context.Context, h hypervisor.Host, to disk.Ref, name string, length int64, write func(io.Writer) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reader, writer := io.Pipe()
	defer context.AfterFunc(ctx, func() { _ = reader.CloseWithError(ctx.Err()) })()
	progress, uploaded := e.Progress("sending "+name), make(chan error, 1)
	go func() {
		err := to.Upload(ctx, h, e.paced(reader), length, func(n int64) { progress(n, length) })
		uploaded <- err
		_ = reader.CloseWithError(err)
	}()
	err := write(writer)
	_ = writer.CloseWithError(err)
	if err != nil {
		return err
	}
	select {
	case err = <-uploaded:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// upload puts a file of a backup into a volume as it is.
func (t *transfer) upload(ctx context.Context, f StoredFile, to disk.Ref) error {
	h, err := t.Pool(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	progress := t.Progress("restoring " + t.From.Name)
	return f.Read(ctx, func(content io.Reader) error {
		return to.Upload(ctx, h, content, f.FileBytes, func(n int64) { progress(n, f.FileBytes) })
	})
}
