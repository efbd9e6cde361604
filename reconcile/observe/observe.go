package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// DefaultParallel is the number of hosts that are observed at once.
const DefaultParallel = 64

// DefaultFullRound is the longest time for which a change without any sign can go unnoticed.
const DefaultFullRound = 30 * time.Minute

// Observer holds the parameters of one observation.
type Observer struct {
	Hosts    []*spec.Host
	Pools    []spec.Pool
	Revision uint64 // the revision in force
	Cluster  string // this cluster's id; domains stamped with another are foreign
	// Open returns a connection to the host without waiting for it to be established.
	Open func(context.Context, *spec.Host) (hypervisor.Host, error)
	// Recorded returns the recorded inventory, whose figures are kept if the observed ones differ only slightly. It may
	// be nil.
	Recorded func(spec.Address) *state.Inventory
	// Disks returns the names of the files in a host's pool that are disks of recorded instances; those in a shared
	// pool are the same whatever the host. It may be nil.
	Disks func(spec.Address, spec.Pool) map[string]bool
	// Copies is like Disks, for the files of snapshots and shelved instances. It may be nil.
	Copies func(spec.Address, spec.Pool) map[string]bool
	// Promised returns the MiB that the record has allocated in a shared pool. It may be nil.
	Promised func(state.Pool) int64
	// CPUs are the CPU models of the instances. Each host is asked whether it can provide them.
	CPUs []string
	// LastSeen returns when the host last responded, or the zero time if it never did. It may be nil.
	LastSeen func(spec.Address) time.Time
	// Last is the previous observation over the same connections, or nil. A host that was unreachable then gets only a
	// short timeout, because its connection has been redialling since.
	Last *observed.Fleet
	// Patient gives such a host its full time to connect, unless it has run out of that before. It may have just been
	// mended, and the short timeout reports the error of the attempt before.
	Patient bool

	// Specs have the networks whose devices are looked for. Each may be nil.
	Specs []*spec.Spec
	// Reliances says which safeguards of the hosts are read.
	Reliances Reliances
	// Adoptions selects the domains to inspect.
	Adoptions Adoptions
	// Judge may be nil.
	Judge PoolJudge
	// Ceph shares the answers of MeasureCeph. Both may be nil.
	Ceph        *CephMeter
	MeasureCeph MeasureFunc

	// Topology adds the hosts' topologies to their inventories; see NeedsTopology.
	Topology bool
	// Brief skips the pools.
	Brief bool
	// ShouldListShared reports whether to list the files of a shared pool. If it is nil, all shared pools are listed.
	ShouldListShared func(path string) bool

	// Needed, if set, lists the hosts that the caller needs. Another host is left out of the observation if it hasn't
	// been read spareWait after them.
	Needed []spec.Address
	// Guests, if set, are all that the caller needs of shared pools, which are then listed only if a spotCheck fails.
	Guests []*state.Instance

	Parallel int // 0: DefaultParallel
	// Background is set if nobody waits for the result. A slow host then gets its full time again.
	Background bool
	// Impatient gives up within seconds on a host that has just fallen silent. Such a result may only be shown.
	Impatient bool
	// ModeOf returns a host's mode. It may be nil.
	ModeOf func(*spec.Host) spec.Mode

	// FactsAge is how old a host's capabilities, networks and load may be; see hypervisor.WithMaxAge.
	FactsAge time.Duration
	// FullRound is how old a domain's definition may be if nothing shows that it has changed, and in the background also
	// a host's capabilities. 0: DefaultFullRound.
	FullRound time.Duration

	silences *silences
}

// PoolPeeker is implemented by hosts that can report the size of a pool without creating or starting it. A pool that
// doesn't exist yet has the size of the file system that would hold it. ErrNotFound means that EnsurePool wouldn't
// create it either.
type PoolPeeker interface {
	PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error)
}

