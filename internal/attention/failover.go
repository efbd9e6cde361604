package attention

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Outlook is what would happen if a host died.
type Outlook struct {
	NotAbsorbed []string        // the hosts for whose guests no places were found
	Excused     []string        // those of them for which a drain or a roll is the cause
	Failover    []plan.Failover // nil unless fencing is enabled

	silent []spec.Address // the hosts that didn't answer, and should have
}

// NewOutlook works an outlook out, which takes seconds in a large fleet. It returns nil until every host has been
// observed, because the others would count as having no room.
func NewOutlook(st state.State, seen *observed.Fleet, servers plan.Servers) *Outlook {
	if st.Desired == nil {
		return nil
	}
	o := &Outlook{}
	for i := range st.Desired.Spec.Hosts {
		switch h := &st.Desired.Spec.Hosts[i]; {
		case st.ModeOf(h) == spec.ModeFenced:
		case seen.Hosts[h.Address] == nil:
			return nil
		case !seen.Hosts[h.Address].Reachable && !st.MayBeOff(h):
			o.silent = append(o.silent, h.Address)
		}
	}
	all, lasting := planner.UnabsorbedLosses(st, seen)
	o.NotAbsorbed, o.Excused = all, without(all, lasting)
	if st.Whole().Fencing.Enabled {
		o.Failover = planner.FailoverOf(st, seen, seen.At, plan.FailoverOptions{Served: true, Servers: servers})
	}
	return o
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) })
}

// isOutdated reports whether a host has come back since.
func (o *Outlook) isOutdated(seen *observed.Fleet) bool {
	return slices.ContainsFunc(o.silent, func(a spec.Address) bool {
		return seen.Hosts[a] != nil && seen.Hosts[a].Reachable
	})
}

// NeedsOutlook reports whether a fleet counts on surviving the loss of a host.
func NeedsOutlook(st state.State) bool {
	return st.Whole().Fencing.Enabled || st.Whole().Scheduler.Survive != nil
}

// addNPlusOne lists a lack of room for a host's loss. That is a warning only in a fleet that counts on the room.
func (f *finder) addNPlusOne() {
	whole, key := f.State.Whole(), keyOf(NPlusOne, "fleet", "")
	if f.Outlook == nil || len(whole.Hosts) < 2 {
		f.leaveUndecided("fleet", NPlusOne)
	} else if hosts := without(f.Outlook.NotAbsorbed, f.Outlook.Excused); len(hosts) > 0 {
		item := f.add(key, "N+1 doesn't hold: no other places were found for the guests of "+listSome(hosts),
			"`novaplan capacity` says what is lacking")
		if !NeedsOutlook(f.State) {
			item.Severity, item.IsNews = info, true
		}
	} else if hosts = f.Outlook.Excused; len(hosts) > 0 {
		f.add(key,
			"N+1 doesn't hold during a drain or a roll: not all guests of "+listSome(hosts)+" could run elsewhere",
			"wait until the hosts are back in service; `novaplan capacity` has the details").Severity = info
	}
}

// addFailover lists the guests that would not come back. A fleet without fencing has never asked for that.
func (f *finder) addFailover() {
	whole := f.State.Whole()
	if f.Outlook != nil && f.Outlook.isOutdated(f.Seen) {
		f.Outlook = nil
	}
	f.addNPlusOne()
	if !whole.Fencing.Enabled {
		return
	}
	if len(f.Members) == 0 && f.State.Instances.Len() > 0 {
		f.add(keyOf(Failover, "fleet", ""), "fencing is enabled, but without a server no guest would come back by itself",
			"run servers, or take enabled = true out of the fencing block")
	}
	for i := range whole.Hosts {
		h := &whole.Hosts[i]
		if o := f.Seen.Hosts[h.Address]; f.Outlook == nil || o == nil || !o.Reachable || mayBeOff(f.State, h) {
			f.leaveUndecided(h.Address, Failover)
		}
	}
	if f.Outlook != nil {
		f.addStrandedGuests()
	}
}

func (f *finder) addStrandedGuests() {
	var bound, passing []spec.Address
	for _, host := range f.Outlook.Failover {
		key, why := keyOf(Failover, host.Host, ""), strings.Join(host.Obstacles, "; ")
		var stranded []spec.Address
		before := len(passing)
		for _, g := range host.Guests {
			switch {
			case f.IsUndecided(key), !f.shouldRun(g.Address):
			case g.Outcome == plan.WaitsLocal, g.Outcome == plan.WaitsTied:
				bound = append(bound, g.Address)
			case !host.Strands(g):
			case g.Passing && !f.failsToCopy(g):
				passing = append(passing, nameWithCause(g))
			default:
				stranded = append(stranded, nameWithCause(g))
			}
		}
		if len(passing) > before { // Another cause may show again afterwards.
			f.undecided[key] = true
		}
		if len(stranded) > 0 {
			f.add(key, strings.TrimSuffix("if it died, "+listSome(stranded)+" would not come back: "+why, ": "),
				advise.Command("capacity -host %s", host.Name)+" says what each guest lacks")
		}
	}
	if len(bound) > 0 {
		f.add(keyOf(Failover, "fleet", "bound"),
			listSome(bound)+" would not come back on another host, because of local disks or ties to a host",
			"use a shared pool or on_host_loss; `novaplan capacity` has the details").Severity = info
	}
	if len(passing) > 0 {
		f.add(keyOf(Failover, "fleet", "passing"),
			listSome(passing)+" would not come back on another host until a drain, a roll or other work has ended",
			"wait; `novaplan capacity` has the details").Severity = info
	}
}

func nameWithCause(g plan.GuestFailover) spec.Address {
	if g.To != "" {
		return g.Address
	}
	return g.Address + spec.Address(" ("+g.Outcome+")")
}

// failsToCopy reports whether a guest waits for a first copy that is failing or late.
func (f *finder) failsToCopy(g plan.GuestFailover) bool {
	in, ok := f.State.Instances.Get(string(g.Address))
	late := f.byKey[keyOf(ReplicaBehind, g.Address, "")]
	return ok && (g.Outcome == plan.WaitsBackup || g.Outcome == plan.WaitsReplica) &&
		(f.Rounds[in.UUID].Error != "" || late != nil && late.Severity != info)
}

const (
	outlookLifetime = time.Minute            // while the record doesn't change
	outlookRest     = 30                     // how many times its duration must pass between two computations
	outlookPatience = 300 * time.Millisecond // how long the caller that begins one waits for it
)

// OutlookCache computes outlooks in the background, because one takes seconds in a large fleet. It is safe for
// concurrent use.
type OutlookCache struct {
	mu      sync.Mutex
	last    *Outlook
	index   uint64
	ended   time.Time
	took    time.Duration
	running bool
}

// Get returns the newest outlook, or nil if there is none yet. index is that of the record.
func (c *OutlookCache) Get(index uint64, compute func() *Outlook) *Outlook {
	if c.begin(index) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			begun := time.Now()
			outlook := compute()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.last, c.index, c.ended, c.took, c.running = outlook, index, time.Now(), time.Since(begun), false
		}()
		select {
		case <-done:
		case <-time.After(outlookPatience):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// begin reports whether the caller is to compute an outlook.
func (c *OutlookCache) begin(index uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := time.Since(c.ended)
	if c.running || age < outlookRest*c.took || c.last != nil && c.index == index && age < outlookLifetime {
		return false
	}
	c.running = true
	return true
}
