package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

const (
	tick          = 250 * time.Millisecond
	pressInterval = 5 * time.Second  // A guest that is still booting misses the button.
	abortTime     = 30 * time.Second // the longest wait for aborted operations
	cutTime       = 20 * time.Second // the most that is kept at the end for cutting power and reading that back
	overtime      = time.Minute      // for a leader that takes a shutdown over after its deadline
	maxProblems   = 500
	maxDetail     = 300
)

// shutdown is one leader's work on the stage SiteStopping. Only its own goroutine uses the fields.
type shutdown struct {
	*Manager
	tasks  sync.WaitGroup
	hosts  []*host
	guests map[string]*node // by UUID
	copies map[copyKey]*guestCopy
	// switches counts the attempts to switch autostart off.
	switches map[copyKey]attempts
	// endsCluster is set if the guests that carry servers take the majority with them.
	endsCluster bool

	deadline     time.Time // as recorded
	began, end   time.Time // of the time that is shared out
	lastActivity time.Time // when an operation could last have started a guest
}

type copyKey struct {
	host *host
	uuid string
}

// guestCopy is a domain that was seen active. A guest has two while it migrates.
type guestCopy struct {
	*node
	host       *host
	domain     hypervisor.Domain
	pressed    time.Time
	cut        time.Time
	forced     string // why its power was cut
	isReported bool
}

// stopGuests takes the site from SiteStopping to SiteDown, unless another call has.
func (m *Manager) stopGuests(ctx context.Context) error {
	select {
	case m.stopping <- struct{}{}:
		defer func() { <-m.stopping }()
	case <-ctx.Done():
		return ctx.Err()
	}
	st := m.state()
	if st.Site == nil || st.Site.Stage != state.SiteStopping {
		return nil
	}
	s := &shutdown{Manager: m, copies: map[copyKey]*guestCopy{}, switches: map[copyKey]attempts{}}
	s.adoptDeadline(st.Site.Deadline)
	ctx, cancel := context.WithCancel(ctx)
	defer s.tasks.Wait()
	defer cancel()
	for _, address := range hostsOf(st) {
		h := &host{address: address, name: reach.HostName(st, address)}
		h.last.Store(&reading{at: time.Now()})
		s.hosts = append(s.hosts, h)
		s.tasks.Go(func() { m.watch(ctx, h) })
	}
	servers := m.env.Servers(ctx)
	s.guests = newOrder(st, servers)
	s.endsCluster = servers.DescribeLoss(servers.Where(func(s plan.Server) bool { return s.Guest != "" })) != ""
	for {
		if err := loop.Sleep(ctx, tick); err != nil {
			return err
		}
		if done, err := s.step(ctx); done || err != nil {
			return err
		}
	}
}

// adoptDeadline shares out the remaining time anew if the deadline has changed.
func (s *shutdown) adoptDeadline(deadline time.Time) {
	if !deadline.Equal(s.deadline) {
		s.deadline, s.began, s.end = deadline, time.Now(), deadline
		if s.end.Before(s.began) {
			s.end = s.began.Add(overtime)
		}
	}
}

// timeOf returns how long after the beginning a guest loses its power.
func (s *shutdown) timeOf(n *node) time.Duration {
	whole := s.end.Sub(s.began)
	return time.Duration(n.share * float64(whole-min(cutTime, whole/4)))
}

// step records what it is about to do, and then acts on each guest whose turn has come.
func (s *shutdown) step(ctx context.Context) (done bool, err error) {
	st := s.state()
	if st.Site == nil || st.Site.Stage != state.SiteStopping {
		return false, errCalledOff
	}
	s.adoptDeadline(st.Site.Deadline)
	busy := s.abortOperations(st)
	v := s.survey(st)
	if err := s.recordProgress(ctx, st.Site, v); err != nil {
		return false, err
	}
	elapsed, done := time.Since(s.began), !v.isIncomplete
	if st.Site.StayOff {
		left, isDue := s.switchAutostartOff(ctx, st)
		v.problems, done = append(v.problems, left...), done && !isDue
	}
	ahead := newChains((*node).earlier, func(n *node) bool {
		return (v.running[n] || v.unread[n.in.Host] && !n.in.Stopped) && elapsed < s.timeOf(n)
	})
	for _, c := range v.active {
		if c.isServer && s.endsCluster || c.host.last.Load().isSilent() {
			continue
		}
		switch done = false; {
		case elapsed >= s.timeOf(c.node):
			s.cutPower(ctx, c, fmt.Sprintf("it was still %s after %s", c.domain.Power, elapsed.Round(time.Second)))
		case ahead.longest(c.node) > 0, busy[c.in.Address] && elapsed < s.timeOf(c.node)/3:
		case c.domain.PauseReason == "crashed":
			s.cutPower(ctx, c, "it had crashed")
		case time.Since(c.pressed) >= pressInterval:
			c.pressed = time.Now()
			s.tasks.Go(s.preparePress(ctx, st, c))
		}
	}
	if !done && time.Now().Before(s.end) {
		return false, nil
	}
	return true, s.finish(ctx, st, v)
}

