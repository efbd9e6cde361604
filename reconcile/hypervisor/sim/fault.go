package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// FaultKind is the way in which a call goes wrong.
type FaultKind string

// The kinds of fault.
const (
	Fail  FaultKind = "fail"  // nothing happens and the call returns Fault.Err
	Delay FaultKind = "delay" // takes effect and responds after Fault.After, even if the caller has gone
	Drop  FaultKind = "drop"  // never arrives: no effect, ErrUnknown
	Lose  FaultKind = "lose"  // takes effect now, but the answer is lost: ErrUnknown
	Late  FaultKind = "late"  // ErrUnknown at once, and takes effect Fault.After later
	Stick FaultKind = "stick" // Migrate only: the guest writes to its memory faster than that is copied
	Churn FaultKind = "churn" // Migrate only: the guest rewrites two thirds of each pass over its memory
	Flood FaultKind = "flood" // Migrate only: the guest writes to its local disks faster than they are copied
	Choke FaultKind = "choke" // Migrate only: half way through the memory, no more data gets through
	Break FaultKind = "break" // Migrate, MergeLayer, CommitLayer and FillBase only: fails half way
	// Tear applies to Migrate only. The migration sticks, and a switch to post-copy fails with the guest's memory split
	// between both hosts.
	Tear FaultKind = "tear"
)

// EventDelivery is the Fault.Method that matches events. Drop loses them.
const EventDelivery = "event"

// Fault describes which calls go wrong, and how.
type Fault struct {
	Kind   FaultKind
	Host   string        // name; "" or "*" is any
	Method string        // of hypervisor.Host, such as "StartDomain", or EventDelivery; "" or "*" is any method
	After  time.Duration // the delay, which TimeScale doesn't affect
	Err    error         // the error of Fail; defaults to ErrRefused
	Times  int           // how often it triggers; 0 means until it is removed
	Chance float64       // probability for each call, drawn from the world's seed; 0 means always
}

// failure returns the error of a Fail fault.
func (f Fault) failure() error {
	if f.Err == nil {
		return fmt.Errorf("%w: simulated fault", hypervisor.ErrRefused)
	}
	return f.Err
}

func (f Fault) matches(host, method string) bool {
	return (f.Host == "" || f.Host == "*" || f.Host == host) &&
		(f.Method == method || (f.Method == "" || f.Method == "*") && method != EventDelivery)
}

// faultRule is an injected Fault.
type faultRule struct {
	Fault
	left int // how often it may still happen, when Times is set
}

// Inject activates a fault until remove is called or it has triggered Times times. If several faults match a call, the
// one injected first applies.
func (w *World) Inject(f Fault) (remove func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &faultRule{Fault: f, left: f.Times}
	w.rules = append(w.rules, r)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.rules = slices.DeleteFunc(w.rules, func(x *faultRule) bool { return x == r })
	}
}

// ClearFaults removes the faults of a host, or of all hosts for "" or "*". It doesn't change their condition.
func (w *World) ClearFaults(host string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rules = slices.DeleteFunc(w.rules, func(r *faultRule) bool {
		return host == "" || host == "*" || r.Host == host
	})
}

// TriggeredFaults returns how often faults have triggered, by kind. A fault that never matched a call isn't counted.
func (w *World) TriggeredFaults() map[FaultKind]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.triggered)
}

// Calls returns how many calls have reached the hosts.
func (w *World) Calls() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}

// callFault counts a call, and returns the fault that applies to it, or the zero Fault.
func (w *World) callFault(host, method string) Fault {
	w.calls++
	return w.triggerFault(func(f Fault) bool { return !f.Kind.affectsMigration() && f.matches(host, method) })
}

// migrationFault returns the fault that applies to a migration from host once it has begun.
func (w *World) migrationFault(host string) Fault {
	return w.triggerFault(func(f Fault) bool { return f.Kind.affectsMigration() && f.matches(host, "Migrate") })
}

// affectsMigration reports whether the fault affects a running migration rather than a call.
func (k FaultKind) affectsMigration() bool {
	return k == Stick || k == Churn || k == Flood || k == Choke || k == Break || k == Tear
}

// triggerFault returns the first matching fault that passes its Chance, and counts it.
func (w *World) triggerFault(fits func(Fault) bool) Fault {
	for i, r := range w.rules {
		if !fits(r.Fault) || r.Chance > 0 && w.random.Float64() >= r.Chance {
			continue
		}
		if r.Times > 0 {
			r.left--
			if r.left == 0 {
				w.rules = slices.Delete(w.rules, i, i+1)
			}
		}
		w.triggered[r.Kind]++
		return r.Fault
	}
	return Fault{}
}

// Condition is the health of a host as a whole.
type Condition string

