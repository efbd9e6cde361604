//go:build lab

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

// pairOn moves the pair of instances to the given host.
func (c *trio) pairOn(number string) {
	c.t.Helper()
	c.use("e2e", "12", bystander+pair)
	c.drain(map[string]string{"1": "2", "2": "1"}[number])
	c.apply()
}

// note writes a number to the record through any member, and returns when that is acknowledged.
func (c *trio) note(ctx context.Context, api *client.Client, number int) error {
	return api.SetSettings(ctx, wire.Settings{AutoApply: "all", CapPercent: 100, CapCount: number})
}

// writable waits until a write is acknowledged through the client that knows all members' addresses.
func (c *trio) writable() {
	c.t.Helper()
	c.until("a write is acknowledged", func(ctx context.Context) error { return c.note(ctx, c.api, 1) })
}

// refuses fails the test when a member that is cut off acknowledges a write.
func (c *trio) refuses(m *member) {
	c.t.Helper()
	err := c.note(within(c.t), m.api, 999)
	var why *wire.Error
	if !errors.As(err, &why) || why.Code != "no-leader" && why.Code != "unavailable" {
		c.t.Errorf("%s is cut off and answers a write with %v", m.name, err)
	}
}

// replaced waits until these members know a leader other than the old one.
func (c *trio) replaced(old *member, by []*member) *member {
	c.t.Helper()
	var leads *member
	c.until("another member leads", func(ctx context.Context) error {
		var err error
		if leads, err = c.leaderBy(ctx, by[0].api); err == nil && leads == old {
			err = fmt.Errorf("%s still leads", old.name)
		}
		return err
	})
	return leads
}

var epochOf = regexp.MustCompile(`"epoch":([0-9]+)`)

// epochs returns the epoch of the claim on each host: the term of the leader that acted there last.
func (c *trio) epochs() map[string]int {
	c.t.Helper()
	epochs := map[string]int{}
	for _, h := range c.lab.Hosts {
		for line := range strings.Lines(c.lab.Virsh(h.Name, "secret-list")) {
			words := strings.Fields(line)
			if len(words) == 0 || !strings.Contains(line, "novaplan-owner") {
				continue
			}
			m := epochOf.FindStringSubmatch(
				strings.ReplaceAll(c.lab.Virsh(h.Name, "secret-dumpxml", words[0]), "&quot;", `"`))
			if m == nil {
				c.t.Fatalf("the claim on %s names no epoch", h.Name)
			}
			epochs[h.Name], _ = strconv.Atoi(m[1])
		}
	}
	return epochs
}

func (c *trio) cutOff() {
	c.pairOn("1")
	counts := c.ticks(onShared, onLocal)
	c.t.Run("leader in the middle of a drain", func(t *testing.T) {
		c := c.in(t)
		before := c.epochs()
		old := c.leader()
		others, addresses := c.others(old)
		c.drain("1")
		p := c.begin("apply", "-auto-approve", "-json")
		revision := c.awaits(p, step(onLocal, "migrating"))
		old.machine.Partition(addresses...) // it still reaches the hosts and the client machine
		defer old.machine.Heal()
		now := c.replaced(old, others)
		c.refuses(old)
		p.wait().ok()
		epochs := c.epochs()
		for host, epoch := range epochs {
			if epoch <= before[host] && (host == "kvm1" || host == "kvm2") {
				t.Errorf("%s is still claimed in epoch %d, under another leader", host, epoch)
			}
		}
		c.quiet(old)
		old.machine.Heal()
		c.healthy()
		if got := c.leader(); got != now {
			t.Errorf("%s led, and now that %s is back, %s does", now.name, old.name, got.name)
		}
		for host, epoch := range c.epochs() {
			if epoch < epochs[host] {
				t.Errorf("the claim on %s went from epoch %d back to %d", host, epochs[host], epoch)
			}
		}
		c.settled()
		c.remembers(revision)
		c.sound(counts, onShared, onLocal)
	})
	c.t.Run("follower", func(t *testing.T) {
		c := c.in(t)
		leads := c.leader()
		others, _ := c.others(leads)
		away := others[0]
		_, addresses := c.others(away)
		away.machine.Partition(addresses...)
		defer away.machine.Heal()
		c.writable()
		c.refuses(away)
		c.until("it answers what it knows", func(ctx context.Context) error { return c.staleStatus(ctx, away) })
		away.machine.Heal()
		c.healthy()
		if now := c.leader(); now != leads {
			t.Errorf("%s led, and now that %s is back, %s does", leads.name, away.name, now.name)
		}
	})
	for name, lose := range map[string]func(*member, []string){
		"leader deaf": func(m *member, others []string) { m.machine.DropFrom(others...) },
		"leader mute": func(m *member, others []string) { m.machine.DropTo(others...) },
	} {
		c.t.Run(name, func(t *testing.T) {
			c := c.in(t)
			old := c.leader()
			others, addresses := c.others(old)
			lose(old, addresses)
			defer old.machine.Heal()
			c.replaced(old, others)
			c.writable()
			c.refuses(old)
			old.machine.Heal()
			c.healthy()
		})
	}
	c.t.Run("leader from a host", func(t *testing.T) { c.in(t).cutFromHost() })
	c.t.Run("flapping", func(t *testing.T) { c.in(t).flapping() })
	c.sound(counts, onShared, onLocal)
}

