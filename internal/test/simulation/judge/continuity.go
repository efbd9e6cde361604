package judge

import (
	"fmt"
	"slices"
)

// version is data that a disk has had, from an event until its next version.
type version struct {
	data  Data
	event int
	at    Time
}

// startByHand is what a disk had when its guest was started by hand.
type startByHand struct {
	version
	// undoneOn is the guest's host, if it has gone on there with a replacement that the record has undone.
	undoneOn string
}

// origin is the write that has made some data.
type origin struct {
	disk  DiskID
	guest string
	at    Time
}

// pastOf returns all versions of a disk. Every disk begins empty.
func (j *Judge) pastOf(id DiskID) []version {
	if j.pasts[id] == nil {
		j.pasts[id] = []version{{}}
	}
	return j.pasts[id]
}

// head returns the data that a guest must find on a disk.
func (j *Judge) head(id DiskID) Data {
	past := j.pastOf(id)
	return past[len(past)-1].data
}

func (j *Judge) setHead(id DiskID, data Data) {
	delete(j.beforeUndo, id)
	j.pasts[id] = append(j.pastOf(id), version{data, j.Counts[Events], j.event.At})
}

func (j *Judge) hasHad(id DiskID, data Data) bool {
	return slices.ContainsFunc(j.pastOf(id), func(v version) bool { return v.data == data })
}

// isSeen reports whether a guest that executes has a disk.
func (j *Judge) isSeen(id DiskID) bool {
	for _, d := range j.domains {
		if d.executes() && d.has(Disk{ID: id}) {
			return true
		}
	}
	return false
}

func (j *Judge) describe(data Data) string {
	if o, ok := j.origins[data]; ok {
		return fmt.Sprintf("what %s wrote to %s at %s", o.guest, o.disk, round(o.at))
	}
	if data == (Data{}) {
		return "an empty disk"
	}
	return fmt.Sprintf("%v, which no disk ever had", data)
}

func (j *Judge) takeWrites(writer *domain) {
	for _, d := range writer.Disks {
		was := j.head(d.ID)
		now, _ := j.read(d)
		if now == was {
			continue
		}
		j.Counts[Writes]++
		delete(j.forgotten, d.ID)
		j.setHead(d.ID, now)
		j.origins[now] = origin{d.ID, writer.Name, j.event.At}
		if j.origins[was].disk == d.ID { // Otherwise this disk was filled from another.
			delete(j.tips, was)
		}
		j.tips[now] = &tip{origin: j.origins[now], used: j.event.At, until: Never}
		for _, c := range j.open {
			c.followWrite(d.ID, was, now)
		}
	}
}

func (j *Judge) noteStartsByHand() {
	for _, next := range j.event.Domains {
		if was := j.domains[next.Key()]; j.event.ByHand && next.Power == Running && was != nil && !was.executes() {
			for _, d := range next.Disks {
				start := startByHand{version: version{data: j.head(d.ID), at: j.event.At}}
				if data, _ := j.read(d); data == j.beforeUndo[d.ID] && data != start.data {
					start.undoneOn = next.Host
				}
				j.beforeStart[d.ID] = start
			}
		}
	}
}

// judgeViews is the rule Continuity: a guest sees the last write to each disk, unless a consent replaces that.
func (j *Judge) judgeViews() {
	for _, key := range j.sortedGuests() {
		guest := j.domains[key]
		for _, d := range guest.Disks {
			if data, _ := j.read(d); data != j.head(d.ID) {
				j.judgeSwitch(d.ID, data, guest.Host, fmt.Sprintf("%s sees in %s", guest, d.Path))
			}
		}
	}
}

// sortedGuests returns the keys of the domains that execute.
func (j *Judge) sortedGuests() (keys []string) {
	for key, d := range j.domains {
		if d.executes() {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// judgeSwitch gives a disk on a host other data than it had.
func (j *Judge) judgeSwitch(id DiskID, data Data, host, who string) {
	j.Counts[Switches]++
	before, wasStarted := j.beforeStart[id]
	isLeft := before.undoneOn != "" && before.undoneOn != host
	isUnknowable := wasStarted && data == before.data && (isLeft || j.wasDestroyed(j.recorded[id], before.at))
	last, wasUndone := j.beforeUndo[id]
	goesOn := wasUndone && data == last && j.event.ByHand
	isBranch := func(c *consent) bool { return c.findBranch(id, data) >= 0 }
	if !isUnknowable && !goesOn && !j.hasConsent(id.Owner(), Never, Never, isBranch) {
		j.failf(Continuity, "%s %s instead of %s, and no plan says so", who, j.describe(data), j.describe(j.head(id)))
	}
	j.setHead(id, data)
}

// judgeOutcome applies the rule Continuity to the record at the end of approved work, because a guest that is off sees
// nothing. After a success, each replaced disk has what was promised.
func (j *Judge) judgeOutcome(c *consent) {
	for id := range c.branches {
		disks := j.recorded[id]
		if c.Outcome == Failed {
			j.undoSwitch(c, id)
		}
		if c.Outcome == Failed || len(disks) == 0 {
			continue
		}
		data, ok := j.read(disks[0]) // judgeRecord reports a missing file.
		if ok && !slices.ContainsFunc(disks, j.hasHead) {
			j.judgeSwitch(id, data, disks[0].Host, fmt.Sprintf("%s has recorded %s with", c.Name, disks[0].Place))
		}
		if i := c.findBranch(id, j.head(id)); ok && (i < 0 || !c.branches[id][i].isNew) {
			j.failf(Continuity, "%s has succeeded, but %s still has %s", c.Name, id, j.describe(j.head(id)))
		}
	}
}

// undoSwitch decides what a disk has after its replacement has failed: what its guest sees, or else the branch that
// the record names, or else the old one.
func (j *Judge) undoSwitch(c *consent, id DiskID) {
	if j.isSeen(id) {
		return
	}
	at := slices.IndexFunc(c.branches[id], func(b branch) bool { return b.isOld })
	for _, d := range j.recorded[id] {
		if data, ok := j.read(d); ok && c.findBranch(id, data) >= 0 {
			at = c.findBranch(id, data)
		}
	}
	if data, last := c.branches[id][at].data, j.head(id); data != last {
		j.setHead(id, data)
		j.beforeUndo[id] = last
	}
}
