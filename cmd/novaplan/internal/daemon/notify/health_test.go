package notify

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// publish configures receivers whose blocks are in the record.
func (w *world) publish(receivers ...Receiver) {
	w.st.ConfigBlocks = state.Map[*state.ConfigBlock]{}
	for _, r := range receivers {
		w.st.ConfigBlocks = w.st.ConfigBlocks.With("notify."+r.Name, &state.ConfigBlock{})
	}
	w.configure(receivers...)
}

func (w *world) lists(kind Kind) bool {
	return slices.ContainsFunc(attention.Find(w.input()).Items, func(i *attention.Item) bool { return i.Kind == kind })
}

func TestOthersAreToldOfAFailingReceiver(t *testing.T) {
	inWorld(t, func(w *world) {
		chat, pager := &inbox{w: w, down: true}, &inbox{w: w}
		critical := pager.as("pager", Kinds()...)
		critical.Severity = "critical"
		w.publish(chat.as("chat", Kinds()...), w.ops.as("ops", Kinds()...), critical)
		w.event(state.OutcomeFailed)
		w.ops.expect(3*time.Minute, "operation_failed", "receiver_failing notify chat: its messages keep failing")
		w.elect("b")
		w.ops.expect(10 * time.Minute)
		pager.expect(0)

		w.ops.down = true // Now only the pager is left.
		w.event(state.OutcomeFailed)
		pager.expect(5*time.Minute, "receiver_failing notify chat", "receiver_failing notify ops")

		chat.down = false
		chat.expect(6*time.Minute, "operation_failed", "operation_failed", "receiver_failing notify ops")
		pager.expect(0, "receiver_failing Resolved: notify chat")
		w.publish(chat.as("chat", Kinds()...), critical)
		pager.expect(5*time.Minute, "receiver_failing Resolved: notify ops")
	})
}

func TestAShortOutageOfAReceiverIsNoItem(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish(w.ops.as("ops", Kinds()...))
		w.ops.down = true
		w.event(state.OutcomeFailed)
		w.pass(9 * time.Second)
		w.ops.down = false
		for range 60 {
			if w.pass(time.Second); w.lists(attention.ReceiverFailing) {
				w.Fatal("it is listed")
			}
		}
	})
}

func TestAReceiverRecoversWithoutNews(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish(w.ops.as("ops", Kinds()...))
		w.ops.down, w.failing = true, []string{"kvm1"}
		w.pass(10 * time.Minute)
		w.failing = nil
		if w.pass(10 * time.Minute); !w.lists(attention.ReceiverFailing) {
			w.Fatal("it counts as mended, although nothing has arrived")
		}
		w.elect("b")
		w.ops.down = false
		w.ops.expect(10*time.Minute, "receiver_failing Resolved: notify ops")
		if w.lists(attention.ReceiverFailing) {
			w.Error("it is still listed")
		}
	})
}

func TestHeartbeatMeansThatTroubleWouldBeTold(t *testing.T) {
	inWorld(t, func(w *world) {
		monitor := &inbox{w: w}
		beats := func(when string, want bool) {
			w.Helper()
			w.pass(5 * time.Minute)
			monitor.got = nil
			w.pass(5 * time.Minute)
			if n := len(monitor.got); want && (n < 4 || n > 5) || !want && n > 0 {
				w.Errorf("%s, five minutes have %d heartbeats", when, n)
			}
		}
		outside := monitor.as("monitor")
		outside.Heartbeat = time.Minute
		w.publish(outside)
		beats("alone", true)
		w.publish(outside, w.ops.as("ops", Kinds()...))
		w.ops.down = true
		w.event(state.OutcomeFailed)
		beats("while the only receiver fails", false)
		w.ops.down = false
		beats("once it works", true)
		w.isBlind = true
		beats("while the leader can't look", false)
		w.isBlind = false
		w.elect("")
		beats("without a leader", false)
		w.elect("c")
		beats("with another leader", true)

		w.ops.got, monitor.down = nil, true
		w.ops.expect(10*time.Minute, "receiver_failing notify monitor")
	})
}

func TestHeartbeatsDelayNoNews(t *testing.T) {
	inWorld(t, func(w *world) {
		both := w.ops.as("ops", Kinds()...)
		both.Heartbeat = 10 * time.Second
		w.publish(both)
		w.pass(10 * time.Minute)
		w.event(state.OutcomeFailed)
		if w.pass(lookInterval); !slices.ContainsFunc(w.ops.got, (*Message).hasOrdinary) {
			w.Error("the news waits")
		}
	})
}

func TestHeartbeatsHideNoFailure(t *testing.T) {
	inWorld(t, func(w *world) {
		both := (&inbox{w: w, takesOnlyBeats: true}).as("both", Kinds()...)
		both.Heartbeat = 5 * time.Minute
		w.publish(both, w.ops.as("ops", Kinds()...))
		w.event(state.OutcomeFailed)
		w.ops.expect(20*time.Minute, "operation_failed", "receiver_failing notify both")
	})
}

func TestReceiverChoosesBySeverity(t *testing.T) {
	inWorld(t, func(w *world) {
		pager := w.ops.as("ops", Kinds()...)
		pager.Severity = "critical"
		w.publish(pager)
		w.failing = []string{"kvm2"}
		w.event(state.OutcomeFailed)
		w.ops.expect(10 * time.Minute)
		w.st.Instances = w.st.Instances.With("instance.db", &state.Instance{Phase: state.Frozen})
		w.event(state.OutcomeEvacuated)
		w.ops.expect(5*time.Minute, "evacuation", "frozen instance.db")
		w.st.Instances = w.st.Instances.Without("instance.db")
		w.ops.expect(5*time.Minute, "frozen Resolved")

		if untold := FindUntold([]Receiver{pager}); len(untold) > 0 {
			w.Errorf("nobody is said to take %s", untold)
		}
		if !slices.Contains(FindUntold([]Receiver{w.ops.as("ops", fencing, noLeader)}), attention.DiskLost) {
			w.Error("somebody is said to take disk_lost")
		}
	})
}

func TestOnlyAServerThatStaysAwayIsTold(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members[2] = cluster.MemberInfo{ID: "c", Problem: "not heard from", WasStopped: true}
		for w.members[2].LastContact < restartTime-time.Second {
			w.members[2].LastContact += time.Second
			w.ops.expect(time.Second)
		}
		w.members[2].LastContact = restartTime
		w.ops.expect(40*time.Second, "member_unhealthy server c")
	})
}
