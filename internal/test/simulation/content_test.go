package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// contents is what the guests have written. No value is written twice, so data identifies its disk and its age.
type contents struct {
	last      uint32 // the value written last
	disks     map[diskID]*guestDisk
	permits   map[string]*permit  // by operation ID
	tpms      map[string]tpmState // by UUID
	checked   time.Time
	committed map[string]string // the file into which an outsider has committed each overlay, which is then gone
	overlays  map[string]string // the latest overlay that an outsider has laid over each file
	givenBack map[string]bool   // guests that were once forgotten, whose files need only exist
	// These are kept because the record may drop them before they are needed.
	backups map[string]*state.Backup     // as first seen, by ID
	trashed map[string]map[sim.Data]bool // the content of the files that an operation put in the trash, by its ID
	takes   map[string]*state.Operation  // that have taken snapshots with parts, by ID
	stored  map[string][]sim.Data        // the disks of each backup as its chain has them, by ID; nil if unknown
	filled  map[string]bool              // the operations that noteFilledVolumes has seen
	guests  state.Map[*state.Instance]   // at the last check
}

func newContents() contents {
	return contents{
		disks: map[diskID]*guestDisk{}, permits: map[string]*permit{}, backups: map[string]*state.Backup{},
		trashed: map[string]map[sim.Data]bool{}, givenBack: map[string]bool{}, committed: map[string]string{},
		overlays: map[string]string{},
		takes:    map[string]*state.Operation{}, filled: map[string]bool{}, tpms: map[string]tpmState{},
		stored: map[string][]sim.Data{},
	}
}

// diskID identifies a disk, whichever file holds it.
type diskID struct {
	owner string // the UUID of the guest or the volume
	name  string // the role; data disks are numbered
}

func (id diskID) String() string { return id.name + " of " + id.owner }

// guestDisk is the past of one disk.
type guestDisk struct {
	now     *branch
	former  []*branch // those that it has left
	history []version
}

// branch is a series of writes. A rebuild, a restore or a revert makes a disk leave its branch.
type branch struct {
	data    sim.Data
	written bool           // it has writes that must not be lost
	trash   []*state.Trash // the entries that held it when it was last seen in any
}

// version is data that a disk had. It came after from, and was seen until until.
type version struct {
	data        sim.Data
	from, until time.Time
}

// note adds the disk's present data to its history.
func (d *guestDisk) note() {
	var from time.Time
	if n := len(d.history); n > 0 {
		from, d.history[n-1].until = d.history[n-1].until, time.Now()
		if d.history[n-1].data == d.now.data {
			return
		}
	}
	d.history = append(d.history, version{d.now.data, from, time.Now()})
}

// had reports whether the disk may have had the data at some time in a period. d may be nil.
func (d *guestDisk) had(data sim.Data, from, until time.Time) bool {
	return d == nil && data == sim.Data{} || d != nil && slices.ContainsFunc(d.history, func(v version) bool {
		return v.data == data && !v.from.After(until) && (data == d.now.data || !v.until.Before(from))
	})
}

// volumeName finds the UUID in the name of a volume's file, also in that of an outsider's overlay. A layer has
// it only below itself.
var volumeName = regexp.MustCompile(`np-([0-9a-f-]{36})-volume`)

// identify returns the IDs of a guest's writable disks. That of swap, which nobody promises to keep, is zero.
func identify(guest string, disks []sim.DiskView) []diskID {
	ids, data := make([]diskID, len(disks)), 0
	for i, d := range disks {
		ids[i] = (diskID{guest, string(d.Role)})
		switch d.Role {
		case hypervisor.DiskSwap:
			ids[i] = diskID{}
		case hypervisor.DiskVolume:
			ids[i].owner = volumeName.FindStringSubmatch(fmt.Sprint(d.Path, d.Below))[1]
		case hypervisor.DiskData:
			data++
			ids[i].name += fmt.Sprint(data)
		}
	}
	return ids
}

