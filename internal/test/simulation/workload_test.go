package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// retention is how long disks of terminated instances are kept: short, so that some are deleted in the hour.
const retention = 12 * time.Minute

// hostCount is the number of hosts. They are small, so that capacity reserved by running operations matters.
const hostCount = 5

// Each host has this capacity.
const (
	hostCPUs = 8
	hostRAM  = 16384
	hostDisk = 200 << 10
)

// block is an instance block with a count. Renaming it adds a moved block to the spec.
type block struct {
	kind         string
	tenant       string // "" in the host stack
	name         string // of the block; begins with its kind
	count        int
	maxCount     int
	pool         spec.Address
	group        spec.Address
	flavor       spec.Address
	power        spec.Power
	replacements int // counts replacements
	resize       *spec.Resize
	backup       *spec.Backup
	replica      *spec.Replica
	onHostLoss   spec.HostLoss
	priority     int
	secondNIC    bool
	tpm, uefi    bool
	checked      bool // it has a ready block
	autoRevert   bool
}

// workload is the fleet's current desired state, which the simulation edits at random.
type workload struct {
	blocks    []*block
	layout    layout
	fromNova  bool // the guests that are adopted have Nova's names and folders
	imports   bool // a volume is filled from a source of its own, and not from an image
	modes     [hostCount]spec.Mode
	moved     []spec.Moved
	edits     int
	lost      map[spec.Address]bool // temporarily omitted from the spec
	onTimeout spec.MigrationEnd
	fenced    string        // the name of a host
	retired   string        // the name of a host that has no block
	fencing   *spec.Fencing // nil if the hosts have no fence blocks either
	storage   *storage      // may be nil
	appArmor  bool
	hardware  bool // see addHardware
	autostart bool // see giveAutostart
	keys      int  // counts the edits of the keypair of the first block

	adoptedReplica *spec.Replica
}

func newWorkload() *workload {
	w := &workload{blocks: []*block{
		{kind: "web", count: 2, maxCount: 4, pool: "pool.local", group: "group.spread", flavor: "flavor.small",
			power: spec.Running},
		{kind: "app", count: 3, maxCount: 6, pool: "pool.share", flavor: "flavor.small", power: spec.Running},
		{kind: "db", count: 2, maxCount: 4, pool: "pool.local", flavor: "flavor.medium", power: spec.Running},
		{kind: "pair", count: 2, maxCount: 2, pool: "pool.share", group: "group.pair", flavor: "flavor.small",
			power: spec.Running},
	}}
	for _, b := range w.blocks {
		b.name = b.kind
	}
	for i := range w.modes {
		w.modes[i] = spec.ModeActive
	}
	return w
}

// divide gives all blocks but the first to three tenants.
func (w *workload) divide() {
	for i, tenant := range []string{"ci", "data", "shop"} {
		w.blocks[i+1].tenant = tenant
	}
}

// parts returns the spec of each stack, the host stack's first.
func (w *workload) parts() []*spec.Spec {
	whole := w.spec()
	parts := []*spec.Spec{stack.Part(whole, "")}
	for _, b := range w.blocks {
		if b.tenant != "" {
			parts = append(parts, stack.Part(whole, b.tenant))
		}
	}
	return parts
}