// quiet fails the test if a deposed member has continued an operation. The member still reaches the hosts, and logs
// every operation that it finishes or abandons.
func (c *trio) quiet(old *member) {
	c.t.Helper()
	log, err := os.ReadFile(old.log)
	if err != nil {
		c.t.Fatal(err)
	}
	const deposed = "leading no more"
	i := strings.LastIndex(string(log), deposed)
	if i < 0 {
		c.t.Fatalf("%s was deposed and doesn't say so:\n%s", old.name, log)
	}
	if since := string(log[i:]); strings.Contains(since, " operation=") {
		c.t.Errorf("%s was deposed and went on:\n%s", old.name, since)
	}
}

// staleStatus fails unless a member without a leader returns its status and marks it as possibly stale.
func (c *trio) staleStatus(ctx context.Context, m *member) error {
	var text bytes.Buffer
	if err := m.api.Text(ctx, "/v1/status?stale=true", &text); err != nil {
		return err
	}
	var s wire.Status
	if err := json.Unmarshal(text.Bytes(), &s); err != nil {
		return err
	}
	if len(s.Instances) == 0 {
		return fmt.Errorf("status without instances: %s", text.String())
	}
	return nil
}

// cutFromHost disconnects the leader from one host. That host's guests are unaffected, and other work continues.
func (c *trio) cutFromHost() {
	leads := c.leader()
	host := c.instance(onLocal).HostName
	leads.machine.Partition(c.lab.Host(host).Address)
	defer leads.machine.Heal()
	state := func(want string) {
		c.until(host+" is "+want, func(context.Context) error {
			for _, h := range c.status().Hosts {
				if h.Name == host && h.State != want {
					return fmt.Errorf("it is %s: %s", h.State, h.Error)
				}
			}
			return nil
		})
	}
	state("unreachable")
	c.run("apply", "-auto-approve").ok().says("Warning", host)
	c.writable()
	leads.machine.Heal()
	state("up")
	c.healthy()
	c.settled()
}

// fewestAcknowledged is the minimum number of writes during flapping: one per pause that is long enough for an election
// and a write.
const fewestAcknowledged = 5

// flapping repeatedly disconnects the leader, for periods ranging from unnoticeable to long enough for an election.
// Every acknowledged write must be in the history afterwards.
func (c *trio) flapping() {
	ctx, stop := context.WithCancel(within(c.t))
	defer stop()
	acknowledged, ended := make(chan struct{}, 1), make(chan []int)
	go func() {
		var kept []int
		for number := 100; ctx.Err() == nil; number++ {
			once, cancel := context.WithTimeout(ctx, time.Second)
			if c.note(once, c.api, number) == nil {
				kept = append(kept, number)
				select {
				case acknowledged <- struct{}{}:
				default:
				}
			}
			cancel()
		}
		ended <- kept
	}()
	for round := range fewestAcknowledged {
		leads := c.members[round%len(c.members)]
		once, cancel := context.WithTimeout(ctx, time.Second)
		if now, err := c.leaderBy(once, c.api); err == nil {
			leads = now
		}
		cancel()
		leads.machine.Unplug()
		pass(time.Duration(50+100*round) * time.Millisecond)
		leads.machine.Plug()
		select {
		case <-acknowledged: // discard an earlier acknowledgement
		default:
		}
		select {
		case <-acknowledged:
		case <-ctx.Done():
		}
	}
	stop()
	kept := <-ended
	c.t.Logf("%d writes were acknowledged", len(kept))
	if len(kept) < fewestAcknowledged {
		c.t.Errorf("%d writes were acknowledged, want %d", len(kept), fewestAcknowledged)
	}
	c.healthy()
	var record string
	c.until("the history is read", func(ctx context.Context) error {
		h, err := c.api.History(ctx, 10000)
		if err == nil {
			record = fmt.Sprintf("%+v", h.Events)
		}
		return err
	})
	for _, number := range kept {
		if !strings.Contains(record, fmt.Sprintf("cap %d ", number)) {
			c.t.Errorf("write %d was acknowledged and isn't in the history", number)
		}
	}
	c.writable()
}

// pass waits while a fault is in effect.
func pass(d time.Duration) { <-time.After(d) }
