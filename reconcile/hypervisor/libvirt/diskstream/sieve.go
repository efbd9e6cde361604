package diskstream

import (
	"slices"

	"golang.org/x/sync/errgroup"
)

// sieve finds zeros on the host, where QEMU takes all for data: in logical volumes, clones in Ceph and full raw files.
//
// The export is a qcow2 overlay of the disk. When QEMU is asked to cache a chunk in it, it stores only a flag for one
// of zeros, which it then reports. Any other chunk takes room, so the sieve tries only those that begin with zeros.
// What it doesn't try stays data.
type sieve struct {
	disk       Disk
	data       clusterSet
	room, used int64 // in the overlay
}

const (
	sampleBytes = 128
	// batch is the most chunks that are tried before the room is counted.
	batch = 64
)

// sift removes chunks of zeros from the data of one table.
func (s *sieve) sift(begin, end int64) error {
	tableBytes := int64(cluster)
	for at := begin; at+chunk <= end; {
		var chunks []int64
		most := int(min(batch, (s.room-s.used-tableBytes)/chunk))
		for ; at+chunk <= end && len(chunks) < most; at += chunk {
			if s.data.run(at/cluster) == perChunk {
				chunks = append(chunks, at)
			}
		}
		if len(chunks) == 0 {
			break
		}
		likely, err := s.sample(chunks)
		if err != nil {
			return err
		}
		// Three quarters of the room are kept for long runs of zeros, which gain the most.
		if len(likely) == 0 || len(likely) < len(chunks) && s.used > s.room/4 {
			continue
		}
		s.used, tableBytes = s.used+tableBytes, 0
		if err := s.try(likely); err != nil {
			return err
		}
	}
	return nil
}

// sample returns those of the chunks that begin with zeros.
func (s *sieve) sample(chunks []int64) (likely []int64, err error) {
	samples := make([][sampleBytes]byte, len(chunks))
	var group errgroup.Group
	for i, at := range chunks {
		group.Go(func() error {
			_, err := s.disk.ReadAt(samples[i][:], at)
			return err
		})
	}
	err = group.Wait()
	for i, at := range chunks {
		if samples[i] == [sampleBytes]byte{} {
			likely = append(likely, at)
		}
	}
	return likely, err
}

// try has QEMU read chunks, and removes those from the data that it then knows as zeros.
func (s *sieve) try(chunks []int64) error {
	var group errgroup.Group
	for _, at := range chunks {
		group.Go(func() error { return s.disk.Cache(at, chunk) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	hasData := map[int64]bool{}
	err := visitData(s.disk, chunks[0], slices.Max(chunks)+chunk, func(n int64) { hasData[n/perChunk] = true })
	if err != nil {
		return err
	}
	for _, at := range chunks {
		if hasData[at/chunk] {
			s.used += chunk
			continue
		}
		for n := range int64(perChunk) {
			s.data.remove(at/cluster + n)
		}
	}
	return nil
}
