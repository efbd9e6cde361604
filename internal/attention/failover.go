package attention

import (
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Outlook is what would happen if a host died.
type Outlook struct {
	NotAbsorbed []string           // the hosts for whose guests no places were found
	Failover    []planner.Failover // nil unless fencing is enabled
}

// addFailover lists the guests that would not come back. A fleet without fencing has never asked for that.
func (f *finder) addFailover() {
	whole := f.State.Whole()
	if f.Outlook == nil || len(whole.Hosts) < 2 {
		f.leaveUndecided("fleet", NPlusOne)
	} else if hosts := f.Outlook.NotAbsorbed; len(hosts) > 0 {
		item := f.add(keyOf(NPlusOne, "fleet", ""),
			"N+1 doesn't hold: no other places were found for the guests of "+listSome(hosts),
			"`novaplan capacity` says what is lacking")
		if !whole.Fencing.Enabled {
			item.Audience = ReceiverOnly
		}
	}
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
	var bound []spec.Address
	for _, host := range f.Outlook.Failover {
		key, why := keyOf(Failover, host.Host, ""), strings.Join(host.Obstacles, "; ")
		var stranded []spec.Address
		for _, g := range host.Guests {
			switch {
			case f.IsUndecided(key), !f.shouldRun(g.Address):
			case g.Outcome == plan.WaitsLocal, g.Outcome == plan.WaitsTied:
				bound = append(bound, g.Address)
			case g.To == "":
				stranded = append(stranded, g.Address+spec.Address(" ("+g.Outcome+")"))
			case why != "":
				stranded = append(stranded, g.Address)
			}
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
