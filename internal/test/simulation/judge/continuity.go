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

// origin is the write that has made some data.
type origin struct {
	disk DiskID
	at   Time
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
	j.pasts[id] = append(j.pastOf(id), version{data, j.Counts[Events], j.event.At})
}

func (j *Judge) describe(data Data) string {
	if o, ok := j.origins[data]; ok {
		return fmt.Sprintf("what was written to %s at %s", o.disk, round(o.at))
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
		j.setHead(d.ID, now)
		j.origins[now] = origin{d.ID, j.event.At}
		if j.origins[was].disk == d.ID { // Otherwise this disk was filled from another.
			delete(j.tips, was)
		}
		j.tips[now] = &tip{origin: j.origins[now], used: j.event.At, until: Never}
		for _, c := range j.open {
			c.followWrite(d.ID, was, now)
		}
	}
}

// judgeViews is the rule Continuity: a guest sees the last write to each disk, unless a consent replaces that.
func (j *Judge) judgeViews() {
	for _, key := range j.sortedGuests() {
		guest := j.domains[key]
		for _, d := range guest.Disks {
			if data, _ := j.read(d); data != j.head(d.ID) {
				j.judgeSwitch(d.ID, data, fmt.Sprintf("%s sees in %s", guest, d.Path))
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

// judgeSwitch gives a disk other data than it had.
func (j *Judge) judgeSwitch(id DiskID, data Data, who string) {
	j.Counts[Switches]++
	if !j.hasConsent(id.Owner(), Never, Never, func(c *consent) bool { return c.findBranch(id, data) >= 0 }) {
		j.failf(Continuity, "%s %s instead of %s, and no plan says so", who, j.describe(data), j.describe(j.head(id)))
	}
	j.setHead(id, data)
}

// judgeOutcome applies the rule Continuity to the record at the end of approved work, because a guest that is off sees
// nothing. After a success, each new file has its disk's data, and each replaced disk what was promised.
func (j *Judge) judgeOutcome(c *consent) {
	recorded := j.findRecordedFiles(c.Owners)
	if c.Outcome == Failed {
		for id := range c.branches {
			j.undoSwitch(c, id, recorded[id])
		}
		return
	}
	for id, files := range recorded {
		if len(files) == 0 {
			if !c.lacks[id] && j.disaster < c.began {
				j.failf(Continuity, "%s has recorded a file for %s that doesn't exist", c.Name, id)
			}
			continue
		}
		if c.branches[id] == nil && !slices.ContainsFunc(files, func(f *file) bool { return !c.recorded[f] }) {
			continue
		}
		j.Counts[Results]++
		if !slices.ContainsFunc(files, func(f *file) bool { return f.data == j.head(id) }) {
			j.judgeSwitch(id, files[0].data, fmt.Sprintf("%s has recorded %s with", c.Name, files[0].Place))
		}
		if c.branches[id] == nil {
			continue
		}
		if i := c.findBranch(id, j.head(id)); i < 0 || !c.branches[id][i].isNew {
			j.failf(Continuity, "%s has succeeded, but %s still has %s", c.Name, id, j.describe(j.head(id)))
		}
	}
}

// undoSwitch decides what a disk has after its replacement has failed: what its guest sees, or else the branch that
// the record names, or else the old one.
func (j *Judge) undoSwitch(c *consent, id DiskID, recorded []*file) {
	for _, d := range j.domains {
		if d.executes() && d.has(Disk{ID: id}) {
			return
		}
	}
	at := slices.IndexFunc(c.branches[id], func(b branch) bool { return b.isOld })
	for _, f := range recorded {
		if i := c.findBranch(id, f.data); i >= 0 {
			at = i
		}
	}
	if data := c.branches[id][at].data; data != j.head(id) {
		j.setHead(id, data)
	}
}
