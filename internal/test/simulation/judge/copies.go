package judge

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// claim is a Copy with what its files held when it was last judged.
type claim struct {
	Copy
	held []Data
	// isVoid is set if it was reported already, or a disaster has made it false. It counts again with a new instant.
	isVoid bool
}

// judgeCopies is the rule TrueCopies: a copy has all its disks as they were at one instant, and that is when the record
// says. It is judged when it is recorded, and whenever its content changes.
func (j *Judge) judgeCopies() {
	for _, next := range j.event.Copies {
		was := j.copies[next.Name]
		if delete(j.copies, next.Name); next.IsGone {
			continue
		}
		c := &claim{Copy: next, isVoid: was != nil && was.isVoid && next.From <= was.From}
		j.copies[c.Name] = c
		if was == nil || next.From > was.From {
			j.Counts[c.Class]++
			j.judgeCopy(c)
		}
	}
	for _, c := range j.copies {
		if j.event.Writer == "" && (j.event.IsDisaster || !j.isBusy(c.Owner)) {
			j.judgeCopy(c)
		}
	}
}

func (j *Judge) judgeCopy(c *claim) {
	if c.isVoid {
		return
	}
	why := j.findFlaw(c)
	c.isVoid = why != ""
	if c.isVoid && !j.event.IsDisaster && !j.wasDestroyed(c.Disks, c.From) {
		j.failf(TrueCopies, "%s is said to be of %s or later, but %s", c.Name, round(c.From), why)
	}
}

// findFlaw says what is wrong with a copy, or returns "".
func (j *Judge) findFlaw(c *claim) string {
	held := make([]Data, len(c.Disks))
	for i, d := range c.Disks {
		var ok bool
		held[i], ok = j.read(d)
		if !ok {
			return fmt.Sprintf("%s or its layer is missing", d.Place)
		}
	}
	if slices.Equal(held, c.held) || j.hadTogether(&c.Copy, held, 0, 0, math.MaxInt) {
		c.held = held
		return ""
	}
	var parts []string
	for i, d := range c.Disks {
		parts = append(parts, fmt.Sprintf("%s as %s", j.describe(held[i]), d.ID))
	}
	return "it has " + strings.Join(parts, ", and ")
}

// hadTogether reports whether the disks of a copy, from the n-th on, had their data after one and the same event, which
// is from first on and before end.
func (j *Judge) hadTogether(c *Copy, held []Data, n, first, end int) bool {
	if first >= end || n == len(held) {
		return first < end
	}
	next := version{event: math.MaxInt, at: Never}
	for _, v := range slices.Backward(j.pastOf(c.Disks[n].ID)) {
		if next.at < c.From {
			break
		}
		if v.data == held[n] && v.at <= c.Until && j.hadTogether(c, held, n+1, max(first, v.event), min(end, next.event)) {
			return true
		}
		next = v
	}
	return false
}