// spec builds the blocks of all stacks from the workload. It shares no memory with earlier specs.
func (w *workload) spec() *spec.Spec {
	s := &spec.Spec{
		Fleet: "default", Stack: "default", Moved: append([]spec.Moved(nil), w.moved...),
		Pools: []spec.Pool{poolBlock("local", w.layout.local), poolBlock("share", w.layout.share)},
		Flavors: []spec.Flavor{
			{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 1024, Disk: 1024, MaxVCPUs: 2, MaxRAM: 4096},
			{Address: "flavor.tall", Name: "tall", VCPUs: 2, RAM: 2048, Disk: 1024},
			{Address: "flavor.medium", Name: "medium", VCPUs: 2, RAM: 4096, Disk: 2048},
		},
		Images: []spec.Image{
			{Address: "image.debian", Name: "debian", Location: "/debian.qcow2", Format: "qcow2",
				Checksum: "sha256:" + strings.Repeat("0", 64)},
		},
		Networks: []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0", CIDR: "10.0.0.0/16"}},
		Groups: []spec.ServerGroup{
			{Address: "group.spread", Name: "spread", Policy: spec.AntiAffinity},
			{Address: "group.pair", Name: "pair", Policy: spec.Affinity, SplitWhileMoving: true},
		},
		Scheduler: spec.Scheduler{Ratios: spec.Ratios{CPU: 1, RAM: 1, Disk: 1}},
		Migration: spec.Migration{
			OnTimeout: w.onTimeout, NativeTLS: map[spec.MigrationEnd]spec.NativeTLS{spec.PostCopy: spec.TLSNever}[w.onTimeout],
		},
		Quotas: []spec.Quota{{Stack: spec.AllTenants,
			Limits: map[spec.Resource]int64{
				spec.QuotaBackupFolders: 1, spec.QuotaMinBackupInterval: 0, spec.QuotaMaxPriority: 2,
			}}},
	}
	for i := range hostCount {
		name := hostName(i)
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: w.modes[i],
			Capacity: &spec.Capacity{VCPUs: hostCPUs, RAM: hostRAM, Disk: hostDisk}, NovaComputeOff: w.fromNova,
		})
		if w.appArmor {
			s.Hosts[i].Capabilities = map[string]string{"security_model": "apparmor", "live_commit": "false"}
		}
		if w.fencing != nil {
			s.Fencing = *w.fencing
			addFences(&s.Hosts[i], i)
		}
		if name == w.fenced {
			s.Hosts[i].Mode = spec.ModeFenced
		}
	}
	for _, b := range w.blocks {
		if b.tenant != "" { // A tenant's spec must have a block even when its count is 0.
			s.Groups = append(s.Groups, spec.ServerGroup{
				Address: spec.Address("group.idle").In(b.tenant), Name: "idle", Policy: spec.SoftAffinity,
			})
		}
		for i := range b.count {
			s.Instances = append(s.Instances, b.withFirmware(b.instance(i)))
		}
	}
	if w.hardware {
		offerHardware(s)
	}
	if w.storage != nil {
		w.storage.addTo(s, w.layout, w.lost)
	}
	w.adaptReplicas(s)
	w.giveAutostart(s)
	w.giveKeys(s)
	for _, p := range s.Pools {
		s.Quotas[0].Pools = append(s.Quotas[0].Pools, p.Address)
	}
	s.Hosts = slices.DeleteFunc(s.Hosts, func(h spec.Host) bool { return h.Name == w.retired })
	s.Instances = slices.DeleteFunc(s.Instances, func(in spec.Instance) bool { return w.lost[in.Address] })
	return s
}

func (b *block) address(name string) spec.Address {
	return spec.NewAddress("instance", name).In(b.tenant)
}

func (b *block) instance(i int) spec.Instance {
	nics := []spec.NIC{{Network: "network.lan"}}
	if b.secondNIC {
		nics = append(nics, spec.NIC{Network: "network.back"})
	}
	var ready *spec.Ready
	if b.checked {
		ready = &spec.Ready{Agent: true, Timeout: readyTimeout}
	}
	return spec.Instance{
		Address: b.address(b.name).Index(i), Name: fmt.Sprintf("%s-%d", b.name, i),
		Flavor: b.flavor, Image: "image.debian", Pool: b.pool, Group: b.group, State: b.power,
		NICs: nics, Backup: b.backup.Clone(), OnHostLoss: b.onHostLoss, Priority: b.priority,
		Replica: cloneReplica(b.replica),
		// Unique metadata keeps the planner from suspecting a rename.
		Metadata:        map[string]string{"n": fmt.Sprint(b.kind, b.replacements, i)},
		ShutdownTimeout: 30 * time.Second, TrashRetention: retention,
		Update: &spec.Update{MaxParallel: 2, AutoRevert: b.autoRevert}, Ready: ready, Resize: b.resize,
	}
}

