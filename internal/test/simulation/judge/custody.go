package judge

import (
	"slices"
)

// tip is the last write of a branch. A disk leaves its branch when it is replaced or terminated.
type tip struct {
	origin
	used  Time // when a guest or the record last had it outside the trash
	until Time // it must be kept
	// isAstray is set if the record needn't know it any more: that was reported, or it was in the trash of a lost record.
	isAstray bool
	// isStruck is set during a disaster that takes a file with it. Nobody has promised to keep its other copies.
	isStruck bool
	isPurged bool // somebody has asked to delete it from the trash, since it was last used
}

// whereabouts says who has a tip.
type whereabouts struct {
	exists  bool
	isKnown bool // a domain or the record names a file with it, or the record needn't
	isUsed  bool // by its guest, or by the record outside the trash
	expires Time // the last entry of the trash that has it; zero if there is none
	isHeld  bool // by an entry that nobody has purged
}

// judgeCustody is the rule Custody: the last write of every branch stays in a file until the trash has had its time.
// Unless its guest is being worked on or frozen, the record or a domain names that file.
func (j *Judge) judgeCustody() {
	all := j.locateTips()
	for data, t := range j.tips {
		w := all[data]
		switch {
		case w.isUsed:
			t.used, t.until, t.isPurged = j.event.At, Never, false
		case data == j.head(t.disk) && j.findGivingUp(t.disk, t.used) == nil:
			// The time of the trash begins only with a consent.
		case w.expires > 0 && t.until > j.event.At: // Once its time is over, a deletion may be on its way.
			t.until = w.expires
			if w.isHeld && !t.isPurged { // Otherwise other copies, such as a replica, stay only as long as they say.
				t.until = max(t.until, j.leftAt(t)+j.retention)
			}
		}
		mustStay := j.event.At < t.until
		switch {
		case t.isStruck && !w.isUsed:
			delete(j.tips, data)
		case !w.exists:
			delete(j.tips, data)
			j.Counts[LastCopies]++
			if mustStay && !j.event.IsDisaster {
				j.failf(Custody, "%s is in no file any more", j.describe(data))
			}
			if !mustStay && data == j.head(t.disk) && j.recorded[t.disk] == nil {
				j.forgotten[t.disk] = true
			}
		case mustStay && !w.isKnown && !t.isAstray && j.isSettled(t.disk.Owner()):
			t.isAstray = true
			j.failf(Custody, "%s is neither in a disk nor in the trash", j.describe(data))
		}
		t.isStruck = false
	}
}

// findGivingUp returns the first consent since some time that replaces a disk or gives it up, or nil.
func (j *Judge) findGivingUp(id DiskID, since Time) *consent {
	for _, c := range j.consents[id.Owner()] {
		if since <= c.ended && (slices.Contains(c.GivesUp, id) || c.branches[id] != nil) {
			return c
		}
	}
	return nil
}

// leftAt returns the earliest time at which a tip can have gone to the trash.
func (j *Judge) leftAt(t *tip) Time {
	if c := j.findGivingUp(t.disk, t.at); c != nil {
		return max(t.at, c.began)
	}
	return t.at
}

func (j *Judge) locateTips() map[Data]whereabouts {
	all := make(map[Data]whereabouts, len(j.tips))
	note := func(f *file, edit func(*tip, *whereabouts)) {
		if f != nil && j.tips[f.data] != nil {
			w := all[f.data]
			edit(j.tips[f.data], &w)
			all[f.data] = w
		}
	}
	for _, h := range j.holdings {
		for _, d := range h.Disks {
			f := j.findFile(d.Place)
			note(f, func(t *tip, w *whereabouts) {
				w.isKnown, f.isForeign = true, f.isForeign && h.Expires > 0
				switch {
				case h.IsPurged:
					w.expires, t.isPurged = max(w.expires, h.since), true
				case h.Expires > 0 && h.named < t.at && j.wasDestroyed([]Disk{d}, h.named):
					// The entry's own file is lost. It doesn't keep the later writes to a shared file of that name.
				case h.Expires > 0:
					w.expires, w.isHeld = max(w.expires, h.Expires), true
				case slices.Contains(h.Owners, t.disk.Owner()):
					w.isUsed = true
				}
			})
		}
	}
	for _, guest := range j.domains {
		for _, d := range guest.Disks {
			note(j.findFile(d.Place), func(t *tip, w *whereabouts) {
				w.isKnown = w.isKnown || d.ID == t.disk
				w.isUsed = w.isUsed || d.ID == t.disk && guest.executes()
			})
		}
	}
	for _, f := range j.files {
		note(f, func(_ *tip, w *whereabouts) { w.exists, w.isKnown = true, w.isKnown || f.isForeign })
	}
	return all
}

