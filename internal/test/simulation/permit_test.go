package simulation

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// permit is an approved operation that may give a guest other data than it wrote last. It lasts from the start of the
// operation until the guest is seen without any.
type permit struct {
	op     *state.Operation // as last seen
	guest  string
	disks  []state.Disk // the guest's, when the operation was first seen
	closed bool
	source string // of a revert: the ID of the operation that it takes back

	before  map[diskID]*branch   // the branch that a disk left first, and returns to if the operation is undone
	entered map[diskID][]*branch // the branches that the operation has given it
	reached map[diskID]bool      // the guest has seen the data that the operation promises
}

// notePermits follows the operations of the record.
func (s *simulation) notePermits(st state.State) {
	c := &s.content
	for id, b := range st.Backups.All() {
		c.backups[id] = cmp.Or(c.backups[id], b)
	}
	ops := maps.Collect(st.Operations.All())
	for _, id := range slices.SortedFunc(maps.Keys(ops), state.CompareIDs) { // A revert needs the earlier permits.
		op := ops[id]
		if p := c.permits[id]; p != nil {
			p.op = op
			continue
		}
		in, ok := st.Instances.Get(string(op.Instance))
		if !ok && hasReplacedDisks(op) && op.Started.After(c.checked) {
			in, ok = c.guests.Get(string(op.Instance))
		}
		if !ok || op.Started.IsZero() || op.Phase.Final() && op.Ended.Before(c.checked.Add(-quietPeriod)) {
			continue
		}
		p := &permit{
			op: op, guest: in.UUID, disks: in.Disks,
			before: map[diskID]*branch{}, entered: map[diskID][]*branch{}, reached: map[diskID]bool{},
		}
		p.source = s.findTakenBack(p)
		c.permits[id] = p
	}
	c.guests = st.Instances
}

func hasReplacedDisks(op *state.Operation) bool {
	return op.Phase == state.Done &&
		(op.Kind == state.FromBackup || op.Kind == state.RestoreElsewhere || op.Kind == state.RebuildElsewhere)
}

// findTakenBack returns the operation that a revert takes back: the one that filled its trash entry, or the guest's
// last resize or migration that kept disks.
func (s *simulation) findTakenBack(revert *permit) (id string) {
	if revert.op.Kind == state.Rebuilt {
		return s.ledger.trashedBy[revert.op.RevertedTrash()[0]]
	}
	for _, p := range s.content.permits {
		keeps := p.op.Kind == state.Revertible && hasResized(p.op) || p.op.KeepsSource && p.op.Moved()
		if p.guest == revert.guest && keeps && state.CompareIDs(p.op.ID, id) > 0 {
			id = p.op.ID
		}
	}
	return id
}

// hasResized reports whether a resize has ended with its new size in place. One whose guest didn't get ready has
// failed, but is undone only if it has committed the step "unhealthy".
func hasResized(op *state.Operation) bool {
	_, isUnready := op.Lack()
	return op.Phase == state.Done || op.Phase == state.Failed && isUnready && !slices.Contains(op.Steps, "unhealthy")
}

// promise returns a test for the data that an operation gives a disk, or nil if it leaves the disk alone.
func (s *simulation) promise(p *permit, id diskID) func(sim.Data) bool {
	disk, own := s.content.disks[id], id.owner == p.guest
	isEmpty := func(data sim.Data) bool { return data == sim.Data{} }
	switch op := p.op; {
	case op.SourceSnapshot() != nil && !op.SourceSnapshot().IsImage():
		return s.promiseOfParts(p, id)
	case op.SourceSnapshot() != nil:
		return s.promiseOfSnapshot(op.Backup.Snapshot, id)
	case op.IsFailover():
		return s.promiseOfFailover(p, id)
	case op.Kind == state.FromBackup, op.Kind == state.RestoreElsewhere:
		return s.promiseOfRestore(p, id)
	case op.Action == state.Rebuild && id.name == string(hypervisor.DiskRoot),
		op.Action == state.Rescue && id.name == string(hypervisor.DiskRescue),
		op.Action == state.Create && op.Kind == "" && own, // Another attempt begins anew.
		op.Kind == state.RebuildElsewhere && own:
		return isEmpty
	case op.Kind == state.Rebuilt:
		wasTrashed := func(data sim.Data) bool {
			return s.content.trashed[p.source][data] && disk.had(data, time.Time{}, time.Now())
		}
		if from := s.content.permits[p.source]; p.isSwapped(id) || from != nil && from.before[id] != nil {
			return wasTrashed
		}
	case op.Reverts:
		return s.promiseOfKeptSource(p, id)
	case op.Action == state.Revert && own:
		if resize := s.content.permits[p.source]; resize != nil {
			return func(data sim.Data) bool {
				return disk.had(data, resize.op.Started, resize.op.Ended) || s.wasWrittenInUndoneRevert(p, id, data)
			}
		}
	}
	return nil
}