// checkContent checks I2 and I7 by what the disks hold, and then lets each running guest write to all its disks. If
// sure is set, no record is newer than the newest known one.
func (s *simulation) checkContent(sure bool) {
	synctest.Wait() // From here on nothing else runs, because nothing here waits.
	truth, st := s.liveTruth(), s.newestRecord()
	s.notePermits(st)
	s.noteFilledVolumes(st)
	s.followDetachedVolumes(st)
	s.followDepartedGuests(st)
	s.noteTrash(st)
	for _, d := range truth.Domains {
		if d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused {
			s.checkView(d.UUID, fmt.Sprintf("%s on %s", d.Name, d.Host), d.Sees)
			s.checkTPM(d)
		}
	}
	if sure {
		s.checkIdleGuests(truth, st)
		s.checkSnapshots(st)
		s.checkBackups(st)
	}
	s.checkCustody(truth, st, sure)
	if s.replicas.Load() != nil {
		s.noteReplicaFiles(st)
		if s.rereadReplicaClones(); sure {
			s.checkReplicas(truth, st)
		}
	}
	s.checkClones()
	s.content.checked = time.Now()
	if !s.failed() {
		s.letGuestsWrite(truth)
	}
}

func (s *simulation) letGuestsWrite(truth sim.Truth) {
	for _, d := range truth.Domains {
		if d.Power != hypervisor.PowerRunning || d.Quiesced || d.AwaitsCeph {
			continue
		}
		s.noteHeardWrite(d)
		for n, id := range identify(d.UUID, d.Sees) {
			disk := s.content.disks[id]
			if disk == nil {
				continue
			}
			s.content.last++
			if _, err := s.world.WriteDisk(d.Host, d.UUID, n, s.content.last); err != nil {
				s.failf("I2: %s on %s can't write: %v", d.Name, d.Host, err)
			}
			disk.now.data, disk.now.written, disk.now.trash = disk.now.data.With(s.content.last), true, nil
			disk.note()
			s.counts.Writes++
		}
	}
	s.rereadClones()
}

// checkView checks that a guest sees on each disk what it wrote last, or else exactly what an approved operation
// gives it. A new disk is empty.
func (s *simulation) checkView(guest, who string, views []sim.DiskView) {
	for n, id := range identify(guest, views) {
		if id == (diskID{}) {
			continue
		}
		disk, view := s.content.disks[id], views[n]
		if disk == nil {
			disk = &guestDisk{now: &branch{}}
			s.content.disks[id] = disk
			disk.note() // It may have been replicated or backed up since, and been brought back from there.
		}
		switch {
		case view.Broken:
			s.failf("I2: %s has lost %s, or a file that it stands on", who, view.Path)
		case !s.followPermits(guest, id, view.Data):
			s.failf("I2: %s sees %s in %s, and no approved operation says so; its %s has %v",
				who, s.describeData(view.Data), view.Path, id.name, disk.now.data)
		}
		disk.note()
	}
}

// describeData says whose data it is, and how old.
func (s *simulation) describeData(data sim.Data) string {
	if data == (sim.Data{}) {
		return "an empty disk"
	}
	for id, disk := range s.content.disks {
		if i := slices.IndexFunc(disk.history, func(v version) bool { return v.data == data }); i >= 0 {
			return fmt.Sprintf("the %s as it was at %s", id, disk.history[i].until.Sub(s.began).Round(time.Second))
		}
	}
	return fmt.Sprintf("%v, which no disk ever had", data)
}

// checkIdleGuests checks the instances without an operation. One that is off must have its data in its recorded disks
// or, if an outsider has added or committed an overlay, in those of its definition. Operations that have ended lose
// their permits.
func (s *simulation) checkIdleGuests(truth sim.Truth, st state.State) {
	busy := busyOwners(st)
	for _, in := range st.Instances.All() {
		if busy[in.UUID] {
			continue
		}
		views := s.viewRecordedDisks(in)
		i := slices.IndexFunc(truth.Domains, func(d sim.DomainTruth) bool {
			return d.UUID == in.UUID && (d.Power.Active() || d.Host == in.Host.Short() && s.isCurrent(d.UUID, d.Sees) &&
				slices.ContainsFunc(slices.Concat(d.Sees, views), s.isOverlayOfOutsider))
		})
		if i >= 0 {
			views = truth.Domains[i].Sees
		} else {
			views = s.viewThroughOverlay(truth, in, views)
			s.checkView(in.UUID, fmt.Sprintf("%s, which is off,", in.Address), views)
		}
		s.closePermits(in.UUID, identify(in.UUID, views))
	}
}

