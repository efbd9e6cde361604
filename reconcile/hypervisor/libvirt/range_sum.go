package libvirt

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// The lengths of a disk's first piece and first slice lack its head, which QEMU can't hash.
const (
	sliceBytes = hypervisor.SliceBytes
	firstPiece = pieceBytes - hypervisor.HeadBytes
	firstSlice = sliceBytes - hypervisor.HeadBytes
)

var rangeFrames = frames{pieceBytes, firstPiece, sliceBytes, firstSlice, hypervisor.PieceSector}

// SumRange implements hypervisor.Ranges. A copier serves the disk, which tells where it has data, and hashes those
// pieces.
func (h *host) SumRange(
	ctx context.Context, id string, r hypervisor.RangeOfFiles, progress func(done, total int64),
) ([]hypervisor.PieceSum, error) {
	action := "compute a checksum of " + r.Path
	disk := domainxml.CopierSource{Path: r.Path, Format: "qcow2", ReadOnly: true, Backing: r.Below}
	sums := make(chan []hypervisor.PieceSum, 1) // The work on a copier outlasts a cancelled call.
	disks := []domainxml.CopierSource{disk}
	err := h.withHashers(ctx, id, disks, rangeFrames, func(dom golibvirt.Domain, hash []hasher) error {
		found, err := h.surveyRange(ctx, dom, copierID(id).String(), r.Summed)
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
		return nil, h.failAs(action, hypervisor.ErrUnreadable, "%v", err)
	case isMonitorDenied(err), errors.Is(err, errNoSums) && errors.Is(err, hypervisor.ErrAborted): // QEMU has refused.
		return nil, h.failAs(action, hypervisor.ErrUnsupported, "%v", err)
	}
	return nil, h.failRead(action, err)
}

// surveyedRange is what the export of a copier tells of a range.
type surveyedRange struct {
	unit   int64   // the length of a piece or a slice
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
	ctx context.Context, dom golibvirt.Domain, id string, r hypervisor.Summed,
) (found surveyedRange, err error) {
	var ranges []hypervisor.Range
	ranges, found.unit = r.Units()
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
		for i := 0; i < len(ranges) && err == nil; i++ {
			err = c.Extents(nbd.Allocation, ranges[i].Offset, min(ranges[i].End(), r.End())-ranges[i].Offset, found.addExtent)
		}
		return err
	})
	if errors.Is(err, nbd.ErrRefused) {
		err = fmt.Errorf("%w: %v", hypervisor.ErrUnreadable, err)
	}
	return found, err
}

func (s *surveyedRange) addExtent(offset, length int64, flags uint32) {
	for at := offset / s.unit * s.unit; flags&nbd.ReadsAsZero == 0 && at < offset+length; at += s.unit {
		if len(s.pieces) == 0 || s.pieces[len(s.pieces)-1] < at {
			s.pieces = append(s.pieces, at)
		}
	}
}

// sum first tests QEMU's answers.
func (s *surveyedRange) sum(hash hasher, progress func(done, total int64)) (sums []hypervisor.PieceSum, _ error) {
	if s.sample != nil {
		if err := hash.test(s.sample); err != nil {
			return nil, err
		}
	} else if len(s.head) > 0 { // The disk is no longer.
		return []hypervisor.PieceSum{{Range: hypervisor.Range{Length: s.unit}, Sum: sha256.Sum256(s.head)}}, nil
	}
	for n, at := range s.pieces {
		from, length := at, s.unit
		if at == 0 {
			from, length = hypervisor.HeadBytes, s.unit-hypervisor.HeadBytes
		}
		got, err := hash(from, length)
		if errors.Is(err, hypervisor.ErrAborted) { // QEMU itself has refused, and the sample shows that it needn't.
			return nil, fmt.Errorf("%w at byte %d: %v", hypervisor.ErrUnreadable, from, err)
		} else if err != nil {
			return nil, err
		}
		piece := hypervisor.PieceSum{Range: hypervisor.Range{Offset: at, Length: s.unit}}
		if decoded, err := hex.DecodeString(got); err != nil || copy(piece.Sum[:], decoded) != len(piece.Sum) {
			return nil, fmt.Errorf("%w: %w: it answers %.80q", hypervisor.ErrAborted, errNoSums, got)
		}
		if at == 0 {
			piece.Sum = sha256.Sum256(slices.Concat(s.head, piece.Sum[:]))
		}
		if got != sumsOfZeros[length] || at == 0 && slices.Max(s.head) > 0 {
			sums = append(sums, piece)
		}
		progress(int64(n+1)*s.unit, int64(len(s.pieces))*s.unit)
	}
	return sums, nil
}

// sumsOfZeros has the SHA-256 of as many zeros as a frame covers.
var sumsOfZeros = map[int64]string{
	pieceBytes: "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e",
	sliceBytes: "30e14955ebf1352266dc2ff8067e68104607e750abb9d3b36582b8af909fcb58",
	firstSlice: "599c1bb5ffd4b87229a81958f33f1060821cd01cd7aa7ccafa0d862f4522f3f6",
	firstPiece: "ad8f46ca0e1c95d0f7cd85698f621086142bf2f454fb30cc561cc44e47edf8e6",
}
