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
)

// ErrChanged means that a file is not the one that was expected.
var ErrChanged = errors.New("the file has other content")

// Algorithm is a way to compute a digest. Its value is the prefix of such digests.
type Algorithm string

// The algorithms.
const (
	SHA256 Algorithm = "sha256:"               // of the whole file, which the controller has to read
	Pieces Algorithm = state.PieceDigestPrefix // a host computes it; see hypervisor.FileSum
)

// OldDigest is the detour of a file whose recorded digest is a SHA256.
const OldDigest Detour = "no host can compute the kind of checksum that is recorded for it"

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

// Verify reads a file that is about to be copied, and returns ErrChanged unless it has a recorded digest.
func (e *Env) Verify(ctx context.Context, at disk.Ref, digest string) (Reading, error) {
	if AlgorithmOf(digest) == SHA256 {
		e.Warn(OldDigest.Warning(at.Name))
	}
	r, err := e.Read(ctx, at, AlgorithmOf(digest))
	if err == nil && r.Digest != digest {
		err = fmt.Errorf("%w: %s, not %s", ErrChanged, r.Digest, digest)
	}
	return r, err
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
func ReadSHA256(ctx context.Context, h hypervisor.Host, at disk.Ref, progress disk.Progress) (r Reading, err error) {
	sum := sha256.New()
	r.FileBytes, err = Download(ctx, h, at, io.MultiWriter(sum, &r.header), progress)
	r.Digest = fmt.Sprintf("%s%x", SHA256, sum.Sum(nil))
	return r, err
}
