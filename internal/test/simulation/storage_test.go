package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// storage is the part of the workload that only the seeds with chores have.
type storage struct {
	volumes   []*volume
	legacy    []*legacyGuest
	backup    *spec.Backup // of those guests
	precache  bool
	spareHost bool // the spec has one more host, which takes no guests
	vmsShared bool // legacyFolder has become shared storage
}

// volume is a volume block, which belongs to the stack of the instances that it may be attached to.
type volume struct {
	name   string
	of     *block
	holder int // the index of the instance that has it, or -1
	wanted bool
	size   spec.MiB
	pool   spec.Address
	image  spec.Address // that it is filled from, if any
	url    string       // of its own source, if any
	boots  bool         // its holder boots from it, so it stays

	source     *volume // that it is a copy of, if any
	bySnapshot bool
}

func (v *volume) address() spec.Address { return spec.NewAddress("volume", v.name).In(v.of.tenant) }

// legacyGuest is a guest that somebody made by hand, and that is adopted, given back and terminated.
type legacyGuest struct {
	name, uuid string
	wanted     bool // it has a block
	forgotten  bool // it has a removed block, for as long as it is recorded
	recorded   bool
	allQcow2   bool
	leftLocal  bool   // its block has named a pool that is no local directory
	host       string // where it was last recorded, or else made
	crowded    string // the host on which it was made, if that was full
	power      spec.Power
	pool       spec.Address
}

func (g *legacyGuest) address() spec.Address { return spec.NewAddress("instance", g.name) }

// legacyFolder has the disks of the guests that were made by hand.
const legacyFolder = "/srv/vms"

// pools are those between which disks move.
var pools = []spec.Address{"pool.local", "pool.fast", "pool.share"}

// addStorage gives the workload volumes, backups and a policy for dead hosts. With 0 for fullEvery, chains are open.
func (w *workload) addStorage(fullEvery int) {
	web, app, db := w.blocks[0], w.blocks[1], w.blocks[2]
	web.onHostLoss, db.onHostLoss = spec.LossRebuild, spec.LossRestore
	app.maxCount, db.maxCount = 4, 3
	db.backup = &spec.Backup{Interval: 20 * time.Minute, Keep: 3, FullEvery: fullEvery, Folder: "daily"}
	web.backup = &spec.Backup{Interval: 30 * time.Minute, Keep: 2, FullEvery: fullEvery, Pool: w.layout.backupPool()}
	db.backup.CopyTo = "bucket.far"
	boot := &block{
		kind: "boot", name: "boot", count: 1, maxCount: 1, pool: "pool.share", flavor: "flavor.small", power: spec.Running,
	}
	w.blocks = append(w.blocks, boot)
	w.storage = &storage{volumes: []*volume{
		{name: "data", of: db, wanted: true, size: 1024, pool: "pool.local"},
		{name: "logs", of: db, wanted: true, size: 1024, pool: "pool.share"},
		{name: "files", of: app, wanted: true, size: 1024, pool: "pool.share", image: "image.debian"},
		{name: "system", of: boot, size: 1024, pool: "pool.share", image: "image.debian", boots: true},
	}, backup: &spec.Backup{Interval: time.Hour, Keep: 2, Folder: "legacy", Key: "backup_key.main"}}
	if files := w.storage.volumes[2]; w.imports {
		files.image, files.url = "", "https://images.example/files.qcow2"
	}
}

// endSchedules removes what makes work fall due as time passes, so that a plan can stay empty.
func (w *workload) endSchedules() {
	if w.storage == nil {
		return
	}
	w.storage.backup = nil
	for _, b := range w.blocks {
		b.backup, b.resize = nil, nil
	}
}

func (w *workload) detachVolumes() {
	if w.storage != nil {
		for _, v := range w.storage.volumes {
			v.holder = -1
		}
	}
}