// judgeFileChange is the rule Custody for single files, whatever other copies there are. novaplan takes nothing from
// under a guest or a foreign domain, nor from the trash before its time. Only approved work deletes a recorded disk.
func (j *Judge) judgeFileChange(next File) {
	f := j.files[next.Place]
	if f == nil || j.event.Member == "" {
		return
	}
	for _, guest := range j.domains {
		for _, d := range guest.Disks {
			if (guest.executes() || guest.Address == "") && j.standsOn(j.findFile(d.Place), f) && !j.isMerge(f.File, next) {
				j.failf(Custody, "%s has lost the data of its backing file %s", guest, f.Path)
			}
		}
	}
	if !next.IsGone {
		return
	}
	j.Counts[Deletions]++
	for _, h := range j.holdings {
		needs := func(d Disk) bool {
			own := j.findFile(d.Place)
			return !d.IsSpare && (own == f || j.standsOn(own, f)) && !j.wasDestroyed([]Disk{d}, h.named) &&
				!j.isIdleLayer(own, d.ID, h.Disks)
		}
		isWorkedOn := func(owner string) bool { return j.wasSentWith(owner, anyConsent) }
		isKept := !h.IsPurged && j.event.At < h.Expires || h.Expires == 0 && !slices.ContainsFunc(h.Owners, isWorkedOn)
		if isKept && h.since < j.event.Sent && slices.ContainsFunc(h.Disks, needs) {
			j.failf(Custody, "%s is deleted, which the record keeps for %s", f.Place, h.Name)
		}
	}
}

// isIdleLayer reports whether a file is no domain's disk, and lies over another file that the record has for the same
// disk, and that has all its blocks. The disk is whole without it.
func (j *Judge) isIdleLayer(f *file, id DiskID, recorded []Disk) bool {
	for _, guest := range j.domains {
		if slices.ContainsFunc(guest.Disks, func(d Disk) bool { return j.findFile(d.Place) == f }) {
			return false
		}
	}
	base := j.backingOf(f)
	return id != "" && (f.Blocks == Data{} || base != nil && isPartOf(f.File, base.File)) &&
		slices.ContainsFunc(recorded, func(d Disk) bool { return d.ID == id && d.Path == f.Backing })
}

// isMerge reports whether a change is a part of giving a file later writes to the same disk. A host that forbids commits
// does that in two steps: it pulls the whole file into its layer, and then copies the layer over the emptied file.
func (j *Judge) isMerge(was, now File) bool {
	for _, guest := range j.domains {
		for _, d := range guest.Disks {
			layer := j.findFile(d.Place)
			if guest.executes() && layer != nil && layer.Place != was.Place && isPartOf(now, layer.File) &&
				j.isLater(was, layer.File) {
				return true
			}
		}
	}
	return j.isLater(was, now)
}

// isPartOf reports whether each block that a file has is that of another.
func isPartOf(part, whole File) bool {
	for i, block := range part.Blocks {
		if block != 0 && block != whole.Blocks[i] {
			return false
		}
	}
	return !part.IsGone
}

// isLater reports whether now has each block of was, or a later write of the same disk to it.
func (j *Judge) isLater(was, now File) bool {
	for i := range was.Blocks {
		if now.IsGone || now.Blocks[i] < was.Blocks[i] {
			return false
		}
	}
	hasNewestOf := func(f File) func(version) bool {
		return func(v version) bool { return slices.Contains(v.data[:], slices.Max(f.Blocks[:])) }
	}
	for _, past := range j.pasts {
		if slices.ContainsFunc(past, hasNewestOf(was)) && slices.ContainsFunc(past, hasNewestOf(now)) {
			return true
		}
	}
	return false
}
