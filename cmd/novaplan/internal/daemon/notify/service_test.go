package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

const kvm1, kvm2 spec.Address = "host.kvm1", "host.kvm2"

// world is three members with one record, in virtual time. The test holds mu except while it lets time pass.
type world struct {
	*testing.T
	mu       sync.Mutex
	st       state.State
	leader   string
	term     uint64
	members  []cluster.MemberInfo
	seen     *observed.Fleet
	failing  []string // hosts whose loss isn't absorbed
	noQuorum bool
	isBlind  bool // the leader can't look yet
	failures int
	configs  []chan []Receiver
	stops    map[string]func() // each ends a member, and returns once it has
	changes  chan struct{}
	ops      *inbox
}

type node struct {
	*world
	id string
}

func locked[T any](w *world, read func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return read()
}

func (n node) State() state.State { return locked(n.world, func() state.State { return n.st }) }

func (n node) Changes() <-chan struct{} {
	return locked(n.world, func() chan struct{} { return n.changes })
}

func (n node) Leader() (id, address string) {
	return locked(n.world, func() string { return n.leader }), ""
}

func (n node) Term() uint64 {
	return locked(n.world, func() uint64 { return map[string]uint64{n.leader: n.term}[n.id] })
}

func (n node) Members(context.Context) ([]cluster.MemberInfo, error) {
	return locked(n.world, func() []cluster.MemberInfo { return slices.Clone(n.members) }), nil
}

func (n node) Propose(_ context.Context, c state.Command) (state.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.noQuorum || n.leader != n.id {
		return state.Result{}, cluster.ErrNotLeader
	}
	return n.apply(c), nil
}

func (w *world) apply(c state.Command) (r state.Result) {
	w.st, r = state.Apply(w.st, state.Entry{Index: w.st.Index + 1, Term: w.term, At: time.Now(), Command: c})
	close(w.changes)
	w.changes = make(chan struct{})
	return r
}

type inbox struct {
	w           *world
	down, hangs bool
	tried       []string // IDs
	got         []*Message
	takes       time.Duration

	takesOnlyBeats bool
}

func (in *inbox) Send(ctx context.Context, m *Message) error {
	if locked(in.w, func() bool { return in.hangs }) {
		<-ctx.Done()
		return ctx.Err()
	}
	if takes := locked(in.w, func() time.Duration { return in.takes }); takes > 0 && loop.Sleep(ctx, takes) != nil {
		return ctx.Err()
	}
	return locked(in.w, func() error {
		in.tried = append(in.tried, m.ID)
		if in.down || in.takesOnlyBeats && m.Notices[0].Kind != heartbeat {
			return errors.New("down")
		}
		in.got = append(in.got, m)
		return nil
	})
}

func (in *inbox) as(name string, kinds ...Kind) Receiver {
	return Receiver{Name: name, Kinds: kinds, Timeout: time.Hour, Transport: in}
}

// expect lets time pass, and takes the notices that have arrived. Each must begin as wanted.
func (in *inbox) expect(d time.Duration, want ...string) {
	in.w.Helper()
	in.w.pass(d)
	var got []string
	for _, m := range in.got {
		for _, n := range m.Notices {
			got = append(got, string(n.Kind)+" "+n.line())
		}
	}
	in.got = nil
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		in.w.Fatalf("got %q, want %q", got, want)
	}
}

func (w *world) pass(d time.Duration) {
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
}

func (w *world) configure(receivers ...Receiver) {
	for _, c := range w.configs {
		c <- receivers
	}
	w.pass(lookInterval)
}

func (w *world) input() attention.Input {
	in := attention.Input{State: w.st, Seen: w.seen, Now: time.Now(), Members: ConvertMembers(w.members)}
	in.Outlook = &attention.Outlook{NotAbsorbed: w.failing}
	for i := range in.Members {
		in.Members[i].IsLeader = in.Members[i].ID == w.leader
	}
	return in
}

func (w *world) elect(id string) { w.leader, w.term, w.seen = id, w.term+1, nil }

func (w *world) observe(h observed.Host) {
	w.seen = &observed.Fleet{Hosts: map[spec.Address]*observed.Host{kvm1: &h, kvm2: {Reachable: true}}}
}

func (w *world) event(outcome state.EventOutcome) {
	w.st.LastEvent++
	w.st.History = w.st.History.With(fmt.Sprintf("%020d", w.st.LastEvent),
		&state.Event{Seq: w.st.LastEvent, Kind: "operation", Address: "instance.web", Outcome: outcome})
}

func (w *world) fence(stage state.FenceStage, evidence, waits string) {
	w.apply(state.Command{SetFencing: &state.SetFencing{
		Host: kvm1, Version: w.st.HostFencing(kvm1).Version, Epoch: w.term,
		Stage: stage, Evidence: evidence, Waits: waits,
	}})
}

