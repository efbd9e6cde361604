package cluster

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestWhoseClockIsWrong(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		voters int
		ahead  []time.Duration // of a, b and c, ahead of the record; those that are missing don't answer
		want   []string
	}{
		{3, []time.Duration{0, 50 * time.Second, 100 * time.Second}, []string{"", "", ""}},
		{3, []time.Duration{0, 2 * day, 0}, []string{"", "48h ahead of those of a and c", ""}},
		{3, []time.Duration{-5 * time.Minute, 0, 0}, []string{"5m behind those of b and c", "", ""}},
		{3, []time.Duration{0, day, 2 * day}, []string{"24h behind", "", "24h ahead"}},
		{3, []time.Duration{day, 0}, []string{"ahead of that of b, and no majority", ""}},
		{2, []time.Duration{0, day}, []string{"", "no majority"}},
		{3, []time.Duration{0, -day}, []string{"", "24h behind that of a, and before the time of the record"}},
		{2, []time.Duration{-day, -2 * day}, []string{"no majority", ""}},
		{5, []time.Duration{day, day, 0}, []string{"no majority", "no majority", ""}},
		{1, []time.Duration{0}, []string{""}},
	} {
		r := clockReadings{majority: c.voters/2 + 1}
		for i, ahead := range c.ahead {
			r.all = append(r.all, clockReading{server{ID: "abc"[i : i+1], Voter: true}, ahead, ahead < -time.Hour})
		}
		for i, want := range c.want {
			if got := r.problemOf(r.all[i].ID); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%v of %d: %s has %q, want %q", c.ahead, c.voters, r.all[i].ID, got, want)
			}
		}
	}
}

// withClocks returns the offsets of the members' clocks.
func withClocks(g *testCluster) map[string]*atomic.Int64 {
	offsets := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}}
	g.options = func(o *Options) {
		offset := offsets[o.Membership.ID]
		o.Now = func() time.Time { return tooltest.SteppedTime(time.Now(), time.Duration(offset.Load())) }
	}
	return offsets
}

func TestLeaderWithAWrongClockWritesNothing(t *testing.T) {
	for _, isOneDown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := inMemory(t)
			offsets, wrong := withClocks(g), g.bootstrap("a", "b", "c")
			id, _ := wrong.Leader()
			if isOneDown {
				g.kill(map[string]string{"a": "b", "b": "c", "c": "a"}[id])
			}
			time.Sleep(5 * time.Second)
			offsets[id].Store(int64(48 * time.Hour))
			if _, err := wrong.Propose(t.Context(), state.Command{Purge: &state.Purge{}}); !errors.Is(err, ErrNotLeader) {
				t.Errorf("its write ends with %v", err)
			}
			time.Sleep(5 * time.Second)
			next := g.leader()
			if st := next.State(); next == wrong || st.Time.After(time.Now()) || !st.ClockJump.IsZero() {
				t.Fatalf("it leads: %t; the record's clock says %s", next == wrong, st.Time)
			}
			if err := next.TransferLeadership(t.Context(), id); err == nil || !strings.Contains(err.Error(), "48h ahead") {
				t.Errorf("a handover to it ends with %v", err)
			}
			offsets[id].Store(0)
			time.Sleep(time.Second)
			if err := next.TransferLeadership(t.Context(), id); err != nil {
				t.Error(err)
			}
		})
	}
}

