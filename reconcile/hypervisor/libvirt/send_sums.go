package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// summedFile is a file or its copy, open in a copier that hashes it.
type summedFile struct {
	hash hasher
	data extents // what may be something else than zeros
}

// compareSums fails unless both hosts compute the same checksums for a range of the file and of its copy. It leaves out
// what is a hole in both. It returns errNoSums if a host can't take part.
func (s *sending) compareSums(ctx context.Context, r hypervisor.Range, isDense bool) error {
	const head = hypervisor.HeadBytes
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // The session ends when nothing has moved for too long.
		<-s.source.done()
		cancel()
	}()
	start, err := s.h.readRange(ctx, s.from, r.Offset, head+hypervisor.PieceSector-r.Offset)
	if err == nil {
		err = s.destHost.checkRange(ctx, s.to, r.Offset, start, false)
	}
	if err != nil {
		return err
	}
	sample := start[max(0, len(start)-hypervisor.PieceSector):]
	rest := hypervisor.Range{Offset: head, Length: r.End() - head}
	open := func(h *host, file string, fn func(summedFile) error) error {
		disks := []domainxml.CopierSource{{Path: file, ReadOnly: true}}
		return h.withHashers(ctx, s.guest, disks, anyFrames, func(dom golibvirt.Domain, hashers []hasher) error {
			s.advances.Add(1)
			f := summedFile{hash: hashers[0], data: extents{rest}}
			err := f.hash.test(sample)
			if err == nil && !isDense {
				f.data, err = s.findData(ctx, h, dom, rest)
			}
			if err != nil {
				return err
			}
			return fn(f)
		})
	}
	var works atomic.Bool
	err = open(s.h, path.Join(s.FromPool.Path, s.From), func(original summedFile) error {
		return open(s.destHost, path.Join(s.ToPool.Path, s.To), func(copied summedFile) error {
			works.Store(true)
			return s.comparePieces(original, copied)
		})
	})
	if !works.Load() && hasNoHasher(err) {
		return fmt.Errorf("%w: %v", errNoSums, err)
	}
	return err
}

// findData returns the data in a range of a hasher's file.
func (s *sending) findData(
	ctx context.Context, h *host, dom golibvirt.Domain, r hypervisor.Range,
) (data extents, err error) {
	err = h.withFirstDisk(ctx, dom, copierID(s.guest).String(), func(c *nbd.Client) error {
		return c.Extents(nbd.Allocation, r.Offset, r.Length, func(offset, length int64, flags uint32) {
			s.advances.Add(1)
			data.addData(offset, length, flags)
		})
	})
	return data, err
}

func (s *sending) comparePieces(original, copied summedFile) error {
	pieces := slices.Concat(original.data, copied.data).pieces()
	now := hypervisor.SendProgress{Comparing: true}
	for _, p := range pieces {
		now.Total += p.Length
	}
	for _, p := range pieces {
		var want string
		var wantErr error
		var hashing sync.WaitGroup
		hashing.Go(func() { want, wantErr = original.hash(p.Offset, p.Length) })
		got, err := copied.hash(p.Offset, p.Length)
		if hashing.Wait(); err != nil || wantErr != nil {
			return errors.Join(wantErr, err)
		}
		if got != want {
			return fmt.Errorf("%w: the copy differs in the %d bytes at %d", hypervisor.ErrAborted, p.Length, p.Offset)
		}
		now.Done += p.Length
		s.report(now)
	}
	return nil
}

// extents are parts of a disk.
type extents []hypervisor.Range

// addData adds an extent that follows the others, unless it reads as zeros. A short gap counts as data, which bounds
// the number of extents.
func (e *extents) addData(offset, length int64, flags uint32) {
	switch last := len(*e) - 1; {
	case flags&nbd.ReadsAsZero != 0:
	case last >= 0 && offset-(*e)[last].End() < leastHashed:
		(*e)[last].Length = offset + length - (*e)[last].Offset
	default:
		*e = append(*e, hypervisor.Range{Offset: offset, Length: length})
	}
}

// pieces covers extents, which may overlap and be in any order, with pieces that a hasher takes.
func (e extents) pieces() (pieces extents) {
	const longestGap = 2 << 20 // Hashing that takes about as long as the calls for another piece.
	slices.SortFunc(e, func(a, b hypervisor.Range) int { return cmp.Compare(a.Offset, b.Offset) })
	var covered int64
	for _, r := range e {
		for at := max(r.Offset, covered); at < r.End(); at = covered {
			if n := len(pieces); n == 0 || at-covered > longestGap || at >= pieces[n-1].Offset+pieceBytes {
				pieces = append(pieces, hypervisor.Range{Offset: at})
			}
			p := &pieces[len(pieces)-1]
			covered = min(r.End(), p.Offset+pieceBytes)
			p.Length = covered - p.Offset
		}
	}
	return pieces
}