// Observe observes all hosts and dates the result now. It fails only if ctx ends.
func (ob Observer) Observe(ctx context.Context, now time.Time) (*observed.Fleet, error) {
	ctx = hypervisor.Impatiently(ctx)
	ob = ob.withDefaults()
	visits := ob.visitHosts(ctx, now)
	ob.judgePools(visits)
	o := &observed.Fleet{
		At: now, Hosts: make(map[spec.Address]*observed.Host, len(ob.Hosts)),
		Written: map[string]int64{}, SharedPools: map[string]*state.PoolInventory{},
		CephSpace: ob.readCephSpace(ctx, visits),
	}
	for i := range ob.Pools {
		if p := &ob.Pools[i]; p.Shared && !ob.Brief && ob.ShouldListShared(p.Path) && o.SharedPools[p.Path] == nil {
			ob.listShared(ctx, p, visits, o)
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("look at hosts: %w", err)
	}
	for _, v := range visits {
		ob.accountPools(v.block.Address, v.pools, v.seen)
		o.Hosts[v.block.Address] = v.seen
	}
	slices.Sort(o.Listed)
	return o, nil
}

// spareWait is long enough for healthy hosts, whose claims and domains may still prevent a mistake.
const spareWait = 2 * time.Second

// visitHosts observes the hosts in parallel, and returns the visits in the order of the hosts.
func (ob Observer) visitHosts(ctx context.Context, now time.Time) []*visit {
	visits := make([]*visit, len(ob.Hosts))
	visitAll := func(ctx context.Context, chosen []int) {
		var taken atomic.Int64 // A channel would have the workers wait for the goroutine that fills it.
		var wait sync.WaitGroup
		for range min(ob.Parallel, len(chosen)) {
			wait.Go(func() {
				for n := int(taken.Add(1)) - 1; n < len(chosen) && ctx.Err() == nil; n = int(taken.Add(1)) - 1 {
					if v := ob.observeHost(ctx, ob.Hosts[chosen[n]], now); ctx.Err() == nil {
						visits[chosen[n]] = v
					}
				}
			})
		}
		wait.Wait()
	}
	var needed, spare []int
	for i, h := range ob.Hosts {
		if len(ob.Needed) == 0 || slices.Contains(ob.Needed, h.Address) {
			needed = append(needed, i)
		} else {
			spare = append(spare, i)
		}
	}
	if len(spare) == 0 {
		visitAll(ctx, needed)
	} else {
		spareCtx, giveUp := context.WithCancel(ctx)
		defer giveUp()
		var others sync.WaitGroup
		others.Go(func() { visitAll(spareCtx, spare) })
		visitAll(ctx, needed)
		defer time.AfterFunc(spareWait, giveUp).Stop()
		others.Wait()
	}
	return slices.DeleteFunc(visits, func(v *visit) bool { return v == nil })
}

func (ob Observer) withDefaults() Observer {
	if ob.Parallel <= 0 {
		ob.Parallel = max(DefaultParallel, 8*runtime.GOMAXPROCS(0))
	}
	if ob.Recorded == nil {
		ob.Recorded = func(spec.Address) *state.Inventory { return nil }
	}
	if ob.Disks == nil {
		ob.Disks = func(spec.Address, spec.Pool) map[string]bool { return nil }
	}
	if ob.ShouldListShared == nil {
		ob.ShouldListShared = func(string) bool { return true }
	}
	ob.silences = &silences{count: map[string]int{}}
	ob.FullRound = cmp.Or(ob.FullRound, DefaultFullRound)
	if ob.LastSeen == nil {
		ob.LastSeen = func(spec.Address) time.Time { return time.Time{} }
	}
	return ob
}

// observeHost observes one host. Any error marks the host as unreachable.
func (ob Observer) observeHost(ctx context.Context, h *spec.Host, now time.Time) *visit {
	conn, err := ob.Open(ctx, h)
	v := &visit{
		block: h, conn: conn, before: ob.lastObservation(h.Address), background: ob.Background, patient: ob.Patient,
	}
	infoAge := ob.FactsAge
	if ob.Background {
		infoAge = ob.FullRound
	}
	v.fenced = ob.ModeOf != nil && ob.ModeOf(h) == spec.ModeFenced
	if err == nil && ob.Impatient {
		err = v.probe(ctx)
	}
	var info hypervisor.HostInfo
	if err == nil {
		info, err = v.greet(hypervisor.WithMaxAge(ctx, infoAge))
	}
	if err != nil {
		v.seen = v.describeFailure(err, ob.LastSeen(h.Address))
		return v
	}
	o := &observed.Host{Reachable: true, LastSeen: now, Revision: ob.Revision}
	v.advice = distro.Of(info)
	if user := info.System.QEMUUser; user != nil {
		o.QEMUUser = strconv.Itoa(user.UID)
	}
	var domains []hypervisor.Domain
	err = v.await(ctx, hypervisor.Reading, "reading its guests and networks", func(ctx context.Context) (err error) {
		ob.probePools(ctx, conn)
		if err := ob.readClaim(ctx, conn, o); err != nil {
			return err
		}
		v.spoke = true
		domains, err = ob.readDomains(ctx, h, conn, o)
		if err == nil {
			err = ob.readTopology(hypervisor.WithMaxAge(ctx, infoAge), v, info.Topology, domains, &o.Inventory)
		}
		if err != nil {
			return err
		}
		if err := ob.readInventory(ctx, h, conn, info, o); err != nil {
			return err
		}
		return ob.compareCPUs(ctx, conn, info.HypervisorVersion, v.before, o)
	})
	v.seen = o
	if err != nil {
		v.seen = v.describeFailure(err, ob.LastSeen(h.Address))
	} else if !ob.Brief {
		ob.measure(ctx, v, func(ctx context.Context) error { return ob.readPools(ctx, v, v.advice) })
	}
	if v.seen.Reachable {
		readLoad(hypervisor.WithMaxAge(ctx, ob.FactsAge), conn, o)
		ob.readTaps(ctx, v, domains)
		ob.readBoot(ctx, v)
		ob.readSafeguards(ctx, v)
	}
	return v
}

// measure runs a part of the measuring of a host's pools, and notes its failure in the host's observation.
func (ob Observer) measure(ctx context.Context, v *visit, part func(context.Context) error) {
	err := v.await(ctx, hypervisor.Measuring, "measuring its pools", func(ctx context.Context) error {
		err := part(ctx)
		if hypervisor.FailedSubdriver(err) == hypervisor.SubdriverStorage {
			ob.noteMissingStorage(v.block.Address, v.seen)
			v.pools, err = nil, nil
		}
		return err
	})
	if err != nil {
		v.seen, v.pools = v.describeFailure(err, ob.LastSeen(v.block.Address)), nil
	}
}

// noteMissingStorage completes the observation of a host whose storage driver doesn't answer. Its pools and their files
// aren't gone, so they keep their recorded figures.
func (ob Observer) noteMissingStorage(address spec.Address, o *observed.Host) {
	o.Gaps.NoStorage = true
	if recorded := ob.Recorded(address); recorded != nil {
		o.Inventory.Pools = slices.Clone(recorded.Pools)
	}
}

// lastObservation returns the previous observation of a host, or nil.
func (ob Observer) lastObservation(address spec.Address) *observed.Host {
	if ob.Last == nil {
		return nil
	}
	return ob.Last.Hosts[address]
}

func (ob Observer) readClaim(ctx context.Context, h hypervisor.Claims, o *observed.Host) error {
	claim, err := h.GetClaim(ctx)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	o.Inventory.Owner = claim.Cluster
	o.Claimed = ob.Cluster != "" && claim.Cluster == ob.Cluster
	if o.Claimed {
		o.ClaimEpoch = claim.Epoch
	}
	return nil
}

// domainReader is the part of a host that describes its domains and their disks.
type domainReader interface {
	hypervisor.DomainInspector
	ListDomains(ctx context.Context) ([]hypervisor.Domain, error)
	GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error)
}