// addTo adds the blocks of the storage workload to a spec, without the lost volumes.
func (w *storage) addTo(s *spec.Spec, at layout, lost map[spec.Address]bool) {
	if !at.has(sharedFolder) {
		s.Pools = append(s.Pools, poolBlock(at.backupPool().Short(), sharedFolder))
	}
	s.Pools = append(s.Pools, poolBlock("fast", at.fast),
		spec.Pool{Address: "pool.vms", Name: "vms", Type: spec.PoolDir, Path: legacyFolder, Shared: w.vmsShared})
	key := []byte("AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX")
	s.BackupKeys = []spec.BackupKey{{
		Address: "backup_key.main", Name: "main", PrivateKey: spec.Secret{HMAC: key, Sealed: key},
		Recipient: "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj",
	}}
	s.Buckets = []spec.Bucket{
		{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far", Key: "backup_key.main"},
	}
	s.Quotas[0].Limits[spec.QuotaBackupBuckets] = 1
	s.Flavors[2].Ephemeral = 1024
	s.Flavors = append(s.Flavors, spec.Flavor{Address: "flavor.legacy", Name: "legacy", VCPUs: 1, RAM: 512})
	s.Networks = append(s.Networks,
		spec.Network{Address: "network.back", Name: "back", Bridge: "br0", CIDR: "10.1.0.0/16"})
	if w.precache {
		s.Images[0].Precache = &spec.Precache{Pools: []spec.Address{"pool.fast"}}
	}
	if name := hostName(hostCount); w.spareHost {
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: spec.ModeCordon,
		})
	}
	for _, v := range w.volumes {
		if !lost[v.address()] {
			v.addTo(s)
		} else if v.boots {
			lost[v.of.address(v.of.name).Index(0)] = true
		}
	}
	for i := range s.Volumes {
		s.Volumes[i].Backup = w.backup.Clone()
	}
	for _, g := range w.legacy {
		g.addTo(s, w.backup)
	}
}

func (v *volume) addTo(s *spec.Spec) {
	if v.boots {
		v.wanted, v.holder = true, 0
	}
	isSource := func(other spec.Volume) bool { return other.Address == v.source.address() }
	if !v.wanted || v.source != nil && !slices.ContainsFunc(s.Volumes, isSource) {
		return
	}
	s.Volumes = append(s.Volumes, spec.Volume{
		Address: v.address(), Name: v.name, Size: v.size, Pool: v.pool, Image: v.image, TrashRetention: retention,
	})
	if v.url != "" {
		s.Volumes[len(s.Volumes)-1].SetFile(spec.Image{Location: v.url, Format: "qcow2"})
	}
	if v.source != nil {
		v.addSource(s, &s.Volumes[len(s.Volumes)-1])
	}
	holder := v.of.address(v.of.name).Index(max(v.holder, 0))
	if i := slices.IndexFunc(s.Instances, func(in spec.Instance) bool { return in.Address == holder }); i >= 0 &&
		v.holder >= 0 {
		s.Instances[i].Attach = append(s.Instances[i].Attach, spec.Attach{Volume: v.address(), Boot: v.boots})
		if v.boots {
			s.Instances[i].Image = ""
		}
	}
}

// addSource makes the block of a volume that of a copy.
func (v *volume) addSource(s *spec.Spec, block *spec.Volume) {
	block.Size = max(v.size, v.source.size)
	if !v.bySnapshot {
		block.SourceVolume = v.source.address()
		return
	}
	block.Snapshot = spec.NewAddress("snapshot", v.name).In(v.of.tenant)
	s.Snapshots = append(s.Snapshots, spec.Snapshot{Address: block.Snapshot, Name: v.name, Volume: v.source.address()})
}

func (g *legacyGuest) addTo(s *spec.Spec, backup *spec.Backup) {
	if g.forgotten && g.recorded {
		s.Removed = append(s.Removed, spec.Removed{From: g.address()})
	}
	if g.wanted {
		s.Instances = append(s.Instances, spec.Instance{
			Address: g.address(), Name: g.name, Adopt: &spec.Adopt{UUID: g.uuid}, Flavor: "flavor.legacy",
			State: g.power, Pool: g.pool, ShutdownTimeout: 30 * time.Second, TrashRetention: retention,
			Backup: backup.Clone(),
		})
	}
}

// pick returns a random element of a list that isn't empty.
func pick[T any](s *simulation, list []T) T { return list[s.random.IntN(len(list))] }

// editVolume attaches, detaches, grows or moves a volume.
func (s *simulation) editVolume() string {
	v := pick(s, s.workload.storage.volumes)
	switch s.random.IntN(4) {
	case 0:
		v.size += 512
	case 1:
		v.pool = pick(s, pools)
	default:
		v.holder = (v.holder+2+s.random.IntN(2))%3 - 1
	}
	v.wanted = true
	return fmt.Sprintf("volume %s of %d MiB in %s at %s[%d]", v.name, v.size, v.pool, v.of.name, v.holder)
}

func (s *simulation) deleteVolume() string {
	v := pick(s, s.workload.storage.volumes)
	v.wanted = false
	return "no volume " + v.name
}

func (s *simulation) editPool() string {
	b := pick(s, s.workload.blocks[:3])
	b.pool = pick(s, pools)
	return fmt.Sprintf("%s in %s", b.name, b.pool)
}

