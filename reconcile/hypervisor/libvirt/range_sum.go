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

// firstPiece is the length of the first piece of a disk without its head, which QEMU can't hash.
const firstPiece = pieceBytes - hypervisor.HeadBytes

var rangeFrames = frames{pieceBytes, firstPiece, hypervisor.PieceSector}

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
	disks := []domainxml.CopierSource{disk}
	err := h.withHashers(ctx, id, disks, rangeFrames, func(dom golibvirt.Domain, hash []hasher) error {
		found, err := h.surveyRange(ctx, dom, copierID(id).String(), r.Range)
		if err != nil {
			return err
		}
		sum, err := found.sum(hash[0], progress)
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

// surveyedRange is what the export of a copier tells of a range.
type surveyedRange struct {
	pieces []int64 // the offsets of those that may have data
	head   []byte  // of the disk, if the range begins there
	sample []byte  // the sector that follows the head, unless the disk ends before
}

// withFirstDisk has the copier id serve its first disk for reading, and calls fn with it.
func (h *host) withFirstDisk(ctx context.Context, dom golibvirt.Domain, id string, fn func(*nbd.Client) error) error {
	socket, err := h.privateSocket(ctx, dom, rand.Text()[:16]+".sock") // No other QEMU may guess it.
	if err == nil {
		err = h.monitor(ctx, dom).ServeForReading(socket)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoSums, err)
	}
	return h.withExport(ctx, id, socket, storagexml.Export, withAllocation, fn)
}

func (h *host) surveyRange(
	ctx context.Context, dom golibvirt.Domain, id string, r hypervisor.Range,
) (found surveyedRange, err error) {
	err = h.withFirstDisk(ctx, dom, id, func(c *nbd.Client) (err error) {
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

// sum first tests QEMU's answers.
func (s *surveyedRange) sum(hash hasher, progress func(done, total int64)) (string, error) {
	if s.sample != nil {
		if err := hash.test(s.sample); err != nil {
			return "", err
		}
	}
	all := sha256.New()
	all.Write(s.head)
	for n, at := range s.pieces {
		length := int64(pieceBytes)
		if at == 0 {
			at, length = hypervisor.HeadBytes, firstPiece
		}
		got, err := hash(at, length)
		if errors.Is(err, hypervisor.ErrAborted) { // QEMU itself has refused, and the sample shows that it needn't.
			return "", fmt.Errorf("%w at byte %d: %v", hypervisor.ErrUnreadable, at, err)
		} else if err != nil {
			return "", err
		}
		if got != sumsOfZeros[length] {
			fmt.Fprintln(all, at, got)
		}
		progress(int64(n+1)*pieceBytes, int64(len(s.pieces))*pieceBytes)
	}
	return fmt.Sprintf("%x", all.Sum(nil)), nil
}

// sumsOfZeros has the SHA-256 of as many zeros as a frame covers.
var sumsOfZeros = map[int64]string{
	pieceBytes: "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e",
	firstPiece: "ad8f46ca0e1c95d0f7cd85698f621086142bf2f454fb30cc561cc44e47edf8e6",
}
