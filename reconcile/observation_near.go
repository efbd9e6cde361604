package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// A command about a few guests needs only their hosts. The others are as the drift controller last saw them, and
// without one they get a moment to answer. DESIGN.md says why that is safe.

// lateMemory is how long a host that was left out isn't asked again, unless a command needs it.
const lateMemory = time.Minute

// maxSpotChecks is the number of guests whose files take about as many calls as the listing of a pool.
const maxSpotChecks = 64

// findWatched returns the last observation if the drift controller keeps it up to date, and it has all the hosts.
func (c *Controller) findWatched(hosts []*spec.Host) *observed.Fleet {
	last := c.LastObservation()
	if status, _ := c.DriftStatus(); !status.HasPlan || last == nil ||
		slices.ContainsFunc(hosts, func(h *spec.Host) bool { return last.Hosts[h.Address] == nil }) {
		return nil
	}
	return last
}

// narrowRequest makes a request wait only for the hosts that it is about. The others are to be taken from watched,
// unless that is nil.
func (c *Controller) narrowRequest(
	request *observe.Observer, st state.State, watched *observed.Fleet, about []spec.Address,
) {
	needed := st.HostsAmong(about)
	if watched != nil {
		needed = append(needed, formerHosts(st, watched, needed)...)
	}
	all := len(request.Hosts)
	request.Needed = needed
	request.Hosts = slices.DeleteFunc(slices.Clone(request.Hosts), func(h *spec.Host) bool {
		if slices.Contains(needed, h.Address) {
			return false
		}
		at, wasLate := c.late.Load(h.Address)
		return watched != nil || wasLate && time.Since(at.(time.Time)) < lateMemory
	})
	// An observation of all hosts replaces the last one, so it needs the listings.
	if watched == nil || len(request.Hosts) == all || len(about) > maxSpotChecks {
		return
	}
	request.Guests = append([]*state.Instance{}, guestsAmong(st, about)...) // A new guest has no files to check.
}

// hasTopology reports whether the record has the topology of one of the hosts, which an observation must not drop.
func hasTopology(st state.State, hosts []spec.Address) bool {
	return slices.ContainsFunc(hosts, func(a spec.Address) bool {
		h, ok := st.Hosts.Get(string(a))
		return ok && h.Inventory.Topology != nil
	})
}

// formerHosts returns the hosts from which the guests of some hosts have migrated, and where they were last seen. Just
// after a migration, its guest would otherwise seem to run twice.
func formerHosts(st state.State, last *observed.Fleet, hosts []spec.Address) (former []spec.Address) {
	for _, host := range hosts {
		for _, a := range st.Residents(host) {
			in, ok := st.Instances.Get(string(a))
			moves := st.EndedMigrations(a)
			if op := st.Busy(a); op != nil {
				moves = append(moves, op)
			}
			for _, op := range moves {
				for _, end := range append([]spec.Address{op.From, op.To}, op.Tried...) {
					if h := last.Hosts[end]; ok && h != nil &&
						slices.ContainsFunc(h.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID }) {
						former = append(former, end)
					}
				}
			}
		}
	}
	return former
}

// completeObservation returns an observation of some hosts with the others from watched, which may be nil. It notes
// which of the asked hosts were late.
func (c *Controller) completeObservation(seen, watched *observed.Fleet, asked []*spec.Host) *observed.Fleet {
	fresh := []spec.Address{}
	for _, h := range asked {
		if seen.Hosts[h.Address] != nil {
			fresh = append(fresh, h.Address)
		} else {
			c.late.Store(h.Address, time.Now())
		}
	}
	if watched != nil {
		folders, listed := seen.BackupFolders, seen.Listed // An earlier listing lacks the disks that were made since.
		seen = observe.Merge(watched, observe.Partial{Observed: seen})
		seen.BackupFolders, seen.Listed = folders, listed
	}
	seen.Fresh = fresh
	return seen
}

// HasLateHosts reports whether a command about a few guests has gone on without another host.
func (c *Controller) HasLateHosts() bool {
	for range c.late.Range {
		return true
	}
	return false
}

// findNear returns all that a plan is about, if it may do without the other hosts: one for one-off commands, or one that
// targets an edit of state. It returns nil for any other plan.
func findNear(st state.State, desired *spec.Spec, opts plan.Options) (about []spec.Address) {
	switch opts = opts.Within(opts.Tenant); {
	case opts.Destroy || opts.IsMaintenance() || opts.IsWhatIf():
	case len(opts.Asks) > 0:
		about = planner.Touched(st, opts.Asks)
	case editsState(st, desired, opts.Target):
		for _, a := range opts.Target {
			guests := st.GuestsAt(a)
			if len(guests) == 0 {
				return nil
			}
			about = append(about, guests...)
		}
	}
	if max(len(guestsAmong(st, about)), len(st.HostsAmong(about))) > maxNearGuests {
		return nil
	}
	return about
}

func guestsAmong(st state.State, addresses []spec.Address) (guests []*state.Instance) {
	for _, a := range addresses {
		if in, ok := st.Instances.Get(string(a)); ok {
			guests = append(guests, in)
		}
	}
	return guests
}

