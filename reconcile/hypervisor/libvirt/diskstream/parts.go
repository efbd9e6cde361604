package diskstream

import (
	"io"
	"math"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Send finds the data of a disk, compares what no bitmap has told, and passes the files to d.Save. l has the changes
// that are known. stride is hypervisor.Stride. Send reports whether the files add to earlier ones.
func (l *Layout) Send(disk Disk, d hypervisor.DiskStream, stride func(bytes int64) int64) (adds bool, err error) {
	if err := l.FindData(disk, d.Room, d.Scanned); err != nil {
		return false, err
	}
	var earlier *hypervisor.Comparison
	if d.Compare != nil && (l.Known() < l.size || d.Refines) {
		earlier = d.Compare(l.DataBytes())
	}
	if adds = earlier != nil || l.Known() == l.size; !adds && l.Known() > 0 {
		d.Compare = nil
		return NewLayout(l.size).Send(disk, d, stride)
	}
	left, least, most := l.DataBytes(), int64(0), int64(math.MaxInt64)
	if d.Splits {
		most = stride(left) + cluster - 1 // Ten strides leave no rest for an eleventh file.
	}
	if d.Resume != nil && l.Known() > 0 {
		least = d.Resume.Reached
	}
	for begin, end := int64(0), int64(0); begin < l.size && err == nil; begin = end {
		var part *Layout
		part, end = l.Cut(begin, least, most)
		if left -= part.DataBytes(); earlier != nil && d.Refines {
			err = part.LimitToDifferences(disk, *earlier, begin, end)
		} else if earlier != nil {
			err = part.LimitToDifferences(disk, *earlier, max(begin, l.Known()), end)
		}
		if err == nil {
			about := hypervisor.Part{Offset: begin, End: end, Length: part.Length(), IsEmpty: part.IsEmpty(), Adds: adds}
			if earlier == nil || earlier.Until > 0 {
				about.Left = left
			}
			err = d.Save(about, func(w io.Writer) error { return part.Write(w, disk, d.Summed) })
		}
	}
	return adds, err
}