func inWorld(t *testing.T, run func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, leader: "a", term: 1, st: state.State{Level: state.Level}}
		w.stops, w.changes = map[string]func(){}, make(chan struct{})
		w.mu.Lock()
		defer w.mu.Unlock()
		w.st.Desired = state.NewDesired(&spec.Spec{Hosts: []spec.Host{
			{Address: kvm1, Name: "kvm1", Fence: &spec.Fence{Agent: "fence_ipmilan"}}, {Address: kvm2, Name: "kvm2"},
		}})
		w.st.Hosts = w.st.Hosts.With(string(kvm1), &state.Host{Address: kvm1})
		w.event(state.OutcomeFailed) // It is older than the receiver, who never hears of it.
		for _, id := range []string{"a", "b", "c"} {
			s := &Service{
				Sender: Sender{Member: id}, Node: node{w, id}, Log: slog.New(slog.DiscardHandler),
				Input: func() (attention.Input, bool) {
					return locked(w, w.input), !locked(w, func() bool { return w.isBlind })
				},
				Meter: func(string) func(error) {
					return func(err error) {
						if err != nil {
							locked(w, func() int { w.failures++; return 0 })
						}
					}
				},
			}
			config := make(chan []Receiver, 1)
			w.configs = append(w.configs, config)
			w.members = append(w.members, cluster.MemberInfo{ID: id, Healthy: true})
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { s.Run(ctx, config) })
			w.stops[id] = func() { stop(); running.Wait() }
			t.Cleanup(running.Wait)
		}
		w.ops = &inbox{w: w}
		w.configure(w.ops.as("ops", Kinds()...))
		run(w)
	})
}

func TestFencingIsToldOnceWhoeverLeads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.st.Instances = w.st.Instances.With("instance.db", &state.Instance{Host: kvm1})
		w.fence(state.HostSuspect, "silent", "quiet time")
		w.ops.expect(lookInterval, "fencing host.kvm1: suspect: silent; quiet time")
		w.ops.down = true
		w.fence(state.HostFencing, "nobody hears it", "")
		w.fence(state.HostFenced, "it is off", "local disks")
		w.event(state.OutcomeEvacuated)
		w.ops.expect(time.Minute)
		w.elect("b")
		w.ops.down = false
		w.ops.expect(10*time.Minute, "fencing host.kvm1: fencing: nobody", "fencing host.kvm1: fenced: it is off",
			"evacuation instance.web", "evacuation host.kvm1: it is fenced, and still has instance.db; local disks")
		w.elect("a")
		w.ops.expect(10 * time.Minute)
		w.fence(state.HostReturning, "it answers", "")
		w.ops.expect(time.Minute, "fencing host.kvm1: returning", "evacuation Resolved: host.kvm1")
	})
}

func TestOnlyALostCommitRepeatsAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.noQuorum = true
		w.event(state.OutcomeBackupFailed)
		w.ops.expect(time.Minute, "backup_failed")
		w.elect("b")
		w.noQuorum = false
		w.ops.expect(time.Minute, "backup_failed")
		w.elect("a")
		if w.ops.expect(time.Minute); w.ops.tried[0] != w.ops.tried[1] {
			w.Errorf("the repetition can't be recognised: %q", w.ops.tried)
		}
	})
}

func TestSilentHost(t *testing.T) {
	inWorld(t, func(w *world) {
		silent, answers := observed.Host{Error: "no route"}, observed.Host{Reachable: true}
		for _, h := range []observed.Host{silent, answers, silent} {
			w.observe(h)
			w.ops.expect(50 * time.Second)
		}
		w.ops.expect(time.Minute, "host_silent host.kvm1: it doesn't answer: no route; fencing is not enabled")
		w.elect("b")
		w.ops.expect(2 * time.Minute) // The new leader hasn't looked yet.
		w.observe(silent)
		w.ops.expect(2 * time.Minute)
		w.observe(answers)
		w.ops.expect(time.Minute, "host_silent Resolved: host.kvm1: it answers again")
		w.st.Roll = &state.Roll{Hosts: []state.RollHost{{Host: state.HostRef{Name: "kvm1"}, Stage: state.RollEmpty}}}
		w.observe(silent)
		w.ops.expect(2 * time.Minute)
	})
}

