package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

// host is one simulated host.
type host struct {
	hostState
	name    string
	uuid    string
	target  hypervisor.Target
	domains map[string]*domain // by UUID
	names   map[string]string  // UUIDs by name
	pools   map[string]*pool   // local ones, by path
	filters map[string]filters // by UUID of the domain

	simulated *hardware.Topology // see topology

	cut         chan struct{} // closed when connections break
	powerLosses int
	since       time.Time              // of the condition
	revived     time.Time              // when it last got its power or its lease back
	cutClients  []string               // see World.SetCutClients
	queue       []func(*txn)           // calls that wait for a hung libvirtd
	parked      []func(*txn)           // calls that wait for Ceph
	copies      map[string]*volumeCopy // by UUID
	merges      map[string]*merge      // by UUID
	fencedFiles map[string]time.Time   // see FenceVariables
	fileStarts  map[string]int         // see countStart
	subscribers map[*subscriber]struct{}
	consoles    map[string]chan struct{} // closed when another user takes over, by UUID
	displays    map[string]chan struct{} // closed when the guest stops or leaves, by UUID
}

// hostState is the journalled state of a host, other than its domains and volumes.
type hostState struct {
	Condition   Condition         `json:"condition,omitempty"`
	Claim       *hypervisor.Claim `json:"claim,omitempty"`
	Boots       int               `json:"boots,omitempty"`  // counts the losses of power
	Marked      bool              `json:"marked,omitempty"` // see MarkBoot
	Board       string            `json:"board,omitempty"`  // its UUID after World.ReplaceBoard
	Deaf        bool              `json:"deaf,omitempty"`
	Full        bool              `json:"full,omitempty"`
	Unmounted   []string          `json:"unmounted,omitempty"`
	HungPools   []string          `json:"hung_pools,omitempty"`   // see World.SetPoolHung
	StorageHung bool              `json:"storage_hung,omitempty"` // see World.SetStorageHung
	Unplugged   []string          `json:"unplugged,omitempty"`    // names of bridges and networks that are gone
	Links       map[string]string `json:"links,omitempty"`        // targets of symbolic links, by path
	TPMs        map[string]string `json:"tpms,omitempty"`         // their states; see tpmKey

	Credentials   hypervisor.Credentials `json:"credentials,omitzero"`
	SiteAuthority string                 `json:"site_authority,omitempty"` // see World.SetSiteCertificates

	Reservations []hypervisor.Reservation `json:"reservations,omitempty"`

	Startups map[string]Startup `json:"startups,omitempty"` // see World.SetStartup

	FailingBoots int `json:"failing_boots,omitempty"` // see World.SetFailingBoots

	Outlets      map[string]bool        `json:"outlets,omitempty"`       // whether each is on, by plug
	SwitchFaults map[string]SwitchFault `json:"switch_faults,omitempty"` // by plug
	Lease        lease                  `json:"lease,omitzero"`

	Secrets      []string       `json:"secrets,omitempty"` // the paths of the Ceph pools whose key it has
	CephCut      bool           `json:"ceph_cut,omitempty"`
	Blocked      bool           `json:"blocked,omitempty"`       // by Ceph
	DeviceStarts map[string]int `json:"device_starts,omitempty"` // by the domain's name; see countStart
}

func newHost(name string) *host {
	h := &host{
		name:    name,
		uuid:    hostUUID(name),
		domains: map[string]*domain{},
		names:   map[string]string{},
		pools:   map[string]*pool{},
		filters: map[string]filters{},
		cut:     make(chan struct{}),
	}
	h.setTarget(hypervisor.Target{})
	return h
}

// setTarget takes the host's resources from target, with defaults for those that it omits.
func (h *host) setTarget(target hypervisor.Target) {
	if target.VCPUs <= 0 {
		target.VCPUs = DefaultVCPUs
	}
	if target.MemoryMiB <= 0 {
		target.MemoryMiB = DefaultMemoryMiB
	}
	if target.DiskMiB <= 0 {
		target.DiskMiB = DefaultDiskMiB
	}
	h.target, h.simulated = target, nil
}

// disconnect breaks all connections to the host.
func (h *host) disconnect() {
	close(h.cut)
	h.cut = make(chan struct{})
}