// readDomains lists all domains and sums the resources of the foreign ones.
func (ob Observer) readDomains(
	ctx context.Context, h *spec.Host, conn domainReader, o *observed.Host,
) ([]hypervisor.Domain, error) {
	domains, err := conn.ListDomains(hypervisor.WithMaxAge(ctx, ob.FullRound))
	if err != nil {
		return nil, err
	}
	ob.noteDomains(h.Address, domains, o)
	if err := ob.inspectDomains(ctx, h, conn, domains, o); err != nil {
		return nil, err
	}
	return domains, ob.readBacking(ctx, conn, o)
}

func (ob Observer) isForeign(d *hypervisor.Domain) bool {
	return d.Stamp == nil || d.Stamp.Cluster != ob.Cluster || ob.Cluster == ""
}

func (ob Observer) noteDomains(host spec.Address, domains []hypervisor.Domain, o *observed.Host) {
	o.Domains = make([]observed.Domain, len(domains))
	for i := range domains {
		o.Domains[i] = convertDomain(&domains[i])
		if ob.isForeign(&domains[i]) {
			o.Inventory.Foreign = o.Inventory.Foreign.Plus(foreignUsage(&domains[i]))
		} else {
			o.Domains[i].Assignment = ob.unrecordedAssignment(host, &domains[i])
		}
	}
}

