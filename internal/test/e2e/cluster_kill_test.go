//go:build lab

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// bystander declares an instance that no test targets. It must keep running through all of them.
const bystander = `
instance "bystander" {
  flavor           = flavor.tiny
  image            = image.counter
  pool             = pool.shared
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`

const onlooker = "instance.bystander"

// leaderMoment is when a leader is killed.
type leaderMoment struct {
	moment
	always bool // tested in CI too
}

// TestCluster runs three servers on separate lab machines, and kills them, partitions them and freezes their disks. No
// guest may run twice, acknowledged writes must survive, and work must continue unattended. The subtests share the lab
// and the servers, and each leaves them healthy. Running in parallel with another test has not caused spurious
// elections.
func TestCluster(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	t.Parallel()
	c := serveWithTimeouts(newFleet(t, bystander), "lan") // It tests and measures failover with the defaults.
	c.counter()
	c.apply()
	c.steady = c.ticks(onlooker)
	t.Run("leader killed while creating", func(t *testing.T) { c.in(t).killedWhileCreating() })
	t.Run("leader killed while draining", func(t *testing.T) { c.in(t).killedWhileDraining() })
	if tier.Reaches(t, tier.All) {
		t.Run("cut off", func(t *testing.T) { c.in(t).cutOff() })
		t.Run("hung", func(t *testing.T) { c.in(t).hung() })
	}
	t.Run("failover", func(t *testing.T) { c.in(t).failover() })
}

// lose kills the leader at a given point of an apply and returns it. The next leader must finish the work without the
// waiting command noticing. The killed member is then restarted.
func (c *trio) lose(m moment) *member {
	c.t.Helper()
	victim := c.leader()
	p := c.begin("apply", "-auto-approve", "-json")
	approvedAs := c.awaits(p, m.at)
	c.kill(victim)
	p.wait().ok()
	if now := c.leader(); now == victim {
		c.t.Errorf("%s was killed and leads", victim.name)
	}
	c.start(victim)
	c.settled()
	c.healthy()
	c.remembers(approvedAs)
	return victim
}

// awaits reads an apply's events until one matches. It returns the revision acknowledged before that event, or 0 if
// there was none.
func (c *trio) awaits(p *process, wanted func(wire.Event) bool) (revision uint64) {
	c.t.Helper()
	if !p.until(func(e wire.Event) bool {
		revision = max(revision, e.Revision)
		return wanted(e)
	}) {
		r := p.wait()
		c.t.Fatalf("apply ended before its moment: exit code %d\n%s%s", r.code, r.stdout, r.stderr)
	}
	return revision
}

// remembers fails the test unless the revision is in force on every member.
func (c *trio) remembers(revision uint64) {
	c.t.Helper()
	if revision == 0 {
		c.t.Fatal("the apply was never acknowledged")
	}
	for _, m := range c.members {
		c.until(fmt.Sprintf("%s has revision %d", m.name, revision), func(ctx context.Context) error {
			got, err := m.api.Revisions(ctx)
			if err == nil && !slices.ContainsFunc(got.Revisions, func(r wire.Revision) bool {
				return r.Number == revision && r.InForce
			}) {
				err = fmt.Errorf("revisions: %+v", got.Revisions)
			}
			return err
		})
	}
}

// sound fails the test unless the hosts hold exactly what they should, and no guest was interrupted.
func (c *trio) sound(counts map[string]labtest.Tick, addresses ...string) {
	c.t.Helper()
	c.witness.none(c.t)
	c.whole(isLocal, append(addresses, onlooker)...)
	c.ranOn(c.steady)
	c.ranOn(counts)
}

func (c *trio) killedWhileCreating() {
	for _, m := range []leaderMoment{
		{moment{"image", copying}, false}, // to a host without the image; the new leader waits for the interrupted copy
		{moment{"approved", approved}, false},
		{moment{"disks", step(onLocal, "disks")}, false},
		{moment{"define", step(onLocal, "define")}, false},
		{moment{"start", step(onShared, "start")}, true},
		{moment{"verify", step(onLocal, "verify")}, false},
		{moment{"one is finished", finished(onShared)}, false},
	} {
		if !m.always && !tier.Reaches(c.t, tier.All) {
			continue
		}
		c.t.Run(m.name, func(t *testing.T) {
			c := c.in(t)
			c.write("instances.np.hcl", bystander+pair)
			c.lose(m.moment)
			c.sound(nil, onShared, onLocal)
			c.write("instances.np.hcl", bystander)
			c.apply()
			c.sound(nil)
		})
	}
}

func (c *trio) killedWhileDraining() {
	c.use("e2e", "12", bystander+pair)
	c.drain("2")
	c.apply()
	counts := c.ticks(onShared, onLocal)
	from, to := "1", "2"
	for _, m := range []leaderMoment{
		{moment{"approved", approved}, false},
		{moment{"preparing", step(onLocal, "prepare")}, false},
		{moment{"moving over shared storage", step(onShared, "migrating")}, false},
		{moment{"moving with its disk", step(onLocal, "migrating")}, true},
		{moment{"moved over shared storage", step(onShared, "moved")}, true},
		{moment{"moved with its disk", step(onLocal, "moved")}, false},
		{moment{"clearing up", step(onLocal, "clean")}, false},
	} {
		if !m.always && !tier.Reaches(c.t, tier.All) {
			continue
		}
		c.t.Run(m.name, func(t *testing.T) {
			c := c.in(t)
			c.drain(from)
			c.lose(m.moment)
			for _, a := range []string{onShared, onLocal} {
				if in := c.instance(a); in.HostName != "kvm"+to {
					t.Errorf("%s is on %s, want kvm%s", a, in.HostName, to)
				}
			}
			c.sound(counts, onShared, onLocal)
			from, to = to, from
		})
	}
}
