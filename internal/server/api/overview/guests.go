package overview

import (
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner"
)

// guestInterval is the least time between two queries of all guests.
const guestInterval = time.Minute

// GuestCache holds the addresses that guests reported. The zero value is ready, and it is safe for concurrent use.
type GuestCache struct {
	mu      sync.Mutex
	askedAt time.Time
	byUUID  map[string][]planner.GuestAddress
}

// Get returns the last answer without waiting. If that is old, it runs query in the background for later calls.
func (c *GuestCache) Get(query func() map[string][]planner.GuestAddress) map[string][]planner.GuestAddress {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.askedAt) >= guestInterval {
		c.askedAt = time.Now()
		go func() {
			answer := query()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.byUUID = answer
		}()
	}
	return c.byUUID
}
