package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Truth is the actual state of the world, regardless of any controller's view. Tests check invariants against it.
type Truth struct {
	At            time.Time
	Runs          map[string][]string // hosts on which a guest executes (running or paused), by UUID
	Domains       []DomainTruth       // by host, then name
	Disks         []DiskTruth         // by host, then path; those of shared pools have host ""
	UnusedFilters []string            // "host UUID" of network filters whose domain isn't there, sorted
	Deletions     []Deletion          // since the world began, in order
	Violations    []Violation         // since the world began, in order
}

// HostTruth is the actual state of one host. Its times are zero for what happened before the world was opened.
type HostTruth struct {
	Condition Condition
	Since     time.Time // of the condition
	LastDead  time.Time // when it was last without power or lease, and so without guests; now if it still is
	Renews    bool      // its lease
	Blocked   bool      // by Ceph
	Guests    []string  // the UUIDs of its active domains, sorted

	cutClients []string
}

// SpeakerFor returns what of the host answers a client.
func (h HostTruth) SpeakerFor(client string) hypervisor.Speaker {
	switch {
	case h.Condition == Down, h.Condition == Cut, slices.Contains(h.cutClients, client):
		return ""
	case h.Condition == Hung:
		return hypervisor.SpeakerAddress
	}
	return hypervisor.SpeakerLibvirt
}

// HostTruth returns the current state of a host.
func (w *World) HostTruth(name string) (truth HostTruth) {
	w.transact(func(t *txn) {
		h := w.host(name)
		truth = HostTruth{
			Condition: h.Condition, Since: h.since, LastDead: h.revived, Renews: h.Lease.Stopped.IsZero(),
			Blocked: h.Blocked, cutClients: h.cutClients,
		}
		if h.Lease.Lost {
			truth.LastDead = t.now
		}
		for uuid, d := range h.domains {
			if d.Power.Active() {
				truth.Guests = append(truth.Guests, uuid)
			}
		}
	})
	slices.Sort(truth.Guests)
	return truth
}

// DomainTruth is the actual state of one domain.
type DomainTruth struct {
	hypervisor.Domain
	Host       string
	Definition hypervisor.Definition        // for its next start
	Pinning    hypervisor.Pinning           // as it runs, if it does
	Filters    map[string]hypervisor.Filter // the NICs' filters, by MAC
	BootedAt   time.Time                    // when its guest was up; a live migration keeps it
	Starts     int                          // how often its guest booted; a live migration keeps it
	Quiesced   bool                         // its file systems are frozen
	AwaitsCeph bool                         // it has a disk that it can't write now
	ShutOut    bool                         // it is active, but Ceph's blocklist keeps it from all its disks
	TPM        string                       // the state that its host has; every start appends to it
	Sees       []DiskView                   // its writable disks, in the order that World.WriteDisk counts them
}

// DiskView is a disk as a guest sees it, or would see it once started.
type DiskView struct {
	hypervisor.Disk
	Data   Data
	Broken bool     // a file of its chain is missing
	Below  []string // the paths of its backing files
}

// DiskTruth is the actual state of one file.
type DiskTruth struct {
	hypervisor.Volume
	Host       string // "" when shared
	Incomplete bool   // an upload into it did not finish, or not yet
	Writer     string // UUID of the guest that writes it
	Layer      Data   // its own blocks, without those of its backing files
	Marks      string // the names of its persistent bitmaps, separated by spaces
}

// Deletion is a file that was deleted.
type Deletion struct {
	At     time.Time `json:"at"`
	By     string    `json:"by"`             // host that was asked
	Host   string    `json:"host,omitempty"` // where it was; "" when shared
	Path   string    `json:"path"`
	Bytes  int64     `json:"bytes"`
	UsedBy string    `json:"used_by,omitempty"` // UUID of the guest that wrote it at the time
}

// ViolationKind identifies a broken invariant.
type ViolationKind string

// The violations that the world notices by itself.
const (
	DoubleRun      ViolationKind = "double-run"      // one UUID executes on two hosts (I1)
	DiskTwice      ViolationKind = "disk-twice"      // a second guest wanted to write a disk; its lock refused
	IncompleteDisk ViolationKind = "incomplete-disk" // a guest booted from a half-uploaded file
	DiskDeleted    ViolationKind = "disk-deleted"    // a disk was deleted under its guest (I2)
	OldDisk        ViolationKind = "old-disk"        // a guest started on a file other than the one it last wrote (I2)
	SecondWriter   ViolationKind = "second-writer"   // a disk without a lock has two writers (I1)
	StaleDisk      ViolationKind = "stale-disk"      // a guest was given an earlier guest's data (I2)
	GarbledDisk    ViolationKind = "garbled-disk"    // a guest was given Garbage, or a disk in the wrong format (I2)
	RuinedGroup    ViolationKind = "ruined-group"    // two hosts changed a volume group at once (I2)
	ReusedName     ViolationKind = "reused-name"     // other hosts still map that name to a deleted logical volume
)

// Violation is one breach of an invariant.
type Violation struct {
	At    time.Time     `json:"at"`
	Kind  ViolationKind `json:"kind"`
	UUID  string        `json:"uuid"`
	Hosts []string      `json:"hosts"`
	Path  string        `json:"path,omitempty"`
}

