package judge

import (
	"maps"
	"slices"
)

// holding is a Holding with the times of its last change, and of the last change of its disks.
type holding struct {
	Holding
	since, named Time
}

func (h Holding) has(p Place) bool {
	return slices.ContainsFunc(h.Disks, func(d Disk) bool { return d.Place == p })
}

// entry is what the record said about a disk when its owner was last idle.
type entry struct {
	paths []string
	// isVoid is set if it was reported already, or a disaster has made it false. That lasts until it is true again.
	isVoid bool
}

func (j *Judge) takeHoldings() {
	if len(j.event.Holdings) == 0 {
		return
	}
	for _, h := range j.event.Holdings {
		named := j.event.At
		if was := j.holdings[h.Name]; was != nil && slices.Equal(was.Disks, h.Disks) {
			named = was.named
		}
		for _, c := range j.copies { // The files of a copy that is given up were named before, and may be gone already.
			if slices.ContainsFunc(c.Disks, func(d Disk) bool { return h.has(d.Place) }) {
				named = min(named, c.From)
			}
		}
		j.holdings[h.Name] = &holding{h, j.event.At, named}
		if h.IsGone {
			delete(j.holdings, h.Name)
		}
	}
	for id := range j.pasts {
		if j.event.IsDisaster && j.recorded[id] == nil && !j.isSeen(id) {
			j.forgotten[id] = true
		}
	}
	clear(j.recorded)
	for _, name := range slices.Sorted(maps.Keys(j.holdings)) {
		for _, d := range j.holdings[name].Disks {
			if d.ID != "" {
				j.recorded[d.ID] = append(j.recorded[d.ID], d)
			}
		}
	}
	if j.event.IsDisaster {
		for _, f := range j.files {
			f.isForeign = true
		}
		for data, t := range j.tips {
			t.isAstray = t.isAstray || t.until != Never || data != j.head(t.disk)
		}
	}
}

// isSettled reports whether the record claims to know where the disks of an owner are.
func (j *Judge) isSettled(owner string) bool {
	for _, h := range j.holdings {
		if h.IsFrozen && slices.Contains(h.Owners, owner) {
			return false
		}
	}
	return !j.isBusy(owner)
}

func (j *Judge) hasHead(d Disk) bool {
	data, ok := j.read(d)
	return ok && data == j.head(d.ID)
}

// judgeRecord is the rule TrueRecord: the file that the record has for a disk has that disk's data, which matters most
// while no guest sees it. The record may lag behind a guest that a late call or an outsider has put on another file.
func (j *Judge) judgeRecord() {
	for id, disks := range j.recorded {
		if data, ok := j.read(disks[0]); j.forgotten[id] && ok && data != j.head(id) && j.hasHad(id, data) {
			j.setHead(id, data)
		}
		e, isTrue := j.entries[id], slices.ContainsFunc(disks, j.hasHead)
		e.isVoid = !isTrue && (e.isVoid || j.event.IsDisaster || j.wasDestroyed(disks, 0))
		isNew := slices.ContainsFunc(disks, func(d Disk) bool { return !slices.Contains(e.paths, d.Path) })
		if (isNew || !isTrue) && j.isSettled(id.Owner()) {
			if !isTrue && !e.isVoid && (isNew || !j.hasMovedOn(id)) {
				e.isVoid = true
				j.failf(TrueRecord, "the record has %s for %s, which lacks %s", disks[0].Place, id, j.describe(j.head(id)))
			}
			e.paths = nil
			if isNew {
				j.Counts[Results]++
			}
			for _, d := range disks {
				e.paths = append(e.paths, d.Path)
			}
		}
		j.entries[id] = e
	}
}

// hasMovedOn reports whether a domain or an outsider's file has the data of a disk.
func (j *Judge) hasMovedOn(id DiskID) bool {
	for _, guest := range j.domains {
		if slices.ContainsFunc(guest.Disks, func(d Disk) bool { return d.ID == id && j.hasHead(d) }) {
			return true
		}
	}
	for _, f := range j.files {
		if f.isForeign && f.data == j.head(id) && f.data != (Data{}) {
			return true
		}
	}
	return false
}
