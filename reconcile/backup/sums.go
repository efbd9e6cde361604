package backup

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A list has the checksum of each cluster that the qcow2 file of a part has or zeroes. The lists of a chain together
// describe the whole disk, so that the next backup can find its changes without a bitmap. No restore needs them.
//
// A list begins with sumsMagic, and goes on with runs of clusters in any order. Each is a runHead, and then the
// hypervisor.ClusterSum of each of its clusters, unless they are zeros.

const (
	sumsMagic = "novaplan sums 1\n"
	sumBytes  = hypervisor.ClusterSumBytes
	// longestRun is the most clusters in a run.
	longestRun = 4096
)

// runHead is stored in big-endian order.
type runHead struct {
	First    int64
	Clusters uint16
	Zeros    bool
}

// SumsFile returns the name of the list of a part.
func SumsFile(p state.BackupPart) string { return prefix + p.Stem + sumsEnding }

// HasNoClusters reports whether the lists of parts say that those neither have nor zero any cluster.
func HasNoClusters(parts []state.BackupPart) bool {
	empty := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(sumsMagic)))
	return !slices.ContainsFunc(parts, func(p state.BackupPart) bool { return p.Sums != empty })
}

// ErrNoRoomForSums means that the controller can't keep checksums in a temporary file. They take 256 MiB for each TiB.
var ErrNoRoomForSums = errors.New("the controller's folder for temporary files can't hold the checksums")

func noRoom(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (make room there, or set TMPDIR): %w", ErrNoRoomForSums, err)
}

// tempFile leaves nothing behind. Except on Windows, that holds also if the process dies.
type tempFile struct {
	*os.File
	linked bool
}

func newTempFile() (*tempFile, error) {
	f, err := os.CreateTemp("", "novaplan-sums-")
	if err != nil {
		return nil, err
	}
	return &tempFile{f, os.Remove(f.Name()) != nil}, nil
}

// Close frees the file's room. Its content no longer matters, so neither do errors.
func (f *tempFile) Close() {
	_ = f.File.Close()
	if f.linked {
		_ = os.Remove(f.Name())
	}
}

// SumList collects the list of a part while its file is written. The zero value is an empty list.
type SumList struct {
	head runHead // of the run that is not yet in the spool
	sums []byte

	file  *tempFile
	spool *bufio.Writer // It keeps its first error until the flush.
	err   error
}

// Add adds a cluster. Put reports any failure.
func (l *SumList) Add(cluster int64, sum hypervisor.ClusterSum) {
	zeros := sum == hypervisor.ClusterSum{}
	if cluster != l.head.First+int64(l.head.Clusters) || zeros != l.head.Zeros || l.head.Clusters == longestRun {
		l.endRun()
		l.head = runHead{First: cluster, Zeros: zeros}
	}
	l.head.Clusters++
	if !zeros {
		l.sums = append(l.sums, sum[:]...)
	}
}

func (l *SumList) endRun() {
	if l.file == nil && l.err == nil {
		l.file, l.err = newTempFile()
		l.spool = bufio.NewWriter(l.file)
		_, _ = l.spool.WriteString(sumsMagic)
	}
	if l.err == nil && l.head.Clusters > 0 {
		_ = binary.Write(l.spool, binary.BigEndian, l.head)
		_, _ = l.spool.Write(l.sums)
	}
	l.head, l.sums = runHead{}, l.sums[:0]
}

// Put stores the list for a part, and notes its digest there. After ErrNoRoomForSums nothing was stored.
func (l *SumList) Put(ctx context.Context, s Store, p *state.BackupPart) error {
	l.endRun()
	if l.err == nil {
		l.err = l.spool.Flush()
	}
	if l.err == nil {
		_, l.err = l.file.Seek(0, io.SeekStart)
	}
	if l.err != nil {
		return noRoom(l.err)
	}
	digest := sha256.New()
	err := s.Put(ctx, SumsFile(*p), func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, digest), l.file)
		return err
	})
	if err == nil {
		p.Sums = fmt.Sprintf("sha256:%x", digest.Sum(nil))
	}
	return err
}

// Close frees the list's room.
func (l *SumList) Close() {
	if l.file != nil {
		l.file.Close()
	}
}

// DiskSums has the checksum of each cluster of a disk, as hypervisor.Comparison needs them.
type DiskSums struct {
	file     *tempFile
	clusters int64
}

// NewDiskSums returns the checksums of a disk of zeros.
func NewDiskSums(bytes int64) (*DiskSums, error) {
	f, err := newTempFile()
	if err != nil {
		return nil, noRoom(err)
	}
	d := &DiskSums{f, (bytes + hypervisor.ClusterBytes - 1) / hypervisor.ClusterBytes}
	if err := f.Truncate(d.clusters * sumBytes); err != nil {
		f.Close()
		return nil, noRoom(err)
	}
	return d, nil
}

// Apply lays the list of a part over those before it. After an error the checksums are of no use.
func (d *DiskSums) Apply(ctx context.Context, s Store, p state.BackupPart) error {
	name, digest := SumsFile(p), sha256.New()
	err := pipe(func(w io.Writer) error { return s.Get(ctx, name, io.MultiWriter(digest, w)) },
		func(r io.Reader) error { return d.applyRuns(name, bufio.NewReader(r)) })
	if err == nil && fmt.Sprintf("sha256:%x", digest.Sum(nil)) != p.Sums {
		return fmt.Errorf("%w: %s has another checksum", ErrDamaged, name)
	}
	return err
}

func (d *DiskSums) applyRuns(name string, r io.Reader) error {
	invalid := fmt.Errorf("%w: %s is no list of checksums for this disk", ErrDamaged, name)
	buffer := make([]byte, longestRun*sumBytes)
	if _, err := io.ReadFull(r, buffer[:len(sumsMagic)]); err != nil || string(buffer[:len(sumsMagic)]) != sumsMagic {
		return invalid
	}
	for {
		var head runHead
		err := binary.Read(r, binary.BigEndian, &head)
		if err == io.EOF {
			return nil
		}
		if err != nil || head.Clusters > longestRun || head.First < 0 || head.First > d.clusters-int64(head.Clusters) {
			return invalid
		}
		sums := buffer[:int(head.Clusters)*sumBytes]
		if head.Zeros {
			clear(sums)
		} else if _, err := io.ReadFull(r, sums); err != nil {
			return invalid
		}
		if _, err := d.file.WriteAt(sums, head.First*sumBytes); err != nil {
			return noRoom(err)
		}
	}
}

// ReadAt implements io.ReaderAt.
func (d *DiskSums) ReadAt(p []byte, offset int64) (int, error) { return d.file.ReadAt(p, offset) }

// Close frees the room of the checksums.
func (d *DiskSums) Close() { d.file.Close() }
