package transfer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// These are the errors of a source that has a Digest.
var (
	ErrGone    = errors.New("the file is gone")
	ErrChanged = errors.New("the file has other content")
)

// Algorithm is a way to compute a digest. Its value is the prefix of such digests.
type Algorithm string

// The algorithms.
const (
	SHA256 Algorithm = "sha256:"               // of the whole file, which the controller has to read
	Pieces Algorithm = state.PieceDigestPrefix // a host computes it; see hypervisor.FileSum
)

// AlgorithmOf returns the algorithm of a digest.
func AlgorithmOf(digest string) Algorithm {
	if strings.HasPrefix(digest, string(Pieces)) {
		return Pieces
	}
	return SHA256
}

// Reading describes a file that was read to its end.
type Reading struct {
	Digest    string // with the prefix of its Algorithm
	FileBytes int64
	header    disk.HeaderWriter
}

// CheckStandalone fails unless the file is a qcow2 file for a disk of that many bytes, and names no other file.
func (r Reading) CheckStandalone(bytes int64) error {
	size, err := r.header.Inspect()
	if err == nil && size != bytes {
		err = fmt.Errorf("it holds a disk of %d bytes, not %d", size, bytes)
	}
	return err
}

// Read reads a whole file for its digest.
func (e *Env) Read(ctx context.Context, at disk.Ref, a Algorithm) (r Reading, err error) {
	if a == Pieces {
		sum, err := e.Checksum(ctx, at)
		r.Digest, r.FileBytes = string(Pieces)+sum.Sum, sum.Bytes
		_, _ = r.header.Write(sum.Header) // It never fails.
		return r, err
	}
	h, err := e.Pool(ctx, at.Host, at.Pool)
	if err != nil {
		return r, err
	}
	return ReadSHA256(ctx, h, at, e.Progress("verifying "+at.Name))
}

// Checksum has a host compute the checksum of a file. If it can't, the controller does so, with a warning.
func (e *Env) Checksum(ctx context.Context, at disk.Ref) (hypervisor.FileSum, error) {
	h, err := e.Pool(ctx, at.Host, at.Pool)
	if err == nil {
		err = e.commitCopiers(ctx, at.Host)
	}
	if err != nil {
		return hypervisor.FileSum{}, err
	}
	progress := e.Progress("verifying " + at.Name)
	read, err := h.ChecksumFile(ctx, e.Copier, at.Pool, at.Name, e.BytesPerSecond, progress)
	if !errors.Is(err, hypervisor.ErrUnsupported) {
		return read, err
	}
	e.Warn(Detour("its host can't compute its checksum: " + err.Error()).Warning(at.Name))
	sum := hypervisor.NewSummer()
	_, err = Download(ctx, h, at, sum, progress)
	return sum.Finish(), err
}

// ReadSHA256 is Env.Read with SHA256, for a host that needn't be ours to change.
func ReadSHA256(ctx context.Context, h disk.Host, at disk.Ref, progress disk.Progress) (r Reading, err error) {
	sum := sha256.New()
	r.FileBytes, err = Download(ctx, h, at, io.MultiWriter(sum, &r.header), progress)
	r.Digest = fmt.Sprintf("%s%x", SHA256, sum.Sum(nil))
	return r, err
}

// verifiesInRelay reports whether the source's digest is checked while the file is copied, and not before.
func (t *transfer) verifiesInRelay() bool {
	return t.needsSHA256() && t.route.Carrier == Relay && t.route.KeepsBytes()
}

// verifiesAfterSend reports whether the source's digest is checked on the copy. One checksum then vouches for both.
func (t *transfer) verifiesAfterSend() bool {
	return AlgorithmOf(t.From.Digest) == Pieces && t.From.Verify == nil && t.route.Carrier == Send &&
		t.route.KeepsBytes() && t.From.top().BackingPath == ""
}

// errCopyDiffers is a refusal, like a difference that SendVolume finds itself.
var errCopyDiffers = fmt.Errorf("%w: the copy has another checksum", hypervisor.ErrRefused)

// verifySent checks a copy in the place of its source.
func (t *transfer) verifySent(ctx context.Context, copied disk.Ref) error {
	err := t.checkFile(ctx, copied)
	if errors.Is(err, ErrChanged) {
		return errCopyDiffers
	}
	return err
}

// verifySource checks the source before a host's QEMU opens it as a disk, so that it names no other file. A send and
// the relay take it for plain bytes.
func (t *transfer) verifySource(ctx context.Context) error {
	switch {
	case t.readsStored(), t.batches != nil:
		return nil
	case t.From.Verify != nil:
		return t.From.Verify(ctx, 0, len(t.From.Files))
	case t.From.Digest == "":
		return nil
	}
	_, err := t.describe(ctx, t.From.Files[0].At)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("%w: %w", ErrGone, err)
	}
	if err != nil || t.verifiesInRelay() || t.verifiesAfterSend() {
		return err
	}
	return t.checkFile(ctx, t.From.Files[0].At)
}

// checkFile returns ErrChanged unless the source, or an exact copy of it, has the source's digest and size.
func (t *transfer) checkFile(ctx context.Context, at disk.Ref) error {
	read, err := t.Read(ctx, at, AlgorithmOf(t.From.Digest))
	if err != nil {
		return err
	}
	if err := read.CheckStandalone(t.From.top().Bytes); err != nil {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return t.checkDigest(read.Digest)
}

func (t *transfer) checkDigest(read string) error {
	if read != t.From.Digest {
		return fmt.Errorf("%w: %s, not %s", ErrChanged, read, t.From.Digest)
	}
	return nil
}

// SumRange has a host compute the checksums of a range of files that it reaches, for a disk with a name.
func (e *Env) SumRange(
	ctx context.Context, host spec.Address, files hypervisor.RangeOfFiles, name string,
) ([]hypervisor.PieceSum, error) {
	h, err := e.Host(ctx, host)
	if err == nil {
		err = e.commitCopiers(ctx, host)
	}
	if err != nil {
		return nil, err
	}
	return h.SumRange(ctx, e.Copier, files, e.Progress("comparing "+name))
}
