package libvirt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// A copier computes checksums with the help of a temporary file of frames; see storagexml.Frame.

// frames are the lengths of the pieces that a copier can hash, the longest first. The last is that of a sample, whose
// checksum therefore also proves that the whole file has arrived.
type frames []int64

// anyFrames suit pieces of any length from leastHashed on.
var anyFrames = frames{
	pieceBytes, pieceBytes / 2, pieceBytes / 4, pieceBytes / 8, pieceBytes / 16, pieceBytes / 32, leastHashed,
	hypervisor.PieceSector,
}

const (
	// leastHashed is the length from which the calls for a piece's checksum cost less than reading it.
	leastHashed = 256 << 10
	// worthSums is the amount of data from which checksums cost the network less than reading a copy back.
	worthSums = 1 << 20
)

// fitting returns the position of the shortest frame that has room for a piece.
func (f frames) fitting(length int64) (n int) {
	for n+1 < len(f) && f[n+1] >= length {
		n++
	}
	return n
}

// sum returns what a hasher with these frames would for a piece.
func (f frames) sum(piece []byte) string {
	sum := sha256.New()
	sum.Write(piece)
	sum.Write(make([]byte, f[f.fitting(int64(len(piece)))]-int64(len(piece))))
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// hasher returns the SHA-256 of whole sectors of a disk, which zeros pad to the length of a frame. They begin at
// hypervisor.HeadBytes or later. Concurrent calls must be for different offsets.
type hasher func(offset, length int64) (string, error)

// hasherOf returns the hasher of a copier's node. file is the node of the frames.
func (f frames) hasherOf(qemu storagexml.Monitor, node, file string) hasher {
	return func(offset, length int64) (string, error) {
		n := f.fitting(length)
		if length == f[n] {
			length = 0 // Without a limit, the piece may reach beyond the end of the disk.
		}
		return qemu.HashPiece(node, offset, length, file, n)
	}
}

// errNoSums means that a copier runs, but can't do what a checksum takes.
var errNoSums = errors.New("QEMU computes no checksum")

// test checks the hasher with the sector that follows the disk's head. QEMU's command is not a stable one, and a wrong
// answer would look like damage.
func (hash hasher) test(sample []byte) error {
	got, err := hash(hypervisor.HeadBytes, hypervisor.PieceSector)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoSums, err)
	} else if got != fmt.Sprintf("%x", sha256.Sum256(sample)) {
		return fmt.Errorf("%w: %w: that of a sample is wrong", hypervisor.ErrAborted, errNoSums)
	}
	return nil
}

// withFrames calls fn with the disks of the copier id, and after them a temporary file of frames.
func (h *host) withFrames(
	ctx context.Context, id uuid.UUID, disks []domainxml.CopierSource, f frames, fn func([]domainxml.CopierSource) error,
) error {
	var content []byte
	for _, length := range f {
		content = append(content, storagexml.Frame(length)...)
	}
	return h.withStaging(ctx, id, func(s staging) error {
		return s.withFile(ctx, "raw", 0, func(file domainxml.CopierSource, ref golibvirt.StorageVol) error {
			if err := h.writeRange(ctx, ref, 0, content); err != nil {
				return err
			}
			file.ReadOnly = true
			return fn(append(slices.Clip(disks), file))
		})
	})
}

// withHashers starts a copier with read-only disks, and calls fn with a hasher for each.
func (h *host) withHashers(
	ctx context.Context, id string, disks []domainxml.CopierSource, f frames, fn func(golibvirt.Domain, []hasher) error,
) error {
	return h.withFrames(ctx, copierID(id), disks, f, func(all []domainxml.CopierSource) error {
		return h.onBackupCopier(ctx, copierID(id), all, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			monitor := copierMonitor(rpc, dom)
			nodes, err := monitor.CopierNodes(len(all))
			if err != nil {
				return err
			}
			var hashers []hasher
			for _, node := range nodes[:len(disks)] {
				hashers = append(hashers, f.hasherOf(monitor, node, nodes[len(disks)]))
			}
			return fn(dom, hashers)
		})
	})
}

// copierMonitor returns the monitor of a copier on its own connection, where a command may take any time.
func copierMonitor(rpc *golibvirt.Libvirt, dom golibvirt.Domain) storagexml.Monitor {
	return func(command string) (string, error) { return rpc.QEMUDomainMonitorCommand(dom, command, 0) }
}