func (s *simulation) editNICs() string {
	b := pick(s, s.workload.blocks)
	b.secondNIC = !b.secondNIC
	return fmt.Sprintf("%s with a second NIC: %t", b.name, b.secondNIC)
}

// editPower gives a block a power state for a few minutes.
func (s *simulation) editPower(power spec.Power) string {
	return s.setPower(pick(s, s.workload.blocks), power)
}

func (s *simulation) setPower(b *block, power spec.Power) string {
	b.power = power
	s.schedule(s.randomDuration(time.Minute, 4*time.Minute), func() { b.power = spec.Running })
	return fmt.Sprintf("%s %s", b.name, power)
}

// editSeveral makes several edits of one guest for one apply: it loses a volume for some minutes, is stopped, resized,
// rescued or shelved, and may get other NICs or another pool too.
func (s *simulation) editSeveral() string {
	attached := slices.DeleteFunc(slices.Clone(s.workload.storage.volumes), func(v *volume) bool {
		return !v.wanted || v.boots || v.holder < 0 || v.holder >= v.of.count || v.of.power != spec.Running
	})
	if len(attached) == 0 {
		return s.editVolume()
	}
	v := pick(s, attached)
	b, holder := v.of, v.holder
	v.holder = -1
	s.schedule(s.randomDuration(2*time.Minute, 5*time.Minute), func() { v.holder = holder })
	wanted := fmt.Sprintf("%s[%d] without volume %s, and ", b.name, holder, v.name)
	if power := pick(s, []spec.Power{"", "", spec.Stopped, spec.Stopped, spec.Rescued, spec.Shelved}); power != "" {
		wanted += s.setPower(b, power)
	} else {
		wanted += b.toggleFlavor()
	}
	switch s.random.IntN(4) {
	case 0:
		b.secondNIC = !b.secondNIC
		wanted += fmt.Sprintf(", with a second NIC: %t", b.secondNIC)
	case 1:
		b.pool = pick(s, pools)
		wanted += ", in " + string(b.pool)
	}
	return wanted
}

// resizeRevertibly resizes a block so that the resize waits to be confirmed or reverted.
func (s *simulation) resizeRevertibly() string {
	b := pick(s, s.workload.blocks[:2])
	b.resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: 10 * time.Minute, OnExpiry: spec.ConfirmResize}
	s.schedule(2*time.Minute, func() { b.resize = nil })
	return b.toggleFlavor() + " until it is confirmed"
}

func (s *simulation) editHosts() string {
	w := s.workload.storage
	w.spareHost, w.precache = !w.spareHost, !w.spareHost
	return fmt.Sprintf("a spare host and a precached image: %t", w.spareHost)
}

// fenceHost switches a host off for some minutes, and says so in the spec. Half of the time it looks for one with a
// guest that must be rebuilt elsewhere. Without faults it always does, and after a success for one to be restored.
func (s *simulation) fenceHost() string {
	name, w, st := hostName(s.random.IntN(hostCount)), s.workload, s.newestRecord()
	if w.fenced != "" {
		return ""
	}
	loss := spec.LossRebuild
	if s.calm && s.coverage[sequenceName(state.Migrate, state.RebuildElsewhere)] > 0 {
		loss = spec.LossRestore
	}
	if in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		want := st.Desired.Index.Instances[in.Address]
		return want != nil && want.OnHostLoss == loss && in.HasLocalData() && s.isIdle(in)
	}); in != nil && (s.calm || s.random.IntN(2) == 0) {
		name = in.Host.Short()
	}
	return s.keepOff(name)
}

// keepOff switches a host off for some minutes, and calls it fenced in the spec. It returns "" if it can't.
func (s *simulation) keepOff(name string) string {
	if time.Since(s.unfenced[name]) < hypervisor.SwitchTimeout { // Its power may still come on.
		return ""
	}
	s.mu.Lock()
	s.outages[name]++
	delete(s.conditions, name)
	s.keptOff, s.workload.fenced = name, name
	s.world.SetCondition(name, sim.Down)
	s.mu.Unlock()
	s.vouchForManager(name)
	s.schedule(s.randomDuration(time.Minute, 5*time.Minute), s.unfence)
	return name + " is off and fenced"
}

// unfence switches the fenced host on again, if there is one.
func (s *simulation) unfence() {
	s.mu.Lock()
	name := s.keptOff
	s.keptOff, s.workload.fenced = "", ""
	s.mu.Unlock()
	if name != "" {
		s.log("%s is on again", name)
		s.world.SetCondition(name, sim.Up)
	}
}
