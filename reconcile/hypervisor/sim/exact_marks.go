package sim

import "math/bits"

// UseExactMarks makes the marks of qcow2 files behave more like real ones. A host that loses power spoils those of its
// active guests, and an incremental copy takes only the room and time of its blocks. It isn't journalled.
func (w *World) UseExactMarks() {
	w.transact(func(*txn) { w.exactMarks = true })
}

// spoilMarks removes the marks of the files that the guests of a host have open.
func (t *txn) spoilMarks(h *host) {
	if !t.w.exactMarks {
		return
	}
	for _, d := range h.domains {
		if !d.Power.Active() {
			continue
		}
		for _, at := range writableDisks(d.currentDef()) {
			if f := t.w.findFile(h, at); f.volume != nil && f.Marks != "" {
				f.Marks, f.Dirty = "", nil
				t.logVolume(f.pool, f.name)
			}
		}
	}
}

// bytesOfChanges returns the bytes of an incremental copy with that bitmap, of a disk that has allocated whole.
func (w *World) bytesOfChanges(bitmap uint32, whole int64) int64 {
	if !w.exactMarks {
		return whole
	}
	return min(whole, max(w.opts.BlockBytes, 64<<10)*int64(bits.OnesCount32(bitmap)))
}
