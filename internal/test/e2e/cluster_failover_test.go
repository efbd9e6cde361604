//go:build lab

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"
)

var failovers = flag.String("failovers", "", "TestCluster's idle and busy failovers, such as 100,20")

// failover measures the time from kill -9 of the leader to the next acknowledged write by a client that knows all
// members, first with an idle fleet and then during migrations. Without -failovers only the idle case runs, twice.
func (c *trio) failover() {
	rounds := []int{2, 0}
	if often := *failovers; often != "" {
		if n, err := fmt.Sscanf(often, "%d,%d", &rounds[0], &rounds[1]); n == 0 ||
			err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			c.t.Fatalf("-failovers %q is not one or two numbers, as 100,20", often)
		}
	}
	c.t.Run("idle", func(t *testing.T) {
		c := c.in(t)
		c.measure(rounds[0], func() time.Duration { return c.failOnce(c.leader()) })
	})
	if rounds[1] == 0 {
		return
	}
	c.t.Run("moving", func(t *testing.T) {
		c := c.in(t)
		from, to := "1", "2"
		c.pairOn(from)
		counts := c.ticks(onShared, onLocal)
		c.measure(rounds[1], func() time.Duration {
			c.drain(from)
			victim := c.leader()
			p := c.begin("apply", "-auto-approve", "-json")
			c.awaits(p, step(onLocal, "migrating"))
			took := c.failOnce(victim)
			p.wait().ok()
			from, to = to, from
			return took
		})
		c.settled()
		c.sound(counts, onShared, onLocal)
	})
}

// measure repeats a failover and reports how long it took.
func (c *trio) measure(rounds int, once func() time.Duration) {
	c.t.Helper()
	took := make([]time.Duration, 0, rounds)
	for range rounds {
		took = append(took, once().Round(time.Millisecond))
	}
	if len(took) == 0 {
		return
	}
	slices.Sort(took)
	c.t.Logf("kill -9 of the leader to the next acknowledged write, %d times: median %v, at most %v; all of them: %v",
		rounds,
		took[rounds/2], took[rounds-1], took)
}

// failOnce kills the leader and waits for the next acknowledged write, and then until the leader is back.
func (c *trio) failOnce(victim *member) time.Duration {
	c.t.Helper()
	c.writable() // establish the connection first
	begun := time.Now()
	c.kill(victim)
	c.writable()
	took := time.Since(begun)
	c.start(victim)
	c.healthy()
	return took
}
