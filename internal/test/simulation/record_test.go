package simulation

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// recorder adds each entry of the record to the history, in the judge's terms. It translates what the record says, and
// never compares that with the hosts.
type recorder struct {
	sim *simulation

	mu        sync.Mutex
	last      state.State
	holdings  map[string]judge.Holding
	copies    map[string]judge.Copy
	consents  map[string]judge.Consent // of the running operations, by ID
	lines     map[lineKey]line
	discards  map[string][]spec.Address // of each plan, by its request
	expiries  map[expiry]judge.Time
	backups   map[string]*storedBackup // by ID, also those that have left the record
	snapshots map[string]judge.Copy    // likewise, by name
	began     map[string]judge.Time    // when the last operation on each guest or volume did
}

func newRecorder(s *simulation) *recorder {
	return &recorder{
		sim: s, consents: map[string]judge.Consent{}, lines: map[lineKey]line{}, expiries: map[expiry]judge.Time{},
		backups: map[string]*storedBackup{}, snapshots: map[string]judge.Copy{}, began: map[string]judge.Time{},
		discards: map[string][]spec.Address{},
	}
}

// follow is called by each member after each entry. The first to apply an entry reports it.
func (r *recorder) follow(st state.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if st.Index <= r.last.Index {
		return
	}
	e := judge.Event{Cause: judge.Cause{IsDisaster: st.Approvals < r.last.Approvals}} // An old record was restored.
	e.Holdings = replaceRows(&r.holdings, r.listHoldings(st), func(name string) judge.Holding {
		return judge.Holding{Name: name, IsGone: true}
	})
	e.Copies = replaceRows(&r.copies, r.listCopies(st), func(name string) judge.Copy {
		return judge.Copy{Name: name, IsGone: true}
	})
	e.Consents = append(r.followOperations(st), r.followDiscards(st)...)
	if !e.Cause.IsDisaster {
		r.checkHolds(st)
	}
	r.last = st
	if len(e.Holdings)+len(e.Copies)+len(e.Consents) > 0 {
		r.sim.history.add(e)
	}
}

