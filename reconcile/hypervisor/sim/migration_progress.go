package sim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// migrationCourse says how the figures of a migration develop. As in libvirt, there are none while the destination's
// QEMU starts. Then they count the disks, and only then the memory, whose remaining bytes fall to nothing in each pass.
// Its field names are stored.
type migrationCourse struct {
	DiskBytes   int64     `json:",omitempty"`
	DisksBegin  time.Time `json:",omitzero"`
	MemoryBegin time.Time `json:",omitzero"`
	Passes      []int64   `json:",omitempty"` // the bytes of each pass over the memory from MemoryBegin on
	Sent        int64     `json:",omitempty"` // the bytes of memory that were sent before a hurry
	Trouble     FaultKind `json:",omitempty"`
	Cut         bool      `json:",omitempty"` // the connections of its disks are closed
}

// heldBack is the trouble of a migration whose bitmaps don't fit into the downtime.
const heldBack FaultKind = "bitmaps"

// planCourse sets the times of a migration that begins now. fault may be "".
func (t *txn) planCourse(m *migration, d *domain, req hypervisor.MigrateRequest, fault FaultKind) {
	speed, memory := t.w.migrationSpeed(req), m.Bytes-m.DiskBytes
	m.Passes = []int64{memory}
	for dirty := memory * 2 / 3; fault == Churn && dirty > 32<<20; dirty = dirty * 2 / 3 {
		m.Passes, memory = append(m.Passes, dirty), memory+dirty
	}
	m.DisksBegin = t.now.Add(t.w.memoryTime(d.currentDef().MemoryMiB))
	m.MemoryBegin = m.DisksBegin.Add(t.w.transferTime(m.DiskBytes, speed))
	m.Ends = m.MemoryBegin.Add(t.w.transferTime(memory, speed))
	bitmaps, downtimeMs := t.dropMigratedMarks(m, req.KeptMarks), int64(cmp.Or(req.MaxDowntimeMs, 300))
	switch {
	case fault == Break:
		m.Ends, m.Breaks = m.Began.Add(m.Ends.Sub(m.Began)/2), true
	case fault == Stick, fault == Tear, fault == Choke, fault == Flood && m.DiskBytes > 0 && !req.SynchronousWrites:
		m.Ends, m.Trouble, m.Tears = time.Time{}, fault, fault == Tear
	case speed > 0 && bitmaps > speed*downtimeMs/1000 && d.Power == hypervisor.PowerRunning:
		m.Ends, m.Trouble = time.Time{}, heldBack
	}
}

// dropMigratedMarks removes our marks from the disks that are copied, but the kept ones. It returns the bytes that QEMU
// counts for the bitmaps of other programs: one for each 64 KiB of a disk.
func (t *txn) dropMigratedMarks(m *migration, kept []string) (pending int64) {
	isOurs := func(mark string) bool { return strings.HasPrefix(mark, hypervisor.MarkPrefix) }
	isDropped := func(mark string) bool { return isOurs(mark) && !slices.Contains(kept, mark) }
	for _, disk := range m.CopyDisks {
		if f := t.w.findFile(m.source, disk); f.volume != nil && f.Marks != "" {
			pending += int64(len(slices.DeleteFunc(strings.Fields(f.Marks), isOurs))) * f.Bytes >> 16
			f.Marks = strings.Join(slices.DeleteFunc(strings.Fields(f.Marks), isDropped), " ")
			maps.DeleteFunc(f.Dirty, func(mark string, _ uint32) bool { return isDropped(mark) })
			t.logVolume(f.pool, f.name)
		}
	}
	return pending
}

// progress returns the figures that libvirt would report.
func (m *migration) progress(now time.Time) hypervisor.JobProgress {
	job := hypervisor.JobProgress{ElapsedMs: now.Sub(m.Began).Milliseconds(), Paused: m.Hurried == guestPaused}
	switch {
	case now.Before(m.DisksBegin):
		return job
	case now.Before(m.MemoryBegin):
		job.Phase, job.BytesDone = hypervisor.CopyingDisks, interpolate(m.DiskBytes, m.DisksBegin, now, m.MemoryBegin)
		job.BytesTotal, job.BytesRemaining = m.DiskBytes, m.DiskBytes-job.BytesDone
	case m.Trouble == Flood:
		job.Phase, job.BytesRemaining = hypervisor.CopyingDisks, m.DiskBytes/20
		job.BytesDone = m.DiskBytes + m.resent(job.BytesRemaining, now)
		job.BytesTotal = job.BytesDone + job.BytesRemaining
	default:
		job.Phase, job.BytesTotal = hypervisor.CopyingMemory, m.Bytes
		job.BytesDone, job.BytesRemaining = m.memoryProgress(now)
		job.BytesDone += m.DiskBytes + m.Sent
	}
	job.BytesPerSecond = int64(float64(job.BytesDone) / float64(max(1, job.ElapsedMs)) * 1000)
	return job
}

// memoryProgress returns the bytes of memory that were sent since MemoryBegin, and those left in this pass.
func (m *migration) memoryProgress(now time.Time) (done, remaining int64) {
	switch memory := m.Bytes - m.DiskBytes; {
	case m.Trouble == Choke:
		return memory / 2, memory / 2
	case m.Trouble == heldBack:
		return memory, 0
	case m.Ends.IsZero():
		return memory - memory/20 + m.resent(memory/20, now), memory / 20
	}
	passes := m.Passes
	if passes == nil { // An earlier release began it.
		passes = []int64{m.Bytes}
	}
	var all int64
	for _, bytes := range passes {
		all += bytes
	}
	done = interpolate(all, cmp.Or(m.MemoryBegin, m.Began), now, m.Ends)
	for remaining = -done; remaining <= 0 && len(passes) > 0; passes = passes[1:] {
		remaining += passes[0]
	}
	return done, remaining
}

// resent returns the bytes that were sent in vain for a guest which rewrites a backlog every second.
func (m *migration) resent(backlog int64, now time.Time) int64 {
	return backlog * int64(now.Sub(cmp.Or(m.MemoryBegin, m.Began))/time.Second)
}

// interpolate returns the part of total that steady work between two times has done.
func interpolate(total int64, from, now, to time.Time) int64 {
	if !now.Before(to) {
		return total
	}
	return int64(float64(total) * float64(now.Sub(from)) / float64(to.Sub(from)))
}
