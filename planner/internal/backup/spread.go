package backup

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// Guests that began on one night would have all their full backups on the same nights for ever. So a chain ends early
// if its night has more than its share of bytes and tonight has less. No chain grows longer than its block allows.
// That concerns only chains of a fixed length. state.State.ChainEnd staggers the others.

// cycle is equal for the guests whose nights are compared.
type cycle struct {
	interval time.Duration
	length   int
}

// fullCopy is a guest's next full backup, or the one that it has had tonight.
type fullCopy struct {
	night  int // 0 is tonight
	bytes  int64
	nights []int64 // the bytes of all full copies in its cycle, by night
}

// spreadFullCopies decides which of the backups are full ahead of their time.
func spreadFullCopies(given *input.Given, tt *timetable, due []*dueCopy) {
	if len(due) == 0 {
		return
	}
	copies := foreseeFullCopies(given, tt)
	for _, b := range due {
		c := copies[b.Address]
		if c.night == 0 {
			continue
		}
		var total int64
		for _, bytes := range c.nights {
			total += bytes
		}
		share, tonight, then := total/int64(len(c.nights)), c.nights[0], c.nights[c.night]
		// The margins keep disks that grow a little from changing nights back and forth.
		b.full = tonight < share && then > share+share/20 && then-tonight > c.bytes*3/2
		if b.full {
			c.nights[0], c.nights[c.night] = tonight+c.bytes, then-c.bytes
		}
	}
}

// foreseeFullCopies returns the next full copy of each guest that has chains of daily or rarer backups.
func foreseeFullCopies(given *input.Given, tt *timetable) map[spec.Address]fullCopy {
	st, early := given.State, map[spec.Address]bool{}
	for op := range st.Open() {
		if op.Backup != nil && op.Backup.Full {
			early[op.Subject()] = true
		}
	}
	copies, cycles := map[spec.Address]fullCopy{}, map[cycle][]int64{}
	for t := range tt.turns(st, given.Spec) {
		key := cycle{t.Rules.Interval, t.Rules.ChainLength()}
		if key.interval < day || key.length < 2 || !t.Rules.HasPlace() || t.Rules.FullEvery == 0 {
			continue
		}
		all := st.BackupsOf(t.uuid)
		if len(all) == 0 || isAlwaysFull(all) {
			continue
		}
		if cycles[key] == nil {
			cycles[key] = make([]int64, key.length)
		}
		chain, _ := st.Chain(all[0])
		c := fullCopy{night: max(0, key.length-len(chain)), nights: cycles[key]}
		if early[t.Address] {
			c.night = 0
		} else if t.Due.Sub(given.Now) > key.interval/2 { // It has had tonight's backup.
			c.night = (c.night + 1) % key.length
		}
		for _, d := range chain[len(chain)-1].Disks {
			c.bytes += d.FileBytes
		}
		c.nights[c.night] += c.bytes
		copies[t.Address] = c
	}
	return copies
}

// isAlwaysFull reports whether the newest backups suggest that a guest can have no incremental ones. It then weighs on
// all nights alike.
func isAlwaysFull(newest []*state.Backup) bool {
	return len(newest) >= 3 && !slices.ContainsFunc(newest[:3], func(b *state.Backup) bool { return b.Parent != "" })
}