// replaceRows replaces a table, and returns the rows that have come, changed or gone.
func replaceRows[T any](table *map[string]T, next map[string]T, gone func(name string) T) (changed []T) {
	for _, name := range slices.Sorted(maps.Keys(*table)) {
		if _, stays := next[name]; !stays {
			changed = append(changed, gone(name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if !reflect.DeepEqual((*table)[name], next[name]) {
			changed = append(changed, next[name])
		}
	}
	*table = next
	return changed
}

func placeOf(host spec.Address, file string) judge.Place {
	return judge.Place{Host: host.Short(), Path: file}
}

// identifyDisks is identifyViews for recorded disks. Those that hold no data of the guest have no ID.
func identifyDisks(guest string, disks []state.Disk) []judge.DiskID {
	views := make([]sim.DiskView, len(disks))
	for i, d := range disks {
		views[i].Role = hypervisor.DiskSwap
		if !d.CDROM && d.Role != string(hypervisor.DiskConfig) && !d.IsVolume() {
			views[i].Role = hypervisor.DiskRole(d.Role)
		}
	}
	ids := identifyViews(guest, views)
	for i, d := range disks {
		if d.IsVolume() {
			ids[i] = volumeID(d.Volume.UUID)
		}
	}
	return ids
}

// describeDisks returns those of a guest's recorded disks on a host that hold its data.
func describeDisks(guest string, host spec.Address, disks []state.Disk) (all []judge.Disk) {
	for i, id := range identifyDisks(guest, disks) {
		if id != "" && disks[i].Path != "" {
			all = append(all, judge.Disk{ID: id, Place: placeOf(host, disks[i].Path), IsSpare: disks[i].Role == "scratch"})
		}
	}
	return all
}

func withoutIDs(disks []judge.Disk) []judge.Disk {
	for i := range disks {
		disks[i].ID = ""
	}
	return disks
}

// describeKept returns the disks that an instance keeps for the revert of a resize or a migration.
func describeKept(in *state.Instance) []judge.Disk {
	if source := in.KeptSource(); source != nil {
		return describeDisks(in.UUID, source.Host, source.Disks)
	}
	if in.Kept != nil {
		return describeDisks(in.UUID, in.Host, in.Kept.Disks)
	}
	return nil
}

// describeReplica returns what the replica of an instance has of its present disks.
func describeReplica(st state.State, in *state.Instance) (all []judge.Disk) {
	r := st.ReplicaOf(in)
	if r == nil || r.Copy == nil {
		return nil
	}
	for _, of := range describeDisks(in.UUID, in.Host, in.Disks) {
		if d := r.Copy.DiskOf(of.Path); d != nil {
			all = append(all, judge.Disk{ID: of.ID, Place: placeOf(r.Copy.Host, d.Base), Layer: d.Layer})
		}
	}
	return all
}

func ownersOf(in *state.Instance) []string {
	owners := []string{in.UUID}
	for _, d := range in.AttachedVolumes() {
		owners = append(owners, d.Volume.UUID)
	}
	return owners
}

func (r *recorder) listHoldings(st state.State) map[string]judge.Holding {
	all := map[string]judge.Holding{}
	add := func(h judge.Holding) { all[h.Name] = h }
	for name, in := range st.Instances.All() {
		disks := describeDisks(in.UUID, in.Host, in.Disks)
		for _, l := range in.Layers {
			if i := slices.IndexFunc(disks, func(d judge.Disk) bool { return d.Path == l.Base }); i >= 0 {
				disks = append(disks, judge.Disk{ID: disks[i].ID, Place: placeOf(in.Host, l.Top), IsSpare: !l.Needed})
			}
		}
		disks = append(disks, withoutIDs(describeKept(in))...)
		add(judge.Holding{Name: name, Owners: ownersOf(in), Disks: disks, IsFrozen: isFrozen(in)})
	}
	for name, v := range st.Volumes.All() {
		disks := []judge.Disk{{ID: volumeID(v.UUID), Place: placeOf(v.Host, v.Path)}}
		add(judge.Holding{Name: name, Owners: []string{v.UUID}, Disks: disks})
	}
	for name, s := range st.Shelved.All() {
		h := judge.Holding{Name: "shelved " + name, Owners: []string{s.Instance.UUID}}
		for _, set := range s.Sets() {
			h.Disks = append(h.Disks, describeDisks(s.Instance.UUID, set.Host, set.Disks())...)
		}
		add(h)
	}
	for id, t := range st.Trash.All() {
		add(judge.Holding{
			Name: "trash " + id, Owners: []string{t.UUID}, Disks: withoutIDs(describeDisks(t.UUID, t.Host, t.Disks)),
			Expires: r.expiryOf(st, t), IsPurged: t.Purged != nil,
		})
	}
	return all
}

// expiry is a promise of the record about an entry of its trash, by the record's clock.
type expiry struct {
	id string
	at int64
}

// expiryOf returns the true time until which the record has promised to keep an entry. A later jump of its clock
// doesn't shorten that.
func (r *recorder) expiryOf(st state.State, t *state.Trash) judge.Time {
	key := expiry{t.ID, t.Expires.UnixNano()}
	if _, ok := r.expiries[key]; !ok {
		const commitTime = 30 * time.Second // An entry has the time of its proposal.
		lead := time.Until(st.Time)
		if lead.Abs() < state.MaxClockJump {
			lead = 0
		} else {
			lead += commitTime
		}
		r.expiries[key] = max(1, t.Expires.Sub(r.sim.began)-lead)
	}
	if t.IsHeld() || st.AwaitsHost(t) {
		return judge.Never
	}
	return r.expiries[key]
}

// These are the classes of copies.
const (
	backupCopies   = "backups"
	snapshotCopies = "snapshots"
	replicaCopies  = "rounds of replicas"
	keptCopies     = "kept disks"
)

func (r *recorder) listCopies(st state.State) map[string]judge.Copy {
	all, now := map[string]judge.Copy{}, r.sim.elapsed()
	add := func(c judge.Copy) {
		if len(c.Disks) > 0 {
			all[c.Name] = c
		}
	}
	for _, in := range st.Instances.All() {
		if disks := describeReplica(st, in); disks != nil {
			add(judge.Copy{
				Name: "the replica of " + in.UUID, Class: replicaCopies, Owner: in.UUID, Disks: disks,
				From: st.ReplicaOf(in).Copy.At.Sub(r.sim.began), Until: judge.Never,
			})
		}
		name := "the kept disks of " + in.UUID // The guest writes to them in a revert, which may then be undone.
		add(judge.Copy{
			Name: name, Class: keptCopies, Owner: in.UUID, Disks: describeKept(in),
			From: cmp.Or(r.copies[name].From, r.began[in.UUID]), Until: judge.Never,
		})
	}
	for _, s := range st.Snapshots.All() {
		name := "the snapshot " + s.AllParts()[0].Key() // Merges and moves give it other files.
		c, first := r.describeSnapshot(st, s, name, now), r.snapshots[name]
		if first.Name != "" { // It stays that of one instant, and of the same disks.
			c.From, c.Until = first.From, first.Until
			for n := range c.Disks {
				c.Disks[n].ID = first.Disks[n].ID
			}
		}
		r.snapshots[name] = c
		add(c)
	}
	for _, b := range st.Backups.All() {
		add(r.readBackup(st, b).Copy)
	}
	return all
}

// describeSnapshot describes a snapshot whose operation has just recorded it.
func (r *recorder) describeSnapshot(st state.State, s *state.DiskSnapshot, name string, now judge.Time) judge.Copy {
	owner := s.UUID
	if in, ok := st.Instances.Get(string(s.Instance)); ok && owner == "" {
		owner = in.UUID
	}
	c := judge.Copy{Name: name, Class: snapshotCopies, From: r.began[owner], Until: now}
	for _, part := range s.AllParts() {
		c.Disks = append(c.Disks, judge.Disk{ID: sourceID(owner, part.Of), Place: placeOf(s.Host, part.Disk.Path)})
	}
	return c
}

// sourceID returns the disk that a part of a backup or a snapshot was taken of.
func sourceID(guest string, d state.BackupDisk) judge.DiskID {
	if d.Volume != "" {
		return volumeID(d.Volume)
	}
	return newDiskID(guest, d.Name)
}

// storedBackup is a backup as it was first recorded, with what a restore of each disk would give.
type storedBackup struct {
	judge.Copy
	row *state.Backup
}

// readBackup reads the files of a new backup, most of which are outside the simulated hosts.
func (r *recorder) readBackup(st state.State, b *state.Backup) *storedBackup {
	if known := r.backups[b.ID]; known != nil {
		return known
	}
	stored := &storedBackup{row: b, Copy: judge.Copy{
		Name: "backup " + b.ID, Class: backupCopies, From: b.At.Sub(r.sim.began), Until: r.sim.elapsed(),
	}}
	r.backups[b.ID] = stored
	if parent, ok := st.Backups.Get(b.Parent); ok {
		r.readBackup(st, parent)
	}
	for n, d := range b.Disks {
		data, err := r.sim.readBackupFile(st, b, n)
		if parent := r.backups[b.Parent]; parent != nil && d.Incremental {
			if at := slices.IndexFunc(parent.row.Disks, d.Continues); at >= 0 {
				data = data.Over(sim.Data(parent.Disks[at].Data))
			}
		}
		disk := judge.Disk{ID: sourceID(b.UUID, d), Data: judge.Data(data)}
		if err != nil { // The judge will miss that file.
			r.sim.log("backup %s can't be read: %v", b.ID, err)
			disk.Path = backup.FileOf(b.PartsOf(n)[0])
		}
		stored.Disks = append(stored.Disks, disk)
	}
	return stored
}
