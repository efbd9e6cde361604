package connections

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk/sharedpool"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Set keeps one open connection for each host and its connection parameters. It implements hostwork.Hosts, and is safe
// for concurrent use.
type Set struct {
	// Guard decides which hosts may use a shared pool. Host applies it, and Connect doesn't.
	Guard *sharedpool.Guard

	rec        sharedpool.Record
	drv        hypervisor.Driver
	unseal     func(spec.Secret) (string, error)
	pastLogins pastLogins

	mu    sync.Mutex
	open  map[spec.Address][]*connection // several if a proposed spec changes the host's parameters
	holds int                            // number of holds that are not yet released
	specs map[spec.Address]*spec.Host    // block with which each host was last opened, possibly a proposed one
	last  map[spec.Address]time.Time     // when each host last answered
	past  map[spec.Address]*spec.Host    // newest block of each host that left the spec
	read  map[uint64]bool                // revisions already read into past
}

type connection struct {
	target hypervisor.Target
	host   hypervisor.Host
}

// New returns a set without connections. unseal opens the keys of Ceph pools.
func New(rec sharedpool.Record, drv hypervisor.Driver, unseal func(spec.Secret) (string, error)) *Set {
	h := &Set{
		rec: rec, drv: drv, unseal: unseal, open: map[spec.Address][]*connection{},
		specs: map[spec.Address]*spec.Host{}, last: map[spec.Address]time.Time{},
		past: map[spec.Address]*spec.Host{}, read: map[uint64]bool{},
	}
	h.Guard = &sharedpool.Guard{Record: rec, Block: h.FindBlock, Connect: h.Connect}
	return h
}

// Connect returns a connection with the parameters of the given host block. A proposed spec with other parameters gets
// a separate connection, so that operations in progress keep theirs.
func (h *Set) Connect(ctx context.Context, s *spec.Host) (hypervisor.Host, error) {
	target := TargetOf(s)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.specs[s.Address] = s
	for _, o := range h.open[s.Address] {
		if reflect.DeepEqual(o.target, target) {
			return o.host, nil
		}
	}
	withLogins := target // Targets with a function are never equal.
	withLogins.Ceph = h.FindCephLogin
	host, err := h.drv.Open(ctx, withLogins)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", s.Name, err)
	}
	h.open[s.Address] = append(h.open[s.Address], &connection{target: target, host: host})
	return host, nil
}

// Hold keeps all connections open until done is called. Releasing the last hold closes the obsolete ones.
func (h *Set) Hold() (done func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holds++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.holds--
		if h.holds == 0 {
			h.closeObsolete()
		}
	}
}

// closeObsolete closes the connections whose parameters match neither the applied spec nor the block that was used
// last, unless an operation is working on the host.
func (h *Set) closeObsolete() {
	st := h.rec.State()
	for address, all := range h.open {
		if len(all) < 2 || hasActiveOperation(st, address) {
			continue
		}
		wanted := []*spec.Host{h.specs[address]}
		if st.Desired != nil {
			wanted = append(wanted, st.Desired.Index.Hosts[address])
		}
		h.open[address] = slices.DeleteFunc(all, func(o *connection) bool {
			for _, s := range wanted {
				if s != nil && reflect.DeepEqual(o.target, TargetOf(s)) {
					return false
				}
			}
			_ = o.host.Close() // No call is using the connection.
			return true
		})
	}
}

// hasActiveOperation reports whether a started operation involves the host.
func hasActiveOperation(st state.State, host spec.Address) bool {
	for op := range st.Open() {
		if op.Phase != state.Pending && (op.From == host || op.To == host) {
			return true
		}
	}
	return false
}

// TargetOf returns a host's connection parameters.
func TargetOf(s *spec.Host) hypervisor.Target {
	t := hypervisor.Target{
		Name: s.Name, URI: s.URI, PeerURI: s.PeerURI, VirtType: s.VirtType, Capabilities: maps.Clone(s.Capabilities),
	}
	if s.Capacity != nil {
		t.VCPUs, t.MemoryMiB, t.DiskMiB = s.Capacity.VCPUs, int64(s.Capacity.RAM), int64(s.Capacity.Disk)
		t.Shape = s.Capacity.Shape
	}
	t.Devices = s.Hardware.DeviceSpecs
	return t
}

// FindBlock returns a host's block. It tries the applied spec, the host's entry in the record, the block that was used
// last, and finally earlier revisions.
func (h *Set) FindBlock(address spec.Address) (*spec.Host, error) {
	st := h.rec.State()
	if st.Desired != nil {
		if s := st.Desired.Index.Hosts[address]; s != nil {
			return s, nil
		}
	}
	if recorded, ok := st.Hosts.Get(string(address)); ok && recorded.Left != nil {
		return recorded.Block(), nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.specs[address]; s != nil {
		return s, nil
	}
	return h.findPastBlock(st, address)
}

// findPastBlock returns the newest block of a host that left the spec. It decodes each revision only once, for all
// hosts.
func (h *Set) findPastBlock(st state.State, address spec.Address) (*spec.Host, error) {
	rev, ok := st.RevisionByNumber(st.Head(""))
	for ; ok && h.past[address] == nil; rev, ok = st.RevisionByNumber(rev.Base) {
		if h.read[rev.Number] {
			continue
		}
		old, err := st.SpecOf(rev)
		if err != nil {
			return nil, err
		}
		h.read[rev.Number] = true
		for i := range old.Hosts {
			if a := old.Hosts[i].Address; h.past[a] == nil {
				h.past[a] = &old.Hosts[i]
			}
		}
	}
	if s := h.past[address]; s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("host %s is in no revision of the spec", address)
}

// Host returns a connection to the host. Whatever changes a pool or starts a guest must get its host here.
func (h *Set) Host(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	s, err := h.FindBlock(address)
	if err != nil {
		return nil, err
	}
	conn, err := h.Connect(ctx, s)
	if err != nil {
		return nil, err
	}
	return h.Guard.Wrap(s, conn), nil
}

// Target returns the host's connection parameters.
func (h *Set) Target(address spec.Address) (hypervisor.Target, error) {
	s, err := h.FindBlock(address)
	if err != nil {
		return hypervisor.Target{}, err
	}
	return TargetOf(s), nil
}

// MarkSeen notes when a host last answered.
func (h *Set) MarkSeen(address spec.Address, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last[address] = at
}

// LastSeen returns when a host last answered, or the zero time.
func (h *Set) LastSeen(address spec.Address) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[address]
}

// Close closes all connections.
func (h *Set) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, all := range h.open {
		for _, o := range all {
			errs = append(errs, o.host.Close())
		}
	}
	clear(h.open)
	return errors.Join(errs...)
}