func TestConditionsBeginAndEnd(t *testing.T) {
	const day = 24 * time.Hour
	inWorld(t, func(w *world) {
		check := func(problem string) {
			id := w.st.FenceDevices(w.st.Desired.Index.Hosts[kvm1])[0].ID
			w.apply(state.Command{NoteFenceChecks: &state.NoteFenceChecks{
				Host: kvm1, Checks: []state.FenceCheck{{ID: id, Problem: problem}},
			}})
		}
		check("wrong password")
		w.st.Instances = w.st.Instances.With("instance.db", &state.Instance{Phase: state.Frozen, Why: "two copies"})
		w.st.Plans = w.st.Plans.With("p", &state.PendingPlan{ID: "p", Manifest: state.Revision{Stack: "shop"}})
		w.failing, w.st.Desired.Spec.Scheduler.Survive = []string{"kvm2"}, &spec.Survive{}
		w.members[2] = cluster.MemberInfo{ID: "c", Problem: "behind"}
		w.members[2].CertificateEnds = time.Now().Add(day + 15*time.Minute)
		w.ops.expect(10*time.Minute, "frozen instance.db: frozen: two copies",
			"fence_device host.kvm1: fence_ipmilan fails its check: wrong password",
			"certificate server c", "plan_waiting stack shop: plan p",
			"n_plus_one fleet", "member_unhealthy server c: behind")
		w.ops.expect(10*time.Minute, "certificate server c")
		check("")
		w.st.Instances, w.st.Plans, w.failing = w.st.Instances.Without("instance.db"), w.st.Plans.Without("p"), nil
		w.members[2] = cluster.MemberInfo{ID: "c", Healthy: true}
		w.members[2].CertificateEnds = time.Now().Add(365 * day)
		w.ops.expect(10*time.Minute, "frozen Resolved", "fence_device Resolved", "n_plus_one Resolved",
			"member_unhealthy Resolved", "certificate Resolved", "plan_waiting Resolved")
	})
}

func TestOneMemberTellsThatNobodyLeads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.configs[0] <- nil
		w.configs, w.members[0].LastContact = w.configs[1:], time.Hour
		w.elect("")
		w.ops.expect(14 * time.Second)
		w.ops.expect(16*time.Second, "no_leader server b: it knows no leader")
		w.configure(w.ops.as("ops", noLeader))
		w.elect("c")
		w.ops.expect(time.Minute, "no_leader Resolved: server b")
	})
}

func TestAStormIsSummedUp(t *testing.T) {
	inWorld(t, func(w *world) {
		const failures = 360
		for range failures {
			w.event(state.OutcomeFailed)
			w.pass(10 * time.Second)
		}
		w.fence(state.HostSuspect, "silent", "")
		w.pass(urgentPause)
		told := 0
		for _, m := range w.ops.got {
			told += len(m.Notices) + m.Omitted[operationFailed]
		}
		last := w.ops.got[len(w.ops.got)-1]
		if told != failures+1 || len(w.ops.got) > 12 || len(last.Notices) != maxOfKind+1 ||
			!strings.Contains(last.title(), "suspect") ||
			!strings.Contains(last.text(1), "more of kind operation_failed") {
			w.Errorf("%d messages tell of %d events; the last: %s", len(w.ops.got), told, last.encode())
		}
	})
}

func TestReceiversAreIndependent(t *testing.T) {
	inWorld(t, func(w *world) {
		down, slow := &inbox{w: w, down: true}, &inbox{w: w, hangs: true}
		w.configure(slow.as("slow", Kinds()...), down.as("down", Kinds()...), w.ops.as("ops", backupFailed))
		w.event(state.OutcomeBackupFailed)
		w.event(state.OutcomeFailed)
		w.ops.expect(lookInterval, "backup_failed")
		if w.pass(time.Hour); len(down.tried) > 20 || w.failures != len(down.tried)+1 {
			w.Errorf("%d attempts in an hour, and %d failures counted", len(down.tried), w.failures)
		}
		down.down, slow.hangs = false, false
		down.expect(5*time.Minute, "backup_failed", "operation_failed")
		slow.expect(0, "backup_failed", "operation_failed")
	})
}

func TestOnlyUnreadEventsMakeAGap(t *testing.T) {
	inWorld(t, func(w *world) {
		for range maxSkipped {
			w.event("")
		}
		w.ops.expect(time.Minute)
		w.event(state.OutcomeFailed)
		w.event(state.OutcomeFailed)
		w.st.History = state.Map[*state.Event]{}
		w.ops.expect(time.Minute, "gap history: 2 events")
	})
}

func TestAPoolThatHoversIsToldOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		free := func(mib int64, want ...string) {
			w.Helper()
			w.observe(observed.Host{Reachable: true, Revision: 1, Inventory: state.Inventory{
				Pools: []state.PoolInventory{{Path: "/vms", CapacityMiB: 1000, AvailableMiB: mib}},
			}})
			w.ops.expect(3*time.Minute, want...)
		}
		free(101)
		free(99, "pool_filling host.kvm1: pool /vms is 90% full")
		free(101)
		free(99)
		free(0, "pool_full host.kvm1: pool /vms is full")
		free(15)
		w.elect("b")
		w.ops.expect(time.Minute)
		free(0)
		free(500, "pool_full Resolved", "pool_filling Resolved")
		w.event(state.OutcomeRestarted)
		w.ops.expect(time.Minute, "guest_restarted instance.web")
	})
}

func TestADeadServerIsToldWithinAMinute(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members[2] = cluster.MemberInfo{ID: "c", Problem: "not heard from", LastContact: time.Minute}
		w.ops.expect(time.Minute, "member_unhealthy server c: not heard from")
	})
}