// isSwapped reports whether the plan of a revert names a disk. One that names none is about the root disk.
func (p *permit) isSwapped(id diskID) bool {
	if len(p.op.Swaps) == 0 {
		return id.name == string(hypervisor.DiskRoot)
	}
	return slices.ContainsFunc(p.op.Swaps, func(swap state.Swap) bool {
		i := min(swap.Disk, len(p.disks)-1) // A later operation may have detached it by then.
		return identifyRecorded(p.guest, p.disks, i) == id
	})
}

// identifyRecorded is identify for one of an instance's recorded disks.
func identifyRecorded(guest string, disks []state.Disk, i int) diskID {
	var views []sim.DiskView
	for n, d := range disks[:i+1] {
		if n == i || !d.CDROM {
			views = append(views, sim.DiskView{Disk: hypervisor.Disk{Path: d.Path, Role: hypervisor.DiskRole(d.Role)}})
		}
	}
	return identify(guest, views)[len(views)-1]
}

// wasWrittenInUndoneRevert reports whether the data is what an earlier revert of the same resize left in the kept copy.
func (s *simulation) wasWrittenInUndoneRevert(revert *permit, id diskID, data sim.Data) bool {
	for _, p := range s.content.permits {
		if p != revert && p.op.Intent() == state.Revert && p.source == revert.source &&
			slices.ContainsFunc(p.entered[id], func(b *branch) bool { return b.data == data }) {
			return true
		}
	}
	return false
}

// promiseOfSnapshot is promise for a return to a snapshot: what the root disk held while that was taken.
func (s *simulation) promiseOfSnapshot(snapshot *state.DiskSnapshot, id diskID) func(sim.Data) bool {
	if id.name != string(hypervisor.DiskRoot) {
		return nil
	}
	return func(data sim.Data) bool {
		for _, p := range s.content.permits {
			if op := p.op; op.Snapshot != nil && op.Phase == state.Done &&
				!snapshot.At.Before(op.Started) && !snapshot.At.After(op.Ended) &&
				s.content.disks[diskID{p.guest, id.name}].had(data, op.Started, op.Ended) {
				return true
			}
		}
		return false
	}
}

// promiseOfRestore is promise for a restore: what the same disk held while the backup was made. A volume that the
// backup doesn't have may get another of its volumes.
func (s *simulation) promiseOfRestore(p *permit, id diskID) func(sim.Data) bool {
	b := s.content.backups[p.op.Backup.IDs[0]]
	if b == nil {
		return nil
	}
	only, into, isMapped := strings.Cut(p.op.Backup.Disk, "=") // So an attached volume is restored.
	if isMapped && !slices.ContainsFunc(p.disks, func(d state.Disk) bool {
		return d.Volume.UUID == id.owner && string(d.Volume.Address.Local()) == into
	}) {
		return nil
	}
	var sources []diskID
	has := slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool { return d.Volume == id.owner })
	for _, d := range b.Disks {
		switch {
		case only != "" && !slices.Contains(strings.Split(only, ","), d.Name):
		case d.Volume == "" && d.Name == id.name:
			sources = append(sources, diskID{b.UUID, id.name})
		case d.Volume == id.owner, d.Volume != "" && id.name == string(hypervisor.DiskVolume) && !has:
			sources = append(sources, diskID{d.Volume, id.name})
		}
	}
	if sources == nil && p.op.Kind == state.RestoreElsewhere && p.op.Backup.Disk != "" && !isAutomatic(p.op) {
		p.reached[id] = true // The plan says that an unnamed disk of the dead host comes empty. A shared one stays.
		return func(data sim.Data) bool { return data == sim.Data{} }
	}
	if sources == nil {
		return nil
	}
	p.reached[id] = p.reached[id] || id.owner != p.guest && !has // It may as well be left alone.
	return func(data sim.Data) bool {
		return slices.ContainsFunc(sources, func(from diskID) bool {
			return s.content.disks[from].had(data, b.At, b.Checked)
		})
	}
}