// A faulty source of time sets all clocks forward. The leader sees its own step first and hands over, so the trash
// depends on a member that has never written. A clock that was only set right is no news when its member leads later.
func TestNextLeaderTellsOfAJump(t *testing.T) {
	for _, isCorrection := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := inMemory(t)
			offsets := withClocks(g)
			if isCorrection {
				offsets["b"].Store(int64(-time.Hour))
			}
			first := g.bootstrap("a", "b", "c")
			time.Sleep(5 * time.Second)
			if isCorrection {
				offsets["b"].Store(0)
				time.Sleep(5 * time.Second)
				if err := first.TransferLeadership(t.Context(), "b"); err != nil {
					t.Fatal(err)
				}
			} else {
				g.kill("a")
				offsets["b"].Store(int64(time.Hour))
				offsets["c"].Store(int64(time.Hour))
			}
			time.Sleep(30 * time.Second)
			next := g.leader()
			if _, err := next.Propose(t.Context(), state.Command{Purge: &state.Purge{}}); err != nil {
				t.Fatal(err)
			}
			if jump := next.State().ClockJump; next == first || jump.IsZero() != isCorrection {
				t.Errorf("correction %t: the first leads: %t; the record has a jump at %s", isCorrection, next == first, jump)
			}
		})
	}
}

// The next leader was down when the clocks jumped, so only its peer has seen that. The peer lacks an entry to lead.
func TestLeaderThatStartedAfterAJumpTellsOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		offsets := withClocks(g)
		g.bootstrap("a", "b", "c")
		g.kill("c")
		if _, err := g.leader().Propose(t.Context(), state.Command{Purge: &state.Purge{}}); err != nil {
			t.Fatal(err)
		}
		g.kill("b")
		g.kill("a")
		g.start("c")
		offsets["b"].Store(int64(time.Hour))
		offsets["c"].Store(int64(time.Hour))
		time.Sleep(5 * time.Second)
		g.start("b")
		time.Sleep(30 * time.Second)
		next := g.leader()
		if _, err := next.Propose(t.Context(), state.Command{Purge: &state.Purge{}}); err != nil {
			t.Fatal(err)
		}
		if jump := next.State().ClockJump; next != g.node("b") || jump.IsZero() {
			t.Errorf("b leads: %t; the record has a jump at %s", next == g.node("b"), jump)
		}
	})
}

// All clocks jump while the members can't reach each other. Each entry that tells of the jump is lost.
func TestJumpOutlastsAFailedProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		offsets := withClocks(g)
		g.bootstrap("a", "b", "c")
		for _, id := range g.order {
			g.network.Isolate(g.members[id].address)
		}
		time.Sleep(time.Minute)
		for _, id := range g.order {
			offsets[id].Store(int64(time.Hour))
			if _, err := g.node(id).Propose(t.Context(), state.Command{Purge: &state.Purge{}}); err == nil {
				t.Fatalf("%s has written without a majority", id)
			}
		}
		g.network.Heal()
		time.Sleep(time.Minute)
		if g.leader().State().ClockJump.IsZero() {
			t.Error("the record has no jump")
		}
	})
}

// Tokens would otherwise stay expired until the next write.
func TestRecordFollowsAClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		offsets := withClocks(g)
		offsets["a"].Store(int64(400 * 24 * time.Hour))
		n := g.bootstrap("a")
		offsets["a"].Store(0)
		if time.Sleep(clockSettles + time.Second); n.State().Time.After(time.Now()) {
			t.Errorf("the record's clock says %s", n.State().Time)
		}
	})
}

func TestAnnouncedStopLastsUntilTheNextStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		g.bootstrap("a", "b", "c")
		for _, isAnnounced := range []bool{true, false} {
			if isAnnounced {
				g.node("c").AnnounceStop(t.Context())
				// A script that reboots the servers in turn would go on too early.
				members, _ := g.node("a").Members(t.Context())
				if slices.ContainsFunc(members, func(m MemberInfo) bool { return m.ID == "c" && m.Healthy }) {
					t.Error("it still counts as healthy")
				}
			}
			g.kill("c")
			time.Sleep(5 * time.Second)
			members, _ := g.leader().Members(t.Context())
			for _, m := range members {
				if m.WasStopped != (m.ID == "c" && isAnnounced) {
					t.Errorf("announced: %t; %+v", isAnnounced, m)
				}
			}
			g.start("c")
			time.Sleep(5 * time.Second)
		}
	})
}
