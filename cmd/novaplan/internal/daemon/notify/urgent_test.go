package notify

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

const promised = 30 * time.Second

// freeze makes a critical item, which thaw ends.
func (w *world) freeze(name string) {
	w.st.Instances = w.st.Instances.With("instance."+name, &state.Instance{Phase: state.Frozen, Why: "two copies"})
}

func (w *world) thaw(name string) { w.st.Instances = w.st.Instances.Without("instance." + name) }

func (w *world) setSite(site *state.Site) {
	c := &state.SetSite{Site: site}
	if w.st.Site != nil {
		c.Version = w.st.Site.Version
	}
	w.apply(state.Command{SetSite: c})
}

// raisePause brings the pause of ordinary notices to its longest, and leaves none waiting.
func (w *world) raisePause() {
	for len(w.ops.got) < 10 {
		w.event(state.OutcomeFailed)
		w.pass(10 * time.Second)
	}
	w.event(state.OutcomeFailed)
	for w.ops.got = nil; len(w.ops.got) == 0; {
		w.pass(time.Second)
	}
	w.ops.got = nil
}

func TestACriticalNoticeWaitsForNoPause(t *testing.T) {
	inWorld(t, func(w *world) {
		w.raisePause()
		w.freeze("blip")
		w.ops.expect(10 * time.Second)
		w.thaw("blip")
		w.event(state.OutcomeFailed)
		w.ops.expect(time.Minute)
		w.freeze("db")
		w.ops.expect(promised, "frozen instance.db", "operation_failed")
		w.thaw("db")
		w.ops.expect(promised, "frozen Resolved: instance.db")
	})
}

func TestThePauseDecays(t *testing.T) {
	inWorld(t, func(w *world) {
		w.raisePause()
		for range 2 {
			w.ops.expect(25 * time.Minute)
			for range 2 {
				w.event(state.OutcomeFailed)
				w.ops.expect(10*time.Second, "operation_failed")
			}
		}
	})
}

func TestWhatHasEndedIsToldByTheNextLeader(t *testing.T) {
	inWorld(t, func(w *world) {
		w.ops.down = true
		w.event(state.OutcomeFailed)
		w.pass(time.Hour)
		w.freeze("db")
		w.pass(20 * time.Second)
		w.thaw("db")
		w.pass(lookInterval)
		w.elect("b")
		w.pass(time.Hour)
		w.ops.down = false
		w.ops.expect(promised, "frozen instance.db: frozen: two copies", "operation_failed", "frozen Resolved")
		if told, _ := w.st.Receivers.Get("ops"); len(told.Open) > 0 {
			w.Errorf("the record keeps %q", told.Open)
		}
	})
}

func TestANewLeaderDoesNotWaitAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pass(time.Minute)
		w.freeze("db")
		w.ops.expect(14 * time.Second)
		w.elect("")
		w.ops.expect(8 * time.Second)
		w.elect("b")
		w.ops.expect(8*time.Second, "frozen instance.db")
	})
}

// A message from before the first look can't include a critical item that is almost due, so no pause may follow it.
func TestWhatANewLeaderSendsBeforeItsFirstLookDelaysNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pass(time.Minute)
		w.freeze("db")
		w.ops.expect(12 * time.Second)
		w.elect("b")
		w.isBlind = true
		w.event(state.OutcomeEvacuated)
		w.ops.expect(2*lookInterval, "evacuation")
		w.isBlind = false
		w.ops.expect(promised-12*time.Second-2*lookInterval, "frozen instance.db")
	})
}

func TestAWarningThatTurnsCriticalIsToldAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		seen := observed.Host{Reachable: true, Revision: 1}
		seen.Idle = []observed.IdlePool{{Path: "/nas", Why: "empty"}}
		w.observe(seen)
		w.ops.expect(time.Minute, "storage_missing host.kvm1")
		seen.Domains = []observed.Domain{{Disks: []string{"/nas/db"}}}
		w.observe(seen)
		w.ops.expect(promised, "storage_missing host.kvm1")
		w.ops.expect(time.Hour)
	})
}

func TestAHangingAttemptGivesWay(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pass(time.Minute)
		w.ops.hangs = true
		w.event(state.OutcomeFailed)
		w.pass(lookInterval)
		w.ops.hangs = false
		w.freeze("db")
		w.ops.expect(promised, "frozen instance.db", "operation_failed")
	})
}

func TestTheShutdownOfTheSiteIsToldAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.raisePause()
		for range 2 * maxBeginnings {
			w.setSite(&state.Site{Stage: state.SiteStopping})
			w.ops.expect(time.Millisecond, "site fleet: the site shuts down")
			w.setSite(nil)
			w.ops.expect(time.Millisecond, "site Resolved")
		}
	})
}

func TestAServerThatStopsSendsWhatIsUrgent(t *testing.T) {
	for name, leader := range map[string]string{"as the leader": "a", "after the others": ""} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.ops.down = true
				w.setSite(&state.Site{Stage: state.SiteStopping})
				w.pass(time.Second)
				w.ops.down, w.ops.takes, w.leader = false, 3*time.Second, leader
				w.mu.Unlock()
				w.stops["a"]()
				w.mu.Lock()
				w.ops.expect(0, "site fleet")
			})
		})
	}
}

