package reconcile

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
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// connections keeps one open connection for each host and set of connection parameters. It implements hostwork.Hosts.
type connections struct {
	rec        Record
	drv        hypervisor.Driver
	unseal     func(spec.Secret) (string, error)
	cephMeter  observe.CephMeter
	pastLogins pastLogins

	guard *sharedpool.Guard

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

func newConnections(rec Record, drv hypervisor.Driver) *connections {
	h := &connections{
		rec: rec, drv: drv, open: map[spec.Address][]*connection{},
		specs: map[spec.Address]*spec.Host{}, last: map[spec.Address]time.Time{},
		past: map[spec.Address]*spec.Host{}, read: map[uint64]bool{},
	}
	h.guard = &sharedpool.Guard{Record: rec, Block: h.findBlock, Connect: h.connect}
	return h
}

// connect returns a connection with the parameters of the given host block. A proposed spec with other parameters gets
// a separate connection, so that operations in progress keep theirs.
func (h *connections) connect(ctx context.Context, s *spec.Host) (hypervisor.Host, error) {
	target := targetOf(s)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.specs[s.Address] = s
	for _, o := range h.open[s.Address] {
		if reflect.DeepEqual(o.target, target) {
			return o.host, nil
		}
	}
	withLogins := target // Targets with a function are never equal.
	withLogins.Ceph = h.findCephLogin
	host, err := h.drv.Open(ctx, withLogins)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", s.Name, err)
	}
	h.open[s.Address] = append(h.open[s.Address], &connection{target: target, host: host})
	return host, nil
}

// hold keeps all connections open until done is called. Releasing the last hold closes the obsolete ones.
func (h *connections) hold() (done func()) {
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

// closeObsolete closes the connections whose parameters match neither the spec in force nor the block that was used
// last, unless an operation is working on the host.
func (h *connections) closeObsolete() {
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
				if s != nil && reflect.DeepEqual(o.target, targetOf(s)) {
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

// targetOf returns a host's connection parameters.
func targetOf(s *spec.Host) hypervisor.Target {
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

// findBlock returns a host's block. It tries the spec in force, the host's entry in the record, the block that was used
// last, and finally earlier revisions.
func (h *connections) findBlock(address spec.Address) (*spec.Host, error) {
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
func (h *connections) findPastBlock(st state.State, address spec.Address) (*spec.Host, error) {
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
func (h *connections) Host(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	s, err := h.findBlock(address)
	if err != nil {
		return nil, err
	}
	conn, err := h.connect(ctx, s)
	if err != nil {
		return nil, err
	}
	return h.guard.Wrap(s, conn), nil
}

// Target returns the host's connection parameters.
func (h *connections) Target(address spec.Address) (hypervisor.Target, error) {
	s, err := h.findBlock(address)
	if err != nil {
		return hypervisor.Target{}, err
	}
	return targetOf(s), nil
}

// markSeen notes when a host last answered.
func (h *connections) markSeen(address spec.Address, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last[address] = at
}

func (h *connections) lastSeen(address spec.Address) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[address]
}

func (h *connections) close() error {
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
