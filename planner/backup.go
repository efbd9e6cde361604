package planner

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// backupsAtOnce is how many backups a controller that keeps the fleet has under way. An instance that waits for its own
// in the queue gets no other operation, so the rest isn't approved yet.
const backupsAtOnce = 4

// backup is one that is due.
type backup struct {
	want  *spec.Instance
	have  *state.Instance
	last  time.Time // when the last one was made; zero: there is none
	at    time.Time // since when it is due
	there bool      // the instance is where its disk can be copied
	jobs  []*job    // what this plan does to the instance
}

// backups copies the root disks of instances whose last backup is older than their blocks say. Nothing waits for these
// copies: each comes after what else is done to its instance, unless that gives it a new disk.
func (c *computation) backups() {
	c.besideBackups()
	if len(c.options.Asks) > 0 || c.leaves(ReasonBackup) {
		return
	}
	due := c.dueBackups()
	if c.options.Unasked {
		under := 0
		for _, j := range c.jobs {
			if j.op.MakesBackup() {
				under++
			}
		}
		slices.SortStableFunc(due, func(a, b *backup) int { return a.at.Compare(b.at) })
		due = due[:min(len(due), max(0, backupsAtOnce-under))]
	}
	taken := map[spec.Address]bool{}
	for _, b := range due {
		address := c.backupName(b.want, taken)
		taken[address] = true
		c.backUp(b, address)
	}
}

// besideBackups says what has to wait for a backup that is under way.
func (c *computation) besideBackups() {
	for _, j := range c.jobs {
		if a := j.op.Instance; c.copying[a] {
			delete(c.copying, a) // once is enough
			c.warn(Message{
				Code: CodeBackingUp, Address: a,
				Summary: fmt.Sprintf("%s is being backed up: what is done to it begins after that", a),
			})
		}
	}
}

// dueBackups returns the backups that are due and can be made, in spec order.
func (c *computation) dueBackups() []*backup {
	var due []*backup
	of := map[spec.Address]*backup{}
	last := lastBackups(c.st)
	for i := range c.spec.Instances {
		in := &c.spec.Instances[i]
		if in.Backup == nil || slices.Contains(c.options.NoBackup, in.Address) {
			continue
		}
		have, placed := c.st.Instances.Get(string(in.Address))
		if s, shelved := c.st.Shelved.Get(string(in.Address)); shelved && !placed { // it may come back
			have = &s.Instance
		}
		if have == nil {
			continue
		}
		b := &backup{want: in, have: have, last: last[have.UUID]}
		if b.at = nextBackup(in, have, b.last); !b.at.After(c.now) {
			of[in.Address], due = b, append(due, b)
		}
	}
	if len(due) == 0 {
		return nil
	}
	for _, r := range c.kept {
		if b := of[r.address()]; b != nil {
			b.there = true
		}
	}
	for _, j := range c.jobs {
		if b := of[j.op.Instance]; b != nil {
			b.jobs = append(b.jobs, j)
		}
	}
	return slices.DeleteFunc(due, func(b *backup) bool { return !b.possible() })
}

// possible reports whether there is a disk to copy when the rest of the plan is done.
func (b *backup) possible() bool {
	rescued := b.have.Rescued()
	for _, j := range b.jobs {
		switch {
		case j.op.Action == state.Shelve, j.op.Action == state.Rescue, j.op.MakesBackup():
			return false
		case j.op.Action == state.Unrescue:
			rescued = false
		case !j.existing && (j.op.Kind.Returns() || j.op.Kind.FromDead()):
			b.there = true
		}
	}
	return b.there && !rescued
}

// backUp adds the job that makes a backup.
func (c *computation) backUp(b *backup, address spec.Address) {
	reason := state.Reason{Code: ReasonBackup, Message: "the first one"}
	if !b.last.IsZero() {
		reason.Message = fmt.Sprintf("the last one is %s old", age(c.now.Sub(b.last)))
	}
	c.add(&job{
		op: state.Operation{Action: state.TakeSnapshot, Instance: b.want.Address, From: b.have.Host, Reason: reason,
			Snapshot: &state.DiskSnapshot{Address: address, BackupOf: b.have.UUID}},
		from: -1, to: -1, occupant: c.occupant(b.have),
		first: slices.ContainsFunc(b.jobs, func(j *job) bool { return j.op.Action == state.Rebuild }),
	}, &Change{
		Address: b.want.Address, Name: b.want.Address.Short(), Action: ActBackup, From: b.have.Host, Reason: reason,
		Details: []string{
			fmt.Sprintf("a full copy of its root disk, at most %s", binarySize(b.have.Size.DiskMiB<<20)),
		},
	})
}

// backupName names a backup after its instance and the time.
func (c *computation) backupName(in *spec.Instance, taken map[spec.Address]bool) spec.Address {
	name := in.Name + "-backup-" + c.now.UTC().Format("20060102T150405Z")
	for n := 1; ; n++ {
		address := spec.NewAddress("snapshot", name)
		if n > 1 {
			address = spec.NewAddress("snapshot", name+"-"+strconv.Itoa(n))
		}
		if _, made := c.st.Snapshots.Get(string(address)); !made && !taken[address] && c.index.Images[address] == nil {
			return address
		}
	}
}

// NextBackup returns when the next backup becomes due of those that aren't yet, the zero time when there is none.
func NextBackup(st state.State, now time.Time) (next time.Time) {
	if st.Desired == nil {
		return next
	}
	last := lastBackups(st)
	for i := range st.Desired.Spec.Instances {
		in := &st.Desired.Spec.Instances[i]
		have, placed := st.Instances.Get(string(in.Address))
		if in.Backup == nil || !placed {
			continue
		}
		if at := nextBackup(in, have, last[have.UUID]); at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// nextBackup is an interval after the last one, or after the instance was created: what it had then, its image has.
func nextBackup(in *spec.Instance, have *state.Instance, last time.Time) time.Time {
	if last.Before(have.CreatedAt) {
		last = have.CreatedAt
	}
	return last.Add(in.Backup.Interval)
}

// lastBackups returns when the last backup of each instance was made, by UUID.
func lastBackups(st state.State) map[string]time.Time {
	last := map[string]time.Time{}
	for _, s := range st.Snapshots.All() {
		if s.BackupOf != "" && s.At.After(last[s.BackupOf]) {
			last[s.BackupOf] = s.At
		}
	}
	return last
}

// age is a duration as precise as people want it: 26h, 15m.
func age(d time.Duration) string {
	if d >= time.Hour {
		return shortDuration(d.Truncate(time.Hour))
	}
	return shortDuration(d.Truncate(time.Minute))
}