func TestAStormOfCriticalItems(t *testing.T) {
	for guests, messages := range map[int]int{500: 1, 3000: 4} {
		inWorld(t, func(w *world) {
			w.raisePause()
			for i := range guests {
				if w.freeze(fmt.Sprintf("web[%d]", i)); i%(guests/5) == 0 {
					w.pass(lookInterval)
				}
			}
			w.observe(observed.Host{Reachable: true, Revision: 1, Inventory: state.Inventory{
				Pools: []state.PoolInventory{{Path: "/vms", CapacityMiB: 1000}},
			}})
			w.event(state.OutcomeFailed)
			w.pass(20 * time.Second)
			told := map[string]bool{}
			for _, m := range w.ops.got {
				for _, n := range m.Notices {
					told[n.Subject] = true
				}
				if size := len(m.encode()); size > 512<<10 {
					w.Errorf("a message of %d bytes", size)
				}
			}
			if len(told) != guests+2 || len(w.ops.got) > messages {
				w.Fatalf("%d messages tell of %d subjects", len(w.ops.got), len(told))
			}
			for name, f := range formats {
				text := strings.ReplaceAll(f.fit(w.ops.got[0]), `\`, "")
				if len(text) > f.limit || !strings.Contains(text, "is full") || !strings.Contains(text, "web[0]") ||
					!strings.Contains(text, "more of kind frozen, 1 more of kind operation_failed") {
					w.Errorf("%s gets %d bytes: %s", name, len(text), text)
				}
			}
		})
	}
}

func TestManyOfOneKindHideNoOther(t *testing.T) {
	m := Sender{}.newMessage()
	for i := range 500 {
		m.add(Notice{Kind: attention.GuestDown, Subject: fmt.Sprint("instance.web", i), isOwed: true})
	}
	m.add(Notice{Kind: attention.NotReady, Subject: "instance.db", isOwed: true})
	if m.seal(); !strings.Contains(m.text(1000), "instance.db") {
		t.Error(m.text(1000))
	}
}

func TestAFlappingItemIsLeftOpen(t *testing.T) {
	inWorld(t, func(w *world) {
		for range 100 {
			w.freeze("db")
			w.pass(promised)
			w.thaw("db")
			w.pass(promised)
		}
		last := w.ops.got[len(w.ops.got)-1]
		if len(w.ops.got) != 2*maxBeginnings+1 || last.Notices[0].Status != firing {
			w.Errorf("%d messages; the last is %s", len(w.ops.got), last.encode())
		}
		w.ops.got = nil
		w.ops.expect(flapCalm, "frozen Resolved")
	})
}

// step is something that happens after a wait.
type step struct {
	Wait time.Duration
	What string
}

// Each critical item lasts just long enough to be due, among ordinary events, elections and outages of the receiver.
func TestEveryCriticalItemIsToldInTime(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		steps := rapid.SliceOfN(rapid.Custom(func(r *rapid.T) step {
			return step{
				Wait: time.Duration(rapid.IntRange(0, 25_000).Draw(r, "ms")) * time.Millisecond,
				What: rapid.SampledFrom([]string{"freeze", "freeze", "freeze", "fail", "fence", "elect", "outage"}).
					Draw(r, "what"),
			}
		}), 10, 40).Draw(r, "steps")
		var problem string
		inWorld(t, func(w *world) { problem = w.play(steps) })
		if problem != "" {
			r.Fatal(problem)
		}
	})
}

// play returns what went wrong, or "".
func (w *world) play(steps []step) string {
	w.configure(w.ops.as("ops", Kinds()...), (&inbox{w: w, hangs: true}).as("slow", Kinds()...))
	start, begun, due := time.Now(), map[string]time.Time{}, map[string]time.Time{}
	pass := func(d time.Duration) {
		for ; d > 0; d -= time.Second {
			w.pass(min(d, time.Second))
			for name, at := range begun {
				if time.Since(at) >= 22*time.Second {
					w.thaw(name)
				}
			}
		}
	}
	for i, s := range steps {
		switch pass(s.Wait); s.What {
		case "freeze":
			name := fmt.Sprint("g", i)
			w.freeze(name)
			begun[name], due[name] = time.Now(), time.Now().Add(promised)
		case "fail":
			w.event(state.OutcomeFailed)
		case "fence":
			w.event(state.OutcomeEvacuated)
		case "elect":
			w.elect(map[string]string{"a": "b", "b": "c", "c": "a"}[w.leader])
			pass(2 * lookInterval)
		case "outage":
			w.ops.down = !w.ops.down
		}
		if w.ops.down || s.What == "outage" { // The time counts from the end of an outage.
			for name := range due {
				due[name] = time.Time{}
			}
		}
		for name, at := range due {
			if at.IsZero() && !w.ops.down {
				due[name] = time.Now().Add(promised)
			}
		}
	}
	wasDown := w.ops.down
	w.ops.down = false
	end := time.Now().Add(promised)
	pass(2 * promised)
	for name, at := range due {
		if wasDown {
			at = end
		}
		if !slices.ContainsFunc(w.ops.got, func(m *Message) bool {
			return !m.Timestamp.After(at) && slices.ContainsFunc(m.Notices, func(n Notice) bool {
				return n.Status == firing && n.Subject == string(spec.NewAddress("instance", name))
			})
		}) {
			return fmt.Sprintf("%s began after %s, and wasn't told by %s", name, begun[name].Sub(start), at.Sub(start))
		}
	}
	most := int(time.Since(start)/urgentPause) + 1
	for _, s := range steps {
		most += map[string]int{"fail": 1, "elect": 2}[s.What]
	}
	if len(w.ops.got) > most {
		return fmt.Sprintf("%d messages, want at most %d", len(w.ops.got), most)
	}
	return ""
}