// otherFlavor has the flavor to which an instance is resized.
var otherFlavor = map[spec.Address]spec.Address{
	"flavor.small": "flavor.tall", "flavor.tall": "flavor.small", "flavor.medium": "flavor.medium",
	"flavor.pinned": "flavor.wide", "flavor.wide": "flavor.pinned",
	"flavor.gpu": "flavor.near", "flavor.near": "flavor.gpu",
}

func (b *block) toggleFlavor() string {
	b.flavor = otherFlavor[b.flavor]
	return fmt.Sprintf("%s with %s", b.name, b.flavor)
}

func hostName(i int) string { return fmt.Sprintf("kvm%d", i+1) }

// editWorkload makes a random change to the workload and returns its description.
func (s *simulation) editWorkload() string {
	w := s.workload
	w.edits++
	b := w.blocks[s.random.IntN(len(w.blocks))]
	switch s.random.IntN(16) {
	case 0, 1, 2:
		b.count = s.random.IntN(b.maxCount + 1)
		return fmt.Sprintf("%d of %s", b.count, b.name)
	case 3, 4, 5, 6:
		return s.toggleDrain()
	case 7, 8:
		for i := range w.modes {
			w.modes[i] = spec.ModeActive
		}
		return "no host is drained"
	case 9:
		b.power = []spec.Power{spec.Running, spec.Running, spec.Stopped, spec.Paused, spec.Suspended,
			spec.Shelved}[s.random.IntN(6)]
		return fmt.Sprintf("%s %s", b.name, b.power)
	case 10: // replace the block with a new one under another name
		old := b.name
		b.replacements++
		b.name, b.flavor = fmt.Sprintf("%s-%d", b.kind, w.edits), "flavor.medium"
		if s.random.IntN(2) == 0 {
			b.flavor = "flavor.small"
		}
		if b.kind == "pinned" || b.kind == "gpu" {
			b.flavor = spec.NewAddress("flavor", b.kind)
		}
		return fmt.Sprintf("%s (%s) in place of %s", b.name, b.flavor, old)
	case 11:
		w.onTimeout = []spec.MigrationEnd{spec.AbortMigration, spec.PauseGuest, spec.PostCopy}[s.random.IntN(3)]
		return fmt.Sprintf("%s what doesn't get on", w.onTimeout)
	case 12:
		end := []spec.ResizeEnd{spec.ConfirmResize, spec.RevertResize}[s.random.IntN(2)]
		b.resize = (&spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour, OnExpiry: end})
		if s.random.IntN(
			2) == 0 {
			b.resize = nil
		}
		return fmt.Sprintf("%s resized with %+v", b.name, b.resize)
	case 13, 14:
		return b.toggleFlavor()
	default:
		old := b.name
		b.name = fmt.Sprintf("%s-%d", b.kind, w.edits)
		w.moved = append(w.moved, spec.Moved{From: b.address(old), To: b.address(b.name)})
		return fmt.Sprintf("%s is called %s", old, b.name)
	}
}

// toggleDrain toggles the drain mode of a random host. At most two hosts are drained at once.
func (s *simulation) toggleDrain() string { return s.toggleDrainOf(s.random.IntN(hostCount)) }

func (s *simulation) toggleDrainOf(i int) string {
	w := s.workload
	if w.modes[i] == spec.ModeDrain {
		w.modes[i] = spec.ModeActive
		return fmt.Sprintf("%s is not drained any more", hostName(i))
	}
	drained := 0
	for j, mode := range w.modes {
		if mode != spec.ModeDrain {
			continue
		}
		if drained++; drained == 2 {
			w.modes[j] = spec.ModeActive
		}
	}
	w.modes[i] = spec.ModeDrain
	return fmt.Sprintf("%s is drained", hostName(i))
}

// activateAll sets every instance to running and every host to active.
func (w *workload) activateAll() {
	for i := range w.modes {
		w.modes[i] = spec.ModeActive
	}
	for _, b := range w.blocks {
		b.power = spec.Running
	}
}
