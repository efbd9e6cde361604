package judge

import "slices"

// consent is a Consent with its course.
type consent struct {
	Consent
	began, ended Time
	givesBack    []Disk // the recorded disks at its beginning, if it GivesBack
	branches     map[DiskID][]branch
}

// branch is data that a disk may have while it is being replaced.
type branch struct {
	data Data
	// It is, or descends from, what the disk had before, or what the disk is to get. These may be equal.
	isOld, isNew bool
}

// hasConsent reports whether a consent that fits has held for an owner at some time of a period.
func (j *Judge) hasConsent(owner string, from, until Time, fits func(*consent) bool) bool {
	return slices.ContainsFunc(j.consents[owner], func(c *consent) bool {
		return c.began <= until && from <= c.ended && fits(c)
	})
}

// wasSentWith reports whether the present event's call was sent under a consent that fits.
func (j *Judge) wasSentWith(owner string, fits func(*consent) bool) bool {
	return j.hasConsent(owner, j.event.Sent, j.event.Sent, fits)
}

func anyConsent(*consent) bool { return true }

// isBusy reports whether approved work is under way for an owner.
func (j *Judge) isBusy(owner string) bool { return j.hasConsent(owner, Never, Never, anyConsent) }

func (j *Judge) takeConsents() {
	for _, next := range j.event.Consents {
		c := j.open[next.Name]
		if c == nil {
			c = j.beginConsent(next)
		}
		c.Consent = next
		if next.Outcome == "" {
			continue
		}
		j.judgeOutcome(c)
		for _, d := range c.givesBack {
			if f := j.findFile(d.Place); f != nil {
				f.isForeign = true
			}
		}
		c.ended = j.event.At
		delete(j.open, c.Name)
	}
}

func (j *Judge) beginConsent(given Consent) *consent {
	c := &consent{began: j.event.At, ended: Never, branches: map[DiskID][]branch{}}
	j.open[given.Name] = c
	for _, owner := range given.Owners {
		j.consents[owner] = append(j.consents[owner], c)
	}
	for id, disks := range j.recorded {
		if given.GivesBack && slices.Contains(given.Owners, id.Owner()) {
			c.givesBack = append(c.givesBack, disks...)
		}
	}
	for _, d := range given.Replaces {
		old := branch{data: j.head(d.ID), isOld: true}
		promised, ok := j.read(d)
		if _, isWhole := j.origins[promised]; ok && (isWhole || promised == Data{}) {
			c.branches[d.ID] = []branch{{promised, promised == old.data, true}}
			old.isNew = promised == old.data
		}
		c.branches[d.ID] = append(c.branches[d.ID], old)
	}
	return c
}

// findBranch returns the index of the branch of a disk that has some data, or -1.
func (c *consent) findBranch(id DiskID, data Data) int {
	return slices.IndexFunc(c.branches[id], func(b branch) bool { return b.data == data })
}

// followWrite moves a branch on. The promised data stays a branch, because another attempt begins with it again.
func (c *consent) followWrite(id DiskID, was, now Data) {
	all := c.branches[id]
	for i, b := range slices.Backward(all) {
		if b.data != was {
			continue
		}
		b.data = now
		if i == 0 && b.isNew {
			c.branches[id] = append(all, b)
		} else {
			all[i] = b
		}
		return
	}
}