// hasNoHasher reports whether an error means that a host can't compute checksums. Ask only about errors that precede
// the hasher's test, because later ones may be the disk's.
func hasNoHasher(err error) bool {
	return isRefusal(err) || errors.Is(err, hypervisor.ErrNoSpace) || errors.Is(err, hypervisor.ErrUnsupported)
}

// withFramesIfAny is withFrames for a copier that writes to a disk. If the host refuses the file, fn gets only that.
func (h *host) withFramesIfAny(
	ctx context.Context, id uuid.UUID, disk domainxml.CopierSource, fn func([]domainxml.CopierSource) error,
) error {
	disks, hasFrames := []domainxml.CopierSource{disk}, false
	err := h.withFrames(ctx, id, disks, anyFrames, func(all []domainxml.CopierSource) error {
		hasFrames = true
		return fn(all)
	})
	if hasFrames || !hasNoHasher(err) {
		return err
	}
	h.opts.Logger.Info("the host can't compute checksums, so a copy is read back", "file", disk.Path, "error", err)
	return fn(disks)
}

// writtenHasher returns the hasher of a node in a copier of withFramesIfAny, or nil if that has no frames.
func (h *host) writtenHasher(ctx context.Context, qemu storagexml.Monitor, node string) hasher {
	nodes, err := qemu.CopierNodes(2)
	if err != nil {
		return nil
	}
	limit := h.opts.MeasureTimeout // Storage that hangs must end the copy, as it does during a write.
	return anyFrames.hasherOf(func(command string) (string, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, limit, errSilentQEMU(limit))
		defer cancel()
		answers := make(chan string, 1)
		err := abandonWith(ctx, func() error {
			answer, err := qemu(command)
			answers <- answer
			return err
		})
		if err != nil {
			return "", err
		}
		return <-answers, nil
	}, node, nodes[1])
}

// checkedBytes is how much of what is written gets one checksum, and checkedAtOnce how many such pieces are under way.
// Pieces are long, because QEMU reads each command byte by byte, which costs as much as hashing 2 MiB.
const (
	checkedBytes  = pieceBytes
	checkedAtOnce = 3
)

// eachChunk calls write for the chunks of a piece that begins at an offset, for several of them at once.
func eachChunk(piece []byte, offset, chunkBytes int64, write func(chunk []byte, at int64) error) error {
	writes, failed := errgroup.WithContext(context.Background())
	writes.SetLimit(servedChunks / checkedAtOnce)
	for chunk := range slices.Chunk(piece, int(chunkBytes)) {
		if at := offset; failed.Err() == nil {
			writes.Go(func() error { return write(chunk, at) })
		}
		offset += chunkBytes
	}
	return writes.Wait()
}

// checker verifies what was written to a volume. It is safe for concurrent use.
type checker struct {
	volume    io.ReaderAt
	hash      hasher // nil has everything read back
	hasFailed atomic.Bool
}

// check fails unless the volume has p at an offset. It reads back what the host hasn't vouched for with a checksum. So
// a host that computes none, or wrong ones, costs only time.
func (c *checker) check(p []byte, offset int64) error {
	length := int64(len(p))
	begin := min(max(hypervisor.HeadBytes-offset, 0), length)
	end := length - (length-begin)%hypervisor.PieceSector
	if c.hash == nil || end-begin < leastHashed || c.hasFailed.Load() {
		return c.readBack(p, offset)
	}
	got, err := c.hash(offset+begin, end-begin)
	if err != nil && !isRefusal(err) {
		return err
	}
	if err != nil || got != anyFrames.sum(p[begin:end]) {
		c.hasFailed.Store(true)
		return c.readBack(p, offset)
	}
	if err := c.readBack(p[:begin], offset); err != nil {
		return err
	}
	return c.readBack(p[end:], offset+end)
}

func (c *checker) readBack(p []byte, offset int64) error {
	if len(p) == 0 {
		return nil
	}
	stored := make([]byte, len(p))
	n, err := c.volume.ReadAt(stored, offset)
	if errors.Is(err, errShortFile) || err == nil && !bytes.Equal(p, stored[:n]) {
		return fmt.Errorf("%w: somewhere in the %d bytes at %d", errReadBackDiffers, len(p), offset)
	}
	return err
}
