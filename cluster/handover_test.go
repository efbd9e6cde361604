package cluster

import (
	"errors"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoHandoverToASilentMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		leader := g.bootstrap("a", "b", "c")
		others := g.others(id(leader))
		g.awaitSameState("a", "b", "c")
		g.network.Isolate(g.members[others[0]].address)
		for range 3 {
			err := leader.TransferLeadership(t.Context(), others[0])
			if err == nil || !strings.Contains(err.Error(), "doesn't answer") {
				t.Fatalf("handover: %v", err)
			}
		}
		propose(t, leader, inventory(1))
		if err := leader.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		g.waitUntil("the member that answers leads", func() bool { return g.node(others[1]).Term() != 0 })
	})
}

// A member may fall silent just after it has answered. One such handover only delays writes. A second blocks inside
// raft until the first one's call has ended.
func TestHandoverThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		leader := g.bootstrap("a", "b", "c")
		silent := g.members[g.others(id(leader))[0]]
		g.network.Isolate(silent.address)
		propose(t, leader, inventory(1))
		for range 2 {
			if err := leader.transferTo(t.Context(), server{ID: silent.id, Address: silent.address}); err == nil {
				t.Fatal("a silent member took over")
			}
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		if err := leader.Err(); err != nil {
			t.Fatalf("the leader stopped, although its writes were only delayed: %v", err)
		}
		propose(t, leader, inventory(2))
	})
}

func TestLeaderThatCannotWriteStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		leader := g.bootstrap("a", "b", "c")
		setHandoverInProgress(leader)
		err := leader.TransferLeadership(t.Context(), "")
		if err == nil || !strings.Contains(err.Error(), "shows who leads") {
			t.Fatalf("a second handover: %v", err)
		}
		time.Sleep(time.Minute)
		if err := leader.Err(); !errors.Is(err, ErrCannotLead) {
			t.Fatalf("the leader's error is %v", err)
		}
		g.kill(id(leader))
		propose(t, g.leader(), inventory(1))
	})
}

func TestMemberThatIsElectedAndCannotWriteStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		leader := g.bootstrap("a", "b", "c")
		next := g.node(g.others(id(leader))[0])
		setHandoverInProgress(next)
		if err := leader.TransferLeadership(t.Context(), id(next)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := next.Err(); !errors.Is(err, ErrCannotLead) {
			t.Fatalf("the new leader's error is %v", err)
		}
		g.kill(id(next))
		propose(t, g.leader(), inventory(1))
	})
}

// setHandoverInProgress leaves raft as a handover does that never ends. A real one depends on a select's choice, and
// leaks a goroutine, which synctest forbids.
func setHandoverInProgress(n *Node) {
	flag := reflect.ValueOf(n.raft).Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
	atomic.StoreInt32((*int32)(flag.Addr().UnsafePointer()), 1)
}

func TestHandoverPrefersMembersByTheirReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		var fit atomic.Value
		fit.Store("")
		g.options = func(o *Options) {
			self := o.Membership.ID
			o.Membership.Report = func() []byte { return []byte(strconv.FormatBool(fit.Load() == self)) }
			o.Membership.Prefer = func(known []MemberInfo) (ids []string) {
				for _, m := range known {
					if string(m.Report) == "true" {
						ids = append(ids, m.ID)
					}
				}
				return ids
			}
		}
		g.bootstrap("a", "b", "c")
		for round := range 7 {
			leader := g.leader()
			others := g.others(id(leader))
			next := others[round%2]
			fit.Store(next)
			time.Sleep(5 * time.Second)
			if round == 6 { // A preferred member that has just fallen silent must not hold the handover up.
				g.network.Isolate(g.members[next].address)
				next = others[1]
			}
			if err := leader.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			g.waitUntil(next+" leads alone", func() bool { return g.node(next).Term() != 0 && leader.Term() == 0 })
		}
	})
}