// editsState reports whether desired, which may be nil, gives one of the targets another state than the applied spec.
func editsState(st state.State, desired *spec.Spec, targets []spec.Address) bool {
	return desired != nil && st.Desired != nil && slices.ContainsFunc(desired.Instances, func(want spec.Instance) bool {
		if !slices.ContainsFunc(targets, func(a spec.Address) bool { return a.Covers(want.Address) }) {
			return false
		}
		was := st.Desired.Index.Instances[want.Address]
		return was != nil && was.State != want.State
	})
}

// maxNearGuests is about as many as a host has. Asking every host about more costs more than observing them all.
const maxNearGuests = 20

// isNearEnough reports whether a plan for guests needs nothing of the hosts that were not read for it, other than
// those of its own operations. A plan with errors does: they may come from outdated facts, and only all hosts can
// explain them.
func (c *Controller) isNearEnough(
	ctx context.Context, guests []*state.Instance, opts *plan.Options, p *plan.Plan, seen *observed.Fleet,
) bool {
	onlyPower := !slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
		return !slices.Contains([]state.Action{state.Stop, state.StartUp, state.Resume, state.CheckReady}, op.Action)
	})
	if planner.IsRefusal(p) || len(opts.Asks) == 0 && !onlyPower && !(len(opts.About) > 0 && planner.IsEveryday(p)) {
		return false
	}
	st := c.rec.State()
	for i := range p.Operations { // A plan for a target doesn't hold the guests that are related to it.
		if in, ok := st.Instances.Get(string(p.Operations[i].Instance)); ok && !slices.Contains(guests, in) {
			guests = append(slices.Clip(guests), in)
		}
	}
	replacesDisks := slices.ContainsFunc(opts.Asks, func(a plan.Ask) bool {
		return a.Action == plan.AskRebuild || a.Action == plan.AskRestore || a.Action == plan.AskRevert
	})
	var sought []string
	for _, in := range guests {
		home := seen.Hosts[in.Host]
		if home == nil || !home.Reachable {
			return false
		}
		at := slices.IndexFunc(home.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
		if at < 0 {
			return false
		}
		// A guest that has left the spec isn't started, and no plan looks for it on other hosts.
		if !home.Domains[at].Power.Active() && st.Wanted().Index.Instances[in.Address] != nil ||
			replacesDisks && slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return in.PoolOf(d).Shared }) {
			sought = append(sought, in.UUID)
		}
	}
	onlySettles := len(opts.About) > 0 && len(p.Operations) == 0
	return len(sought) == 0 || onlySettles || c.isNowhereElse(ctx, sought, seen)
}

// canvassTimeout is how long isNowhereElse waits. After that, a whole observation decides about the silent host.
const canvassTimeout = 3 * time.Second

// isNowhereElse asks the hosts that were not read whether they have one of the domains. A guest that is off on its
// host may have been moved by hand, and must not start a second time. A second copy of any guest may be writing to its
// shared disks, which must not be replaced then. A host that the plan knows to be unreachable may stay silent, because
// a whole observation would show no more.
func (c *Controller) isNowhereElse(ctx context.Context, uuids []string, seen *observed.Fleet) bool {
	defer c.hosts.Hold()()
	ctx, cancel := context.WithTimeout(ctx, canvassTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var inDoubt atomic.Bool
	st := c.rec.State()
	for _, block := range c.hostsToObserve(st, nil) {
		last := seen.Hosts[block.Address]
		switch {
		case slices.Contains(seen.Fresh, block.Address):
		case last != nil && !last.Reachable && st.ModeOf(block) == spec.ModeFenced:
		case last == nil:
			inDoubt.Store(true)
			cancel()
		default:
			asking.Go(func() {
				ctx := ctx
				if !last.Reachable {
					var stop context.CancelFunc
					ctx, stop = context.WithTimeout(ctx, observe.ReconnectTimeout)
					defer stop()
				}
				host, err := c.hosts.Connect(ctx, block)
				for i := 0; err == nil && i < len(uuids); i++ {
					if _, err = host.GetDomain(ctx, uuids[i]); errors.Is(err, hypervisor.ErrNotFound) {
						err = nil
					} else if err == nil {
						err = hypervisor.ErrExists
					}
				}
				if errors.Is(err, hypervisor.ErrExists) || (err == nil) != last.Reachable || last.IsSlow() {
					inDoubt.Store(true)
					cancel()
				}
			})
		}
	}
	asking.Wait()
	return !inDoubt.Load()
}

// unreadHosts returns the hosts of a plan's operations that were not read for it.
func unreadHosts(p *plan.Plan, seen *observed.Fleet) (hosts []spec.Address) {
	for i := range p.Operations {
		for _, a := range []spec.Address{p.Operations[i].From, p.Operations[i].To} {
			if a != "" && !slices.Contains(seen.Fresh, a) {
				hosts = append(hosts, a)
			}
		}
	}
	return hosts
}