// The conditions of a host.
const (
	Up   Condition = ""     // all is well
	Down Condition = "down" // no power: unreachable, its guests are dead
	Cut  Condition = "cut"  // unreachable for controllers, its guests run and migrations go on
	Hung Condition = "hung" // libvirtd hangs: calls wait and all take effect once it is Up
)

// SetCondition changes the condition of a host. After Down a host keeps its definitions, but no guest runs on it.
// Any other condition switches its outlets on, if all are off.
func (w *World) SetCondition(name string, c Condition) {
	w.transact(func(t *txn) { t.setCondition(w.host(name), c) })
}

func (t *txn) setCondition(h *host, c Condition) {
	if h.Condition == c {
		return
	}
	if c != Down && !h.isFed() {
		for plug := range h.Outlets {
			h.Outlets[plug] = true
		}
	}
	boots := h.Condition == Down
	h.Condition, h.since = c, t.now
	if c == Down {
		h.Boots++
		h.Marked = false
	}
	t.updateLease(h)
	if boots {
		t.runAs(Cause{ByHand: true}, h.startWithHost)
	}
	switch c {
	case Down:
		h.queue, h.parked, h.copies, h.merges = nil, nil, nil, nil
		t.spoilMarks(h)
		h.powerLosses++
		h.powerOffAll(t, func(*domain) bool { return true })
		h.disconnect()
		h.broadcast(t, hypervisor.Event{Kind: hypervisor.EventLost})
	case Cut:
		h.disconnect()
		h.broadcast(t, hypervisor.Event{Kind: hypervisor.EventLost})
	case Up:
		queue := h.queue
		h.queue = nil
		for _, run := range queue {
			run(t)
		}
		h.emit(t, hypervisor.Event{Kind: hypervisor.EventResync})
	case Hung:
	}
}

// SetCutClients sets the clients whose new calls and probes don't reach a host. It isn't journalled.
func (w *World) SetCutClients(name string, clients ...string) {
	w.transact(func(*txn) { w.host(name).cutClients = clients })
}

// SetIgnoresShutdown sets whether a guest ignores the power button. An empty uuid selects all guests of the host,
// including future ones.
func (w *World) SetIgnoresShutdown(name, uuid string, deaf bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		for _, id := range slices.Sorted(maps.Keys(h.domains)) {
			if uuid == "" || uuid == id {
				h.domains[id].Deaf = deaf
				t.logDomain(h, id)
			}
		}
		if uuid == "" {
			h.Deaf = deaf
			t.logHost(h)
		}
	})
}

// SetPoolFull sets whether a pool is full. An empty path selects every local pool of the host. A shared pool is full
// for all hosts.
func (w *World) SetPoolFull(name, path string, full bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		if path == "" {
			h.Full = full
			t.logHost(h)
			return
		}
		p := h.pools[path]
		if shared := w.shared[path]; p == nil && shared != nil {
			p = shared
		}
		if p == nil {
			p = h.pool(path)
		}
		p.Full = full
		t.logPool(p)
	})
}

// SetNetworkMissing sets whether a bridge or libvirt network is missing from a host. Guests that use it keep running,
// and stay unplugged from it until they start again.
func (w *World) SetNetworkMissing(name, network string, gone bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.Unplugged = slices.DeleteFunc(h.Unplugged, func(n string) bool { return n == network })
		if gone {
			h.Unplugged = append(h.Unplugged, network)
			t.loosenTaps(h, network)
		}
		t.logHost(h)
	})
}

// SetPoolUnmounted sets whether a shared pool is missing from a host.
func (w *World) SetPoolUnmounted(name, path string, gone bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.Unmounted = slices.DeleteFunc(h.Unmounted, func(p string) bool { return p == path })
		if gone {
			h.Unmounted = append(h.Unmounted, path)
		} else if old := h.pools[path]; old != nil && old.OldCopy { // The share hides it.
			h.hideOpenFiles(t, path)
			for name := range old.volumes {
				delete(old.volumes, name)
				t.logVolume(old, name)
			}
			old.OldCopy, old.used = false, 0
			t.logPool(old)
		}
		t.logHost(h)
	})
}

// LeaveOldCopy puts copies of a shared pool's files below its mount point on a host where it is unmounted.
func (w *World) LeaveOldCopy(name, path string) { w.copyShare(name, path, (*txn).touch) }

// MountSnapshot is LeaveOldCopy for a snapshot or a mirror, whose files keep all their times.
func (w *World) MountSnapshot(name, path string) { w.copyShare(name, path, func(*txn, *volume) {}) }

func (w *World) copyShare(name, path string, alter func(*txn, *volume)) {
	w.transact(func(t *txn) {
		old := w.host(name).pool(path)
		old.OldCopy = true
		t.logPool(old)
		for name, v := range w.sharedPool(path).volumes {
			copied := *v
			copied.Dirty = maps.Clone(v.Dirty)
			alter(t, &copied)
			old.volumes[name] = &copied
			t.logVolume(old, name)
		}
		old.recountUsed()
	})
}