// viewThroughOverlay returns what a guest's definition sees through an outsider's overlay, if its recorded disks lack
// its last writes too. An undone rebuild on another host brings it back to that definition. It does the same if a late
// commit has merged a layer that the record calls needed, because novaplan then freezes the guest.
func (s *simulation) viewThroughOverlay(truth sim.Truth, in *state.Instance, recorded []sim.DiskView) []sim.DiskView {
	for _, d := range truth.Domains {
		isLost := func(l state.Layer) bool { return l.Needed && slices.Contains(d.Disks, l.Base) }
		if d.UUID == in.UUID && d.Host == in.Host.Short() && !s.isCurrent(in.UUID, recorded) &&
			(slices.ContainsFunc(d.Sees, s.isOverlayOfOutsider) || slices.ContainsFunc(in.Layers, isLost)) {
			return d.Sees
		}
	}
	return recorded
}

// isCurrent reports whether disks have what their guest wrote last.
func (s *simulation) isCurrent(guest string, views []sim.DiskView) bool {
	for n, id := range identify(guest, views) {
		if disk := s.content.disks[id]; disk != nil && (views[n].Broken || views[n].Data != disk.now.data) {
			return false
		}
	}
	return true
}

// recordedDisks returns an instance's disks. The record of an adopted guest may still name an overlay that an outsider
// has committed and deleted while its host was out of reach; the data is then in the file below.
func (s *simulation) recordedDisks(in *state.Instance) []state.Disk {
	disks := slices.Clone(in.Disks)
	for i, d := range disks {
		if base := s.content.committed[d.Path]; base != "" {
			disks[i].Path = base
		}
	}
	return disks
}

// topOf returns the recorded layer that counts as a part of a disk, or else the disk's own path. One whose merge has
// begun counts while the guest's definition has it.
func (s *simulation) topOf(in *state.Instance, disk string) string {
	for _, l := range in.Layers {
		hasIt := func(d sim.DomainTruth) bool {
			return d.UUID == in.UUID && d.Host == in.Host.Short() && slices.Contains(d.Disks, l.Top)
		}
		if l.Base == disk && (l.Needed || slices.ContainsFunc(s.world.Truth().Domains, hasIt)) {
			return l.Top
		}
	}
	return disk
}

// viewRecordedDisks reads the files that the record calls an instance's disks.
func (s *simulation) viewRecordedDisks(in *state.Instance) (views []sim.DiskView) {
	for _, d := range s.recordedDisks(in) {
		if role := hypervisor.DiskRole(d.Role); role != hypervisor.DiskConfig && !d.CDROM {
			data, err := s.world.ReadFile(in.Host.Short(), s.topOf(in, d.Path))
			views = append(views, sim.DiskView{
				Disk: hypervisor.Disk{Path: d.Path, Format: d.Format, Role: role}, Data: data, Broken: err != nil,
			})
		}
	}
	return views
}

// busyOwners returns the UUIDs of the guests and volumes that are being worked on, or are frozen.
func busyOwners(st state.State) map[string]bool {
	busy := map[string]bool{}
	add := func(in *state.Instance) {
		busy[in.UUID] = true
		for _, d := range in.AttachedVolumes() {
			busy[d.Volume.UUID] = true
		}
	}
	for _, in := range st.Instances.All() {
		if in.Phase != state.Active || st.Busy(in.Address) != nil {
			add(in)
		}
	}
	for _, op := range st.Running() {
		if op.Volume != nil {
			busy[op.Volume.UUID] = true
		}
	}
	return busy
}

// readFile reads a file of a host, which may be "" for a shared pool.
func (s *simulation) readFile(host, at string) (sim.Data, error) {
	return s.world.ReadFile(cmp.Or(host, hostName(0)), at)
}

// readFiles adds the content of files to a set, unless they are incomplete.
func (s *simulation) readFiles(into map[sim.Data]bool, host string, disks ...state.Disk) {
	for _, d := range disks {
		if data, err := s.readFile(host, d.Path); err == nil {
			into[data] = true
		}
	}
}

// noteTrash notes what the trash holds.
func (s *simulation) noteTrash(st state.State) {
	holders := map[sim.Data][]*state.Trash{}
	for _, trash := range st.Trash.All() {
		held := map[sim.Data]bool{}
		op, isKnown := st.Operations.Get(trash.Operation)
		for _, d := range trash.Disks {
			if isKnown && op.Kind.FromDead() {
				d = s.withOverlay(trash.Host.Short(), d)
			}
			s.readFiles(held, trash.Host.Short(), d)
		}
		for data := range held {
			holders[data] = append(holders[data], trash)
		}
		maps.Copy(held, s.content.trashed[trash.Operation])
		s.content.trashed[trash.Operation] = held
	}
	for _, disk := range s.content.disks {
		for _, b := range append(slices.Clip(disk.former), disk.now) {
			if entries := holders[b.data]; entries != nil {
				b.trash = entries
			}
		}
	}
}