// openPermits returns the open permits of a guest, the newest first.
func (s *simulation) openPermits(guest string) []*permit {
	open := slices.DeleteFunc(slices.Collect(maps.Values(s.content.permits)), func(p *permit) bool {
		return p.closed || p.guest != guest
	})
	slices.SortFunc(open, func(a, b *permit) int { return b.op.Started.Compare(a.op.Started) })
	return open
}

// followPermits reports whether a guest may see the data on a disk, and makes it the disk's data if so.
func (s *simulation) followPermits(guest string, id diskID, data sim.Data) bool {
	disk := s.content.disks[id]
	for _, p := range s.openPermits(guest) {
		isPromised := s.promise(p, id)
		if isPromised == nil {
			continue
		}
		p.reached[id] = p.reached[id] || isPromised(data)
		if data == disk.now.data {
			continue
		}
		known := p.entered[id]
		if p.before[id] != nil && p.op.Phase != state.Done {
			known = append(slices.Clip(known), p.before[id])
		}
		if p.op.Intent() == state.Revert && isPromised(data) {
			known = slices.Concat(known, disk.former)
		}
		if i := slices.IndexFunc(known, func(b *branch) bool { return b.data == data }); i >= 0 {
			s.switchBranch(p, id, known[i])
		} else if isPromised(data) {
			s.switchBranch(p, id, &branch{data: data})
		}
	}
	return data == disk.now.data
}

// followDetachedVolumes follows the volumes that were restored with a guest or put back, and detached before any check
// saw that. Another guest may have them by now.
func (s *simulation) followDetachedVolumes(st state.State) {
	for _, p := range s.content.permits {
		if p.closed || p.op.Action != state.Detach {
			continue
		}
		v, ok := st.Volumes.Get(string(p.op.Volume.Address))
		id := diskID{p.op.Volume.UUID, string(hypervisor.DiskVolume)}
		if !ok || v.UUID != id.owner || v.Instance == p.op.Instance || s.content.disks[id] == nil {
			continue
		}
		if data, err := s.readFile(v.Host.Short(), v.Path); err == nil && data != s.content.disks[id].now.data &&
			s.followPermits(p.guest, id, data) {
			s.content.disks[id].note()
		}
	}
}

// followDepartedGuests follows the disks of the guests that got other disks, and were terminated or shelved before any
// check saw that. It ends those permits, so that they excuse nothing that happens to a volume later.
func (s *simulation) followDepartedGuests(st state.State) {
	for _, id := range slices.SortedFunc(maps.Keys(s.content.permits), state.CompareIDs) {
		p := s.content.permits[id]
		if p.closed || !hasReplacedDisks(p.op) || isRecordedOwner(st, p.guest) {
			continue
		}
		var views []sim.DiskView
		if trash, ok := st.Trash.Get(p.guest); ok {
			views = s.viewRecordedDisks(&state.Instance{Host: trash.Host, Disks: trash.Disks})
		}
		for _, shelved := range st.Shelved.All() {
			if set := shelved.Sets()[0]; shelved.Instance.UUID == p.guest {
				views = s.viewRecordedDisks(&state.Instance{Host: set.Host, Disks: set.Disks()})
			}
		}
		for _, v := range st.Volumes.All() {
			if slices.ContainsFunc(p.disks, func(d state.Disk) bool { return d.Volume.UUID == v.UUID }) {
				data, err := s.readFile(v.Host.Short(), v.Path)
				views = append(views, sim.DiskView{
					Disk: hypervisor.Disk{Path: v.Path, Role: hypervisor.DiskVolume}, Data: data, Broken: err != nil,
				})
			}
		}
		for n, disk := range identify(p.guest, views) {
			if s.content.disks[disk] != nil && !views[n].Broken && s.followPermits(p.guest, disk, views[n].Data) {
				s.content.disks[disk].note()
			}
		}
		p.closed = true
	}
}