// HostInfo describes the host by its target's capabilities. The defaults are those of a small modern QEMU host.
func (c *conn) HostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	return call(ctx, c, "HostInfo", func(*txn) (hypervisor.HostInfo, error) { return c.host.info(), nil })
}

func (h *host) info() hypervisor.HostInfo {
	caps := h.target.Capabilities
	capability := func(key, fallback string) string {
		if v := caps[key]; v != "" {
			return v
		}
		return fallback
	}
	virtTypes, cpu := h.virtTypes(), ""
	if virtTypes[0] == "kvm" {
		cpu = h.cpu()
	}
	return hypervisor.HostInfo{
		Hostname: h.name, UUID: cmp.Or(h.Board, h.uuid), Arch: capability("arch", "x86_64"),
		CPUs: h.target.VCPUs, MemoryMiB: h.target.MemoryMiB,
		CPUModel: capability("cpu_model", defaultCPU), CPU: cpu,
		VirtTypes:         virtTypes,
		HypervisorType:    capability("hypervisor_type", "QEMU"),
		HypervisorVersion: h.qemuVersion(),
		LibvirtVersion:    parseVersion(capability("libvirt_version", ""), 9_000_000),
		Machine:           h.defaultMachine(),
		Capabilities:      maps.Clone(caps),
		System:            hypervisor.System{Security: hypervisor.SecurityModel(caps["security_model"])},
		Topology:          &hardware.Topology{Cells: h.topology().Cells},
	}
}

// HostLoad assumes 256 MiB for the host, and that guests use half their memory and an eighth of their running vCPUs.
// It takes no time and draws no fault, so that it doesn't change the course of a seeded run.
func (c *conn) HostLoad(context.Context) hypervisor.Load {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	h := c.host
	if h.Condition != Up {
		return hypervisor.Load{}
	}
	guests := h.guestLoad()
	return hypervisor.Load{
		MemoryMiB: min(256+guests.MemoryMiB, h.target.MemoryMiB),
		CPU:       min(1, float64(guests.VCPUs)/float64(8*h.target.VCPUs)), HasCPU: true,
	}
}

// GuestUse makes the same assumptions as HostLoad. Each disk and NIC has a steady traffic.
func (c *conn) GuestUse(ctx context.Context) (map[string]hypervisor.Use, error) {
	return call(ctx, c, "GuestUse", func(*txn) (map[string]hypervisor.Use, error) {
		all := map[string]hypervisor.Use{}
		for id, d := range c.host.domains {
			def := d.currentDef()
			use := hypervisor.Use{
				Run: d.Starts, MemoryMiB: def.MemoryMiB / 2, IsResident: true, GuestKiB: def.MemoryMiB << 10 / 4,
			}
			if d.Power == hypervisor.PowerRunning {
				up := max(0, time.Since(d.BootedAt))
				traffic := func(devices int, perSecond float64) hypervisor.Traffic {
					in := int64(up.Seconds()*perSecond) * int64(devices)
					return hypervisor.Traffic{Devices: devices, In: in, Out: in / 4}
				}
				use.CPUTime = up / 8 * time.Duration(def.VCPUs)
				use.Disks, use.NICs = traffic(len(def.Disks), 64<<10), traffic(len(def.NICs), 16<<10)
			}
			if d.Power.Active() {
				all[id] = use
			}
		}
		return all, nil
	})
}

// guestLoad is the memory that a host's guests use, and their running vCPUs.
type guestLoad struct {
	MemoryMiB int64
	VCPUs     int
}

func (h *host) guestLoad() (load guestLoad) {
	for _, d := range h.domains {
		if d.Power.Active() {
			load.MemoryMiB += d.currentDef().MemoryMiB / 2
		}
		if d.Power == hypervisor.PowerRunning {
			load.VCPUs += d.currentDef().VCPUs
		}
	}
	return load
}

// parseVersion parses "7.2.0" or "7002000".
func parseVersion(s string, fallback int) int {
	parts := strings.Split(s, ".")
	if len(parts) == 1 {
		if n, err := strconv.Atoi(s); err == nil {
			return n
		}
		return fallback
	}
	total := 0
	for i := range 3 {
		n := 0
		if i < len(parts) {
			var err error
			if n, err = strconv.Atoi(parts[i]); err != nil {
				return fallback
			}
		}
		total = total*1000 + n
	}
	return total
}