func convertDomain(d *hypervisor.Domain) observed.Domain {
	p := observed.Domain{
		UUID: d.UUID, Name: d.Name, Power: observed.Power(d.Power), PauseReason: d.PauseReason,
		Persistent: d.Persistent, Migrating: d.Migrating, Held: d.Held, VCPUs: d.VCPUs, MemoryMiB: d.MemoryMiB,
		MostVCPUs: d.Most.VCPUs, MostMiB: d.Most.MemoryMiB, Disks: d.Disks, MACs: d.MACs, Plugs: convertPlugs(d.Plugs),
		CPUChoice: d.CPUChoice, HT: observed.HT(d.HT),
		SPICE: d.SPICE, Autostart: d.Autostart, Unstarted: d.Unstarted, HasFirmware: d.NVRAM != "" || !d.TPM.IsZero(),
	}
	p.PCI, p.MostVolumes, p.Unanswered, p.DisplayPort = d.PCI, d.MostVolumes, d.Unanswered, d.DisplayPort
	if d.Binding != nil {
		p.CPUSet = d.Binding.CPUs
	}
	p.EditsGuessed, p.Devices, p.OtherDevices = d.EditsGuessed, d.Devices, d.OtherDevices
	for _, e := range d.Edits {
		p.Edits = append(p.Edits, observed.HandEdit(e))
	}
	for _, drive := range d.Drives {
		p.Drives = append(p.Drives, drive.Slot)
	}
	if n := d.Next; n != nil { // the redefinition of a running guest counts as done once it is defined
		p.VCPUs, p.MemoryMiB, p.Disks, p.MACs = n.VCPUs, n.MemoryMiB, n.Disks, n.MACs
		if !slices.Equal(n.Disks, d.Disks) {
			p.LiveDisks = d.Disks
		}
		if !slices.Equal(n.Plugs, d.Plugs) || !slices.Equal(n.MACs, d.MACs) {
			p.Plugs, p.LivePlugs, p.LiveMACs = convertPlugs(n.Plugs), p.Plugs, append([]string{}, d.MACs...)
		}
	}
	if s := d.Stamp; s != nil {
		p.Cluster, p.Stack, p.Address, p.Generation = s.Cluster, s.Stack, spec.Address(s.Address), s.Generation
	}
	return p
}

func convertPlugs(all []hypervisor.NICSource) []observed.Plug {
	out := make([]observed.Plug, len(all))
	for i, p := range all {
		out[i] = observed.Plug{Kind: string(p.Kind), Source: p.Source, Mode: p.Mode}
	}
	return out
}

// foreignUsage returns the resources of a foreign domain. A stopped domain counts too, because it may start at any
// time.
func foreignUsage(d *hypervisor.Domain) state.Usage {
	if n := d.Next; n != nil {
		return state.Usage{
			VCPUs: max(d.VCPUs, d.Most.VCPUs, n.VCPUs), MemoryMiB: max(d.MemoryMiB, n.MemoryMiB), Instances: 1,
		}
	}
	return state.Usage{VCPUs: max(d.VCPUs, d.Most.VCPUs), MemoryMiB: d.MemoryMiB, Instances: 1}
}
