package judge

import (
	"maps"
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
}

// holding is a Holding with the time of its last change.
type holding struct {
	Holding
	since Time
}

func (j *Judge) takeHoldings() {
	for _, h := range j.event.Holdings {
		if j.holdings[h.Name] = (&holding{h, j.event.At}); h.IsGone {
			delete(j.holdings, h.Name)
		}
	}
	if j.event.IsDisaster && len(j.event.Holdings) > 0 {
		for _, f := range j.files {
			f.isForeign = true
		}
		for data, t := range j.tips {
			t.isAstray = t.isAstray || t.until != Never || data != j.head(t.disk)
		}
	}
}

// findRecordedFiles returns the existing files that the record has as each disk of some owners.
func (j *Judge) findRecordedFiles(owners []string) map[DiskID][]*file {
	all := map[DiskID][]*file{}
	for _, name := range slices.Sorted(maps.Keys(j.holdings)) {
		for _, d := range j.holdings[name].Disks {
			if d.ID == "" || !slices.Contains(owners, d.ID.Owner()) {
				continue
			}
			files := all[d.ID]
			if f := j.findFile(d.Place); f != nil {
				files = append(files, f)
			}
			all[d.ID] = files
		}
	}
	return all
}

// whereabouts says who has a tip.
type whereabouts struct {
	exists  bool
	isKnown bool // a domain or the record names a file with it, or the record needn't
	isUsed  bool // by its guest, or by the record outside the trash
	expires Time // the last entry of the trash that has it; zero if there is none
}

// judgeCustody is the rule Custody: the last write of every branch stays in a file until the trash has had its time.
// Unless its guest is being worked on or frozen, the record or a domain names that file.
func (j *Judge) judgeCustody() {
	all := j.locateTips()
	for data, t := range j.tips {
		w := all[data]
		switch {
		case w.isUsed:
			t.used, t.until = j.event.At, Never
		case data == j.head(t.disk) && !j.isGivenUp(t): // The time of the trash begins only with a consent.
		case w.expires > 0 && t.until > j.event.At: // Once its time is over, a deletion may be on its way.
			t.until = w.expires
		}
		mustStay := j.event.At < t.until
		switch {
		case t.isStruck && !w.isUsed:
			delete(j.tips, data)
		case !w.exists:
			delete(j.tips, data)
			if j.Counts[LastCopies]++; mustStay && !j.event.IsDisaster {
				j.failf(Custody, "%s is in no file any more", j.describe(data))
			}
		case mustStay && !w.isKnown && !t.isAstray && !j.isBusy(t.disk.Owner()) && !j.isFrozen(t.disk.Owner()):
			t.isAstray = true
			j.failf(Custody, "%s is neither in a disk nor in the trash", j.describe(data))
		}
		t.isStruck = false
	}
}

func (j *Judge) isGivenUp(t *tip) bool {
	return j.hasConsent(t.disk.Owner(), t.used, Never, func(c *consent) bool {
		return slices.Contains(c.GivesUp, t.disk) || c.branches[t.disk] != nil
	})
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
				w.isKnown, f.isForeign = true, false
				switch {
				case h.IsPurged:
					w.expires = max(w.expires, h.since)
				case h.Expires > 0:
					w.expires = max(w.expires, h.Expires, t.at+j.retention)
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

func (j *Judge) isFrozen(owner string) bool {
	for _, h := range j.holdings {
		if h.IsFrozen && slices.Contains(h.Owners, owner) {
			return true
		}
	}
	return false
}

// judgeFileChange is the rule Custody for single files, whatever other copies there are. novaplan takes nothing from
// under a guest or a foreign domain, and without approved work it deletes nothing that the record keeps.
func (j *Judge) judgeFileChange(next File) {
	f := j.files[next.Place]
	if f == nil || j.event.Member == "" || !next.IsGone && !losesBlocks(f.Blocks, next.Blocks) {
		return
	}
	for _, guest := range j.domains {
		for _, d := range guest.Disks {
			if (guest.executes() || guest.Address == "") && j.standsOn(j.findFile(d.Place), f) {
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
			return !d.IsSpare && (own == f || j.standsOn(own, f))
		}
		wasKept := h.since < j.event.Sent && !h.IsPurged && (h.Expires == 0 || j.event.At < h.Expires)
		if wasKept && slices.ContainsFunc(h.Disks, needs) &&
			!slices.ContainsFunc(h.Owners, func(owner string) bool { return j.wasSentWith(owner, anyConsent) }) {
			j.failf(Custody, "%s is deleted, which the record keeps for %s", f.Place, h.Name)
		}
	}
}

// losesBlocks reports whether a change gives any block an older value. A merge of later writes doesn't.
func losesBlocks(was, now Data) bool {
	for i := range was {
		if now[i] < was[i] {
			return true
		}
	}
	return false
}