// Truth returns the current state of the world.
func (w *World) Truth() Truth {
	var truth Truth
	w.transact(func(t *txn) {
		truth = Truth{
			At: t.now, Runs: make(map[string][]string, len(w.guests.runs)),
			Deletions: slices.Clone(w.deletions), Violations: slices.Clone(w.violations),
		}
		for uuid := range w.guests.runs {
			if hosts := w.hostsOf(uuid); len(hosts) > 0 {
				truth.Runs[uuid] = slices.Sorted(slices.Values(hosts))
			}
		}
		for _, h := range w.sortedHosts() {
			truth.Domains = append(truth.Domains, h.truth(w)...)
			for _, uuid := range slices.Sorted(maps.Keys(h.filters)) {
				if h.domains[uuid] == nil {
					truth.UnusedFilters = append(truth.UnusedFilters, h.name+" "+uuid)
				}
			}
			for _, at := range slices.Sorted(maps.Keys(h.pools)) {
				truth.Disks = append(truth.Disks, h.pools[at].truth(w)...)
			}
		}
		for _, at := range slices.Sorted(maps.Keys(w.shared)) {
			truth.Disks = append(truth.Disks, w.shared[at].truth(w)...)
		}
	})
	return truth
}

func (h *host) truth(w *World) []DomainTruth {
	isCutOff := func(disk hypervisor.Disk) bool { return w.isCutOff(h, disk.Path) }
	list := make([]DomainTruth, 0, len(h.domains))
	for _, d := range h.domains {
		list = append(list, DomainTruth{
			Domain: d.describe(), Host: h.name, Definition: cloneDefinition(d.Def), Pinning: d.currentDef().Pinning,
			Filters:  filterValues(h.filters[d.Def.UUID]),
			BootedAt: d.BootedAt, Starts: d.Starts, Quiesced: d.Quiesced, Sees: w.viewDisks(h, d),
			TPM:        h.TPMs[tpmKey(d.currentDef())],
			ShutOut:    h.isShutOut(d.Def.UUID),
			AwaitsCeph: slices.ContainsFunc(d.currentDef().Disks, isCutOff),
		})
	}
	slices.SortFunc(list, func(a, b DomainTruth) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (w *World) viewDisks(h *host, d *domain) (views []DiskView) {
	for _, at := range writableDisks(d.currentDef()) {
		data, err := w.readChain(h, at)
		view := DiskView{Disk: d.currentDef().Disks[d.diskIndex(at)], Data: data, Broken: err != nil}
		for _, v := w.findDisk(h, at); err == nil && v != nil && v.BackingPath != ""; _, v = w.findDisk(h, v.BackingPath) {
			view.Below = append(view.Below, v.BackingPath)
		}
		views = append(views, view)
	}
	return views
}

func (p *pool) truth(w *World) []DiskTruth {
	list := make([]DiskTruth, 0, len(p.volumes))
	for _, name := range slices.Sorted(maps.Keys(p.volumes)) {
		v := p.volumes[name]
		public := v.describe(p, name)
		list = append(list, DiskTruth{
			Volume: public, Host: p.host, Incomplete: v.Incomplete, Layer: v.layer(), Marks: v.Marks,
			Writer: w.guests.locks[diskLock{p.host, public.Path}].uuid,
		})
	}
	return list
}

// hostsOf returns the hosts on which a guest executes and isn't shut out.
func (w *World) hostsOf(uuid string) []string {
	return slices.DeleteFunc(slices.Clone(w.guests.runs[uuid]), func(h string) bool { return w.host(h).isShutOut(uuid) })
}

// markRunning notes that a guest runs on h. It is a violation if the guest also runs on another host.
func (t *txn) markRunning(h *host, uuid string) {
	hosts := t.w.guests.runs[uuid]
	if slices.Contains(hosts, h.name) {
		return
	}
	t.countStart(h, h.domains[uuid].currentDef())
	hosts = append(hosts, h.name)
	t.w.guests.runs[uuid] = hosts
	if len(t.w.hostsOf(uuid)) > 1 {
		t.addViolation(Violation{Kind: DoubleRun, UUID: uuid, Hosts: slices.Clone(hosts)})
	}
}

// markStopped notes that a guest no longer runs on h.
func (t *txn) markStopped(h *host, uuid string) {
	hosts := slices.DeleteFunc(t.w.guests.runs[uuid], func(name string) bool { return name == h.name })
	if len(hosts) == 0 {
		delete(t.w.guests.runs, uuid)
		return
	}
	t.w.guests.runs[uuid] = hosts
}

func (t *txn) addViolation(v Violation) {
	v.At = t.now
	t.w.violations = append(t.w.violations, v)
	t.logChange("violation", "", "", v)
}

func (t *txn) addDeletion(d Deletion) {
	t.w.deletions = append(t.w.deletions, d)
	t.logChange("deletion", "", "", d)
	if d.UsedBy != "" {
		t.addViolation(Violation{Kind: DiskDeleted, UUID: d.UsedBy, Hosts: []string{d.By}, Path: d.Path})
	}
}
