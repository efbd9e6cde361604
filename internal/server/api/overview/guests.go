package overview

import (
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner"
)

// guestInterval is the least time between two queries of a guest.
const guestInterval = time.Minute

// GuestCache holds the addresses that guests reported. The zero value is ready, and it is safe for concurrent use.
type GuestCache struct {
	mu   sync.Mutex
	all  report
	each map[string]*report // by UUID, of the guests that were asked alone since
}

// report is the last answer to a query, which is by UUID.
type report struct {
	askedAt time.Time
	answer  map[string][]planner.GuestAddress
}

// Get returns the last answer of the guest with a UUID, or of all guests if that is "", without waiting. If that is
// old, it runs query in the background for later calls.
func (c *GuestCache) Get(
	uuid string, query func() map[string][]planner.GuestAddress,
) map[string][]planner.GuestAddress {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &c.all
	switch {
	case time.Since(r.askedAt) < guestInterval:
		return r.answer
	case uuid == "":
		c.each = nil
	case c.each[uuid] == nil:
		if c.each == nil {
			c.each = map[string]*report{}
		}
		c.each[uuid] = &report{answer: r.answer}
		fallthrough
	default:
		r = c.each[uuid]
	}
	if time.Since(r.askedAt) >= guestInterval {
		r.askedAt = time.Now()
		go func() {
			answer := query()
			c.mu.Lock()
			defer c.mu.Unlock()
			r.answer = answer
		}()
	}
	return r.answer
}
