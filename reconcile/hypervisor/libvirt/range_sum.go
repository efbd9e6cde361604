package libvirt

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// These are the positions of the frames in rangeFrames.
const (
	wholeFrame  = iota
	firstFrame  // for the first piece of a disk without its head, which QEMU can't hash
	sampleFrame // It comes last, so it also proves that all frames have arrived.
)

var rangeFrames = []int64{
	wholeFrame: pieceBytes, firstFrame: pieceBytes - hypervisor.HeadBytes, sampleFrame: hypervisor.PieceSector,
}

// SumRange implements hypervisor.Ranges. A copier serves the disk, which tells where it has data, and hashes those
// pieces. The checksum covers the offset and the SHA-256 of each piece that isn't all zeros.
func (h *host) SumRange(
	ctx context.Context, id string, r hypervisor.RangeOfFiles, progress func(done, total int64),
) (string, error) {
	action := "compute a checksum of " + r.Path
	disk := domainxml.CopierSource{Path: r.Path, Format: "qcow2", ReadOnly: true}
	if r.Below != "" {
		disk.Backing = []string{r.Below}
	}
	sums := make(chan string, 1) // The work on a copier outlasts a cancelled call.
	err := h.onHasher(ctx, id, []domainxml.CopierSource{disk}, rangeFrames, func(dom golibvirt.Domain, hash hasher) error {
		found, err := h.surveyRange(ctx, dom, copierID(id).String(), r.Range)
		if err != nil {
			return err
		}
		sum, err := found.sum(hash, progress)
		sums <- sum
		return err
	})
	switch {
	case err == nil:
		return <-sums, nil
	case errors.Is(err, hypervisor.ErrUnreadable):
		return "", h.failAs(action, hypervisor.ErrUnreadable, "%v", err)
	case isMonitorDenied(err), errors.Is(err, errNoSums) && errors.Is(err, hypervisor.ErrAborted): // QEMU has refused.
		return "", h.failAs(action, hypervisor.ErrUnsupported, "%v", err)
	}
	return "", h.failRead(action, err)
}

// errNoSums means that a copier runs, but can't do what a checksum takes.
var errNoSums = errors.New("QEMU computes no checksum")

// surveyedRange is what the export of a copier tells of a range.
type surveyedRange struct {
	pieces []int64 // the offsets of those that may have data
	head   []byte  // of the disk, if the range begins there
	sample []byte  // the sector that follows the head, unless the disk ends before
}

func (h *host) surveyRange(
	ctx context.Context, dom golibvirt.Domain, id string, r hypervisor.Range,
) (found surveyedRange, err error) {
	socket, err := h.privateSocket(ctx, dom, rand.Text()[:16]+".sock") // No other QEMU may guess it.
	if err == nil {
		err = h.monitor(ctx, dom).ServeForReading(socket)
	}
	if err != nil {
		return found, fmt.Errorf("%w: %w", errNoSums, err)
	}
	err = h.withExport(ctx, id, socket, storagexml.Export, withAllocation, func(c *nbd.Client) (err error) {
		if c.Size() < r.End() {
			return fmt.Errorf("%w: it has only %d bytes", hypervisor.ErrUnreadable, c.Size())
		}
		if r.Offset == 0 {
			found.head = make([]byte, min(hypervisor.HeadBytes, r.Length))
			_, err = c.ReadAt(found.head, 0)
		}
		if err != nil || c.Size() <= hypervisor.HeadBytes {
			return err
		}
		found.sample = make([]byte, hypervisor.PieceSector)
		if _, err := c.ReadAt(found.sample, hypervisor.HeadBytes); err != nil {
			return err
		}
		return c.Extents(nbd.Allocation, r.Offset, r.Length, found.addExtent)
	})
	if errors.Is(err, nbd.ErrRefused) {
		err = fmt.Errorf("%w: %v", hypervisor.ErrUnreadable, err)
	}
	return found, err
}

func (s *surveyedRange) addExtent(offset, length int64, flags uint32) {
	for at := offset / pieceBytes * pieceBytes; flags&nbd.ReadsAsZero == 0 && at < offset+length; at += pieceBytes {
		if len(s.pieces) == 0 || s.pieces[len(s.pieces)-1] < at {
			s.pieces = append(s.pieces, at)
		}
	}
}

// sum first tests QEMU's answers, as ChecksumFile does.
func (s *surveyedRange) sum(hash hasher, progress func(done, total int64)) (string, error) {
	if s.sample != nil {
		if got, err := hash(0, hypervisor.HeadBytes, sampleFrame); err != nil {
			return "", fmt.Errorf("%w: %w", errNoSums, err)
		} else if got != fmt.Sprintf("%x", sha256.Sum256(s.sample)) {
			return "", fmt.Errorf("%w: %w: that of a sample is wrong", hypervisor.ErrAborted, errNoSums)
		}
	}
	all := sha256.New()
	all.Write(s.head)
	for n, at := range s.pieces {
		frame := wholeFrame
		if at == 0 {
			at, frame = hypervisor.HeadBytes, firstFrame
		}
		got, err := hash(0, at, frame)
		if errors.Is(err, hypervisor.ErrAborted) { // QEMU itself has refused, and the sample shows that it needn't.
			return "", fmt.Errorf("%w at byte %d: %v", hypervisor.ErrUnreadable, at, err)
		} else if err != nil {
			return "", err
		}
		if got != sumsOfZeros[frame] {
			fmt.Fprintln(all, at, got)
		}
		progress(int64(n+1)*pieceBytes, int64(len(s.pieces))*pieceBytes)
	}
	return fmt.Sprintf("%x", all.Sum(nil)), nil
}

// sumsOfZeros has the SHA-256 of as many zeros as a frame covers.
var sumsOfZeros = []string{
	wholeFrame: "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e",
	firstFrame: "ad8f46ca0e1c95d0f7cd85698f621086142bf2f454fb30cc561cc44e47edf8e6",
}