// withOverlay returns the overlay that an outsider has laid over a disk and not committed, or else the disk. A guest
// that had one when its host died has its last writes there. If the disk is itself an overlay that was committed just
// before, they are in the file below it, which novaplan never deletes.
func (s *simulation) withOverlay(host string, d state.Disk) state.Disk {
	d.Path = cmp.Or(s.content.committed[d.Path], d.Path)
	overlay, ok := s.content.overlays[d.Path]
	if _, err := s.readFile(host, overlay); ok && err == nil && s.content.committed[overlay] == "" {
		d.Path = overlay
	}
	return d
}

// dataInUse returns the content of the disks of all instances, volumes, and domains other than clones.
func (s *simulation) dataInUse(truth sim.Truth, st state.State) map[sim.Data]bool {
	used := map[sim.Data]bool{}
	for _, d := range truth.Domains {
		isClone := slices.ContainsFunc(s.clones, func(c *clone) bool { return c.uuid == d.UUID })
		for _, view := range d.Sees {
			used[view.Data] = used[view.Data] || !view.Broken && !isClone
		}
	}
	for _, in := range st.Instances.All() {
		s.readFiles(used, in.Host.Short(), s.recordedDisks(in)...)
		if in.Kept != nil { // The guest writes to these in a revert, which may then be undone.
			s.readFiles(used, in.Host.Short(), in.Kept.Disks...)
		}
		if source := in.KeptSource(); source != nil {
			s.readFiles(used, source.Host.Short(), source.Disks...)
		}
	}
	for _, v := range st.Volumes.All() {
		s.readFiles(used, v.Host.Short(), state.Disk{Path: v.Path})
	}
	for _, shelved := range st.Shelved.All() {
		for _, set := range shelved.Sets() {
			s.readFiles(used, set.Host.Short(), set.Disks()...)
		}
	}
	return used
}

func isRecordedOwner(st state.State, uuid string) bool {
	for _, in := range st.Instances.All() {
		if in.UUID == uuid {
			return true
		}
	}
	for _, v := range st.Volumes.All() {
		if v.UUID == uuid {
			return true
		}
	}
	return false
}

// checkCustody checks that the newest write of every branch is in a disk or in the trash, until its entry there has
// expired or was purged. While an operation works on it, any file will do.
func (s *simulation) checkCustody(truth sim.Truth, st state.State, sure bool) {
	used, busy, anywhere := s.dataInUse(truth, st), busyOwners(st), map[sim.Data]bool{}
	for _, d := range truth.Disks {
		if d.Layer != (sim.Data{}) || d.BackingPath != "" {
			s.readFiles(anywhere, d.Host, state.Disk{Path: d.Path})
		}
	}
	isKept := func(t *state.Trash) bool { return time.Now().Before(t.Expires) && !s.ledger.purged[t.ID] }
	isListed := func(t *state.Trash) bool { _, ok := st.Trash.Get(t.ID); return ok }
	for id, disk := range s.content.disks {
		for _, b := range append(slices.Clip(disk.former), disk.now) {
			switch {
			case !b.written:
			case used[b.data]: // An old definition may name a file of the trash until just before it is deleted.
				// An expired branch doesn't return because another disk gets the same data, as from a backup.
				if b.trash != nil && !slices.ContainsFunc(b.trash, isListed) &&
					(slices.ContainsFunc(b.trash, isKept) || b == disk.now && isRecordedOwner(st, id.owner)) {
					b.trash = nil
				}
			case b.trash != nil && !slices.ContainsFunc(b.trash, isKept):
				b.written = anywhere[b.data] // It may still be undeleted.
			case !anywhere[b.data]:
				s.failf("I2: %s is in no file any more", s.describeData(b.data))
			case b == disk.now && s.content.givenBack[id.owner]:
			case sure && !busy[id.owner] && !slices.ContainsFunc(b.trash, isListed):
				s.failf("I2: %s is neither in a disk nor in the trash", s.describeData(b.data))
			}
		}
	}
}