// Networks lists Options.Networks and the networks from World.AddNetworks. If Options.Networks is nil, it stands for
// br0, default and every network that the host's domains use.
func (c *conn) Networks(ctx context.Context) ([]hypervisor.Network, error) {
	return call(ctx, c, "Networks", func(t *txn) ([]hypervisor.Network, error) {
		found := maps.Clone(t.w.networks.present)
		if found == nil {
			found = map[hypervisor.Network]bool{}
		}
		for _, n := range t.w.opts.Networks {
			found[n] = true
		}
		if t.w.opts.Networks == nil {
			found[hypervisor.Network{Kind: hypervisor.NetworkBridge, Name: "br0", Active: true}] = true
			found[hypervisor.Network{Kind: hypervisor.NetworkLibvirt, Name: "default", Active: true}] = true
			for _, n := range c.host.usedNetworks() {
				found[n] = true
			}
		}
		maps.DeleteFunc(found, func(n hypervisor.Network, _ bool) bool { return c.host.isUnplugged(n) })
		return c.host.withStartups(slices.SortedFunc(maps.Keys(found), func(a, b hypervisor.Network) int {
			return strings.Compare(string(a.Kind)+a.Name, string(b.Kind)+b.Name)
		})), nil
	})
}

// isUnplugged reports whether a network was removed from the host.
func (h *host) isUnplugged(n hypervisor.Network) bool { return slices.Contains(h.Unplugged, n.Name) }

// CheckPeer tests that the peer is a simulated host with power and a live libvirtd.
func (c *conn) CheckPeer(ctx context.Context, peerURI string) error {
	_, err := call(ctx, c, "CheckPeer", func(t *txn) (none, error) {
		_, err := t.w.reachPeer(c.host, peerURI)
		return none{}, err
	})
	return err
}

// reachPeer returns another host if h can reach it. Hosts reach each other even while they are cut off from
// controllers.
func (w *World) reachPeer(h *host, uri string) (*host, error) {
	name, err := hostName(uri)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	peer := w.host(name)
	switch {
	case peer == h:
		return nil, fmt.Errorf("%w: %s is this host", hypervisor.ErrRefused, name)
	case peer.Condition == Down || peer.Condition == Hung:
		return nil, fmt.Errorf("%w: peer %s does not answer", hypervisor.ErrRefused, name)
	}
	return peer, peer.requireLease()
}

// GetClaim returns the host's claim.
func (c *conn) GetClaim(ctx context.Context) (hypervisor.Claim, error) {
	return call(ctx, c, "GetClaim", func(*txn) (hypervisor.Claim, error) {
		if c.host.Claim == nil {
			return hypervisor.Claim{}, fmt.Errorf("claim: %w", hypervisor.ErrNotFound)
		}
		return *c.host.Claim, nil
	})
}

// SetClaim claims the host unless another cluster has.
func (c *conn) SetClaim(ctx context.Context, claim hypervisor.Claim) error {
	_, err := call(ctx, c, "SetClaim", func(t *txn) (none, error) {
		if err := c.host.claimedByOther(claim.Cluster); err != nil {
			return none{}, err
		}
		c.host.Claim = &claim
		t.logHost(c.host)
		return none{}, nil
	})
	return err
}

// ReleaseClaim removes that cluster's claim.
func (c *conn) ReleaseClaim(ctx context.Context, clusterID string) error {
	_, err := call(ctx, c, "ReleaseClaim", func(t *txn) (none, error) {
		if c.host.Claim == nil {
			return none{}, fmt.Errorf("claim: %w", hypervisor.ErrNotFound)
		}
		if err := c.host.claimedByOther(clusterID); err != nil {
			return none{}, err
		}
		c.host.Claim = nil
		t.logHost(c.host)
		return none{}, nil
	})
	return err
}

func (h *host) claimedByOther(cluster string) error {
	if h.Claim == nil || h.Claim.Cluster == cluster {
		return nil
	}
	return fmt.Errorf("%w: cluster %s (fleet %s, epoch %d)",
		hypervisor.ErrClaimed, h.Claim.Cluster, h.Claim.Fleet, h.Claim.Epoch)
}