// switchBranch makes a disk leave its branch, which must be kept unless the approved plan gave it up.
func (s *simulation) switchBranch(p *permit, id diskID, to *branch) {
	disk := s.content.disks[id]
	if p.before[id] == nil {
		p.before[id] = disk.now
	}
	if to != p.before[id] {
		p.entered[id] = append(p.entered[id], to)
	}
	if p.op.Kind.LeavesDisks() && disk.now == p.before[id] {
		disk.now.written = disk.now.written && p.op.IsFailover() // A failover puts the dead host's disks into the trash.
		if rescue := s.content.disks[diskID{p.guest, state.DiskRescue}]; rescue != nil {
			rescue.now.written = false // It stays on the dead host too.
		}
	}
	s.log("operation %s (%s %s) changes the %s from %v to %v", p.op.ID, p.op.Kind, p.op.Action, id, disk.now.data,
		to.data)
	disk.former = append(slices.DeleteFunc(disk.former, func(b *branch) bool { return b == to }), disk.now)
	disk.now = to
	s.counts.Switches++
}

// closePermits ends the permits of an idle guest. If the last one that concerns a disk has succeeded, the guest must
// have got what that promised. Nothing was promised about a volume that was attached afterwards.
func (s *simulation) closePermits(guest string, disks []diskID) {
	open := s.openPermits(guest)
	for _, id := range disks {
		attaches := func(p *permit) bool { return p.op.Action == state.Attach && p.op.Volume.UUID == id.owner }
		concerns := func(p *permit) bool { return id != diskID{} && (attaches(p) || s.promise(p, id) != nil) }
		i := slices.IndexFunc(open, concerns)
		if i < 0 || open[i].op.Phase != state.Done || open[i].op.Action == state.Create || attaches(open[i]) {
			continue
		}
		if p := open[i]; !p.reached[id] || p.before[id] == s.content.disks[id].now {
			s.failf("I2: operation %s (%s %s) has succeeded, but the %s doesn't have the data that it promised",
				p.op.ID, p.op.Kind, p.op.Action, id)
		}
	}
	for _, p := range open {
		p.closed = p.op.Phase.Final()
	}
}

// TestRevertOfResizeIsChecked checks that a revert may give a guest only what its disk held during the resize, and only
// if that resize has left it the new size. The ID of the revert comes first in the order of strings.
func TestRevertOfResizeIsChecked(t *testing.T) {
	const unready = state.StepNotReady + "it doesn't answer"
	at := func(minute time.Duration) time.Time { return time.Time{}.Add(minute * time.Minute) }
	older, copied, newer := sim.Data{}.With(1), sim.Data{}.With(2), sim.Data{}.With(3)
	for name, c := range map[string]struct {
		phase  state.Phase
		steps  []string
		sees   sim.Data
		broken bool
	}{
		"done":                     {state.Done, nil, copied, false},
		"done, with older data":    {state.Done, nil, older, true},
		"unready":                  {state.Failed, []string{unready}, copied, false},
		"unready, with older data": {state.Failed, []string{unready}, older, true},
		"unready, with no data":    {state.Failed, []string{unready}, sim.Data{}, true},
		"unready, and undone":      {state.Failed, []string{"unhealthy", unready}, copied, true},
		"unready, and revoked":     {state.Revoked, []string{unready}, copied, true},
		"failed for other causes":  {state.Failed, nil, copied, true},
	} {
		s := &simulation{ledger: newLedger(), content: newContents()}
		s.content.disks[diskID{"a", "root"}] = &guestDisk{now: &branch{data: newer}, history: []version{
			{older, at(1), at(5)}, {copied, at(5), at(11)}, {newer, at(13), at(20)},
		}}
		var st state.State
		st.Instances = st.Instances.With("instance.a", &state.Instance{UUID: "a"})
		for _, op := range []*state.Operation{
			{
				ID: "99-1", Action: state.Resize, Kind: state.Revertible, Instance: "instance.a",
				Phase: c.phase, Steps: c.steps, Started: at(10), Ended: at(12),
			},
			{ID: "100-1", Action: state.Revert, Instance: "instance.a", Phase: state.Running, Started: at(20)},
		} {
			st.Operations = st.Operations.With(op.ID, op)
		}
		s.notePermits(st)
		s.checkView("a", "a", []sim.DiskView{{Disk: hypervisor.Disk{Role: hypervisor.DiskRoot}, Data: c.sees}})
		if s.failed() != c.broken {
			t.Errorf("%s: the findings are %q", name, s.findings)
		}
	}
}