// abortOperations aborts the running operations, and returns the guests whose operations are still worth waiting for.
func (s *shutdown) abortOperations(st state.State) map[spec.Address]bool {
	busy := map[spec.Address]bool{}
	for _, op := range st.Running() {
		if op.Action == state.Stop || op.Action == state.Terminate {
			continue
		}
		if s.env.Abort(op.ID); s.env.ParkedCause(op.ID) == nil && time.Since(s.began) < abortTime {
			busy[op.Instance], s.lastActivity = true, time.Now()
		}
	}
	return busy
}

// view sums up the last readings of all hosts.
type view struct {
	active       []*guestCopy
	running      map[*node]bool        // on hosts that answer
	unread       map[spec.Address]bool // hosts whose first answer may still come
	isIncomplete bool                  // a host has yet to be read, or to be read again after an operation
	marked       []string
	problems     []state.SiteProblem // of hosts
}

func (s *shutdown) survey(st state.State) view {
	v := view{running: map[*node]bool{}, unread: map[spec.Address]bool{}}
	for _, h := range s.hosts {
		r, before, foreign := h.last.Load(), len(v.active), 0
		v.unread[h.address] = r.conn == nil && !r.isSilent()
		v.isIncomplete = v.isIncomplete || !r.isSilent() && !r.asked.After(s.lastActivity)
		if r.marked && !slices.Contains(st.Site.Marked, h.name) {
			v.marked = append(v.marked, h.name)
		}
		for _, d := range r.domains {
			switch n, key := s.guests[d.UUID], (copyKey{h, d.UUID}); {
			case !d.Power.Active():
			case n == nil || d.Stamp != nil && d.Stamp.Cluster != st.ClusterID:
				foreign++
			default:
				if s.copies[key] == nil {
					s.copies[key] = &guestCopy{node: n, host: h}
					n.copies++
				}
				s.copies[key].domain = d
				v.active, v.running[n] = append(v.active, s.copies[key]), v.running[n] || !r.isSilent()
			}
		}
		if r.conn == nil && len(st.Residents(h.address)) > 0 || r.isSilent() && len(v.active) > before {
			v.problems = append(v.problems, newProblem(h.address, state.SiteUnreached,
				"its guests may still run: %v", cmp.Or(r.err, errNoAnswer)))
		}
		if foreign > 0 {
			v.problems = append(v.problems, newProblem(h.address, state.SiteForeign,
				"domains that aren't this fleet's are left running: %d", foreign))
		}
	}
	return v
}

// preparePress returns the call that presses a guest's power button. A paused guest must run to notice that, which is
// safe only if it is certainly the copy that counts.
func (s *shutdown) preparePress(ctx context.Context, st state.State, c *guestCopy) func() {
	conn, d := c.host.last.Load().conn, c.domain
	in, _ := st.Instances.Get(string(c.in.Address))
	mayResume := (d.PauseReason == "user" || d.PauseReason == observed.PausedByIOError) && !d.Migrating &&
		in != nil && in.Phase == state.Active && in.Host == c.host.address && st.Busy(in.Address) == nil &&
		c.copies == 1 && !observed.IsShutOut(st, in.Host)
	return func() {
		var err error
		if mayResume {
			err = conn.ResumeDomain(ctx, d.UUID)
		}
		if mayResume || d.Power == hypervisor.PowerRunning {
			err = cmp.Or(conn.ShutdownDomain(ctx, d.UUID), err)
		}
		s.logFailure(ctx, c, err)
	}
}

func (s *shutdown) cutPower(ctx context.Context, c *guestCopy, why string) {
	if time.Since(c.cut) < pressInterval {
		return
	}
	c.cut = time.Now()
	c.forced = cmp.Or(c.forced, why)
	s.tasks.Go(func() { s.logFailure(ctx, c, c.host.last.Load().conn.DestroyDomain(ctx, c.in.UUID)) })
}

func (s *shutdown) logFailure(ctx context.Context, c *guestCopy, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, hypervisor.ErrState) {
		s.env.Log.Warn("can't shut a guest down", "instance", string(c.in.Address), "host", c.host.name, "error", err)
	}
}
