package reconcile_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

const roundInterval = 5 * time.Minute

// roundFleet is a fleet whose guests have replicas, with the task that runs their rounds. The first guest has two disks.
type roundFleet struct {
	*fleet
	cancelRounds context.CancelFunc
	roundsEnded  chan struct{}

	mu        sync.Mutex
	calls     map[string]int    // of background rounds, by method
	afterCall func(name string) // may be nil
	warnings  []string          // of background rounds
	entries   int               // of the log, with notes
	logBytes  int
	written   uint32
	instants  []guestInstant // of the first guest
}

// guestInstant is what all disks of a guest have held from a time on.
type guestInstant struct {
	since time.Time
	disks []sim.Data
}

func newRoundFleet(t *testing.T, hosts, guests int, opts sim.Options) *roundFleet {
	r := &roundFleet{fleet: newFleet(t, hosts, false), calls: map[string]int{}}
	r.world = sim.New(opts)
	r.world.UseExactMarks()
	r.opts.Log, r.record = slog.New(roundCalls{r: r}), countedNotes{r.rec, r}
	r.wantInstances(guests)
	r.volumes(1024, 0)
	for i := range r.spec.Instances {
		r.spec.Instances[i].Replica = &spec.Replica{Interval: roundInterval, Quiesce: opts.Freeze > 0}
	}
	return r
}

// begin creates the guests, has the first one write, and starts the rounds.
func (r *roundFleet) begin() {
	r.t.Helper()
	r.startController()
	r.apply()
	r.write()
	r.startRounds()
}

func (r *roundFleet) startRounds() {
	ctx, cancel := context.WithCancel(r.t.Context())
	c, ended := r.c, make(chan struct{})
	r.cancelRounds, r.roundsEnded = cancel, ended
	go func() {
		defer close(ended)
		_ = c.RunReplicas(ctx) // It ends with its context or its epoch.
	}()
}

func (r *roundFleet) stopRounds() {
	r.cancelRounds()
	<-r.roundsEnded
}

// crash ends the controller without letting it clean up.
func (r *roundFleet) crash() {
	r.rec.Depose()
	r.stopRounds()
	r.kill()
}

func (r *roundFleet) end() {
	r.onCall(nil)
	r.stopRounds()
	r.kill()
}

// roundCalls learns of the calls of background rounds from their log.
type roundCalls struct {
	r       *roundFleet
	isRound bool
}

func (h roundCalls) Enabled(context.Context, slog.Level) bool { return h.isRound }
func (h roundCalls) WithGroup(string) slog.Handler            { return h }

func (h roundCalls) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.isRound = h.isRound || slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "replica" })
	return h
}

func (h roundCalls) Handle(_ context.Context, line slog.Record) error {
	if line.Level == slog.LevelWarn {
		h.r.mu.Lock()
		h.r.warnings = append(h.r.warnings, line.Message)
		h.r.mu.Unlock()
	}
	line.Attrs(func(a slog.Attr) bool {
		if a.Key == "call" {
			h.r.mu.Lock()
			h.r.calls[a.Value.String()]++
			hook := h.r.afterCall
			h.r.mu.Unlock()
			if hook != nil {
				hook(a.Value.String())
			}
		}
		return false
	})
	return nil
}

func (r *roundFleet) onCall(hook func(name string)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.afterCall = hook
}

// takeCalls returns the calls since it was last called.
func (r *roundFleet) takeCalls() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := r.calls
	r.calls = map[string]int{}
	return calls
}

// countedNotes measures what the notes of rounds add to the log.
type countedNotes struct {
	*cluster.Memory
	r *roundFleet
}

func (c countedNotes) Propose(ctx context.Context, command state.Command) (state.Result, error) {
	if command.NoteReplicas != nil {
		data, _ := state.EncodeCommand(state.Entry{Command: command}) // Propose reports the error.
		c.r.mu.Lock()
		c.r.entries, c.r.logBytes = c.r.entries+1, c.r.logBytes+len(data)
		c.r.mu.Unlock()
	}
	return c.Memory.Propose(ctx, command)
}

// write has the first guest write to both of its disks.
func (r *roundFleet) write() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written++
	r.instants = append(r.instants, guestInstant{time.Now(), r.writeAll(r.written)})
}

func (r *roundFleet) replica() *state.Replica { return r.rec.State().ReplicaOf(r.only()) }

func (r *roundFleet) partner() string { return r.hostName(r.replica().Host) }

func (r *roundFleet) status() planner.RoundStatus { return r.c.ReplicaRounds()[r.only().UUID] }

// readCopy returns what a failover would give a guest.
func (r *roundFleet) readCopy(in *state.Instance, c *state.ReplicaCopy) (all []sim.Data) {
	for _, d := range r.rec.State().KeptInReplica(in) {
		var data sim.Data
		for _, file := range []string{c.DiskOf(d.Path).Base, c.DiskOf(d.Path).Layer} {
			if file != "" {
				top, err := r.world.ReadFile(r.hostName(c.Host), file)
				if err != nil {
					r.t.Errorf("the record names a file that can't be read: %v", err)
				}
				data = top.Over(data)
			}
		}
		all = append(all, data)
	}
	return all
}

// checkOneInstant fails unless the first guest's copy has what all its disks held at one instant, no earlier than At.
func (r *roundFleet) checkOneInstant(when string) {
	r.t.Helper()
	c := r.replica().Copy
	if c == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.readCopy(r.only(), c)
	for i, was := range r.instants {
		if slices.Equal(got, was.disks) && (i == len(r.instants)-1 || !r.instants[i+1].since.Before(c.At)) {
			return
		}
	}
	r.t.Errorf("%s: the replica has %v, which the guest hasn't had since %s", when, got, c.At)
}

// awaitRound waits until a round that begins from now on has ended, and checks that the replica equals the disks.
func (r *roundFleet) awaitRound(limit time.Duration) {
	r.t.Helper()
	began := time.Now()
	for synctest.Wait(); ; synctest.Wait() {
		c := r.replica().Copy
		isNew := c.Covers(r.rec.State().KeptInReplica(r.only())) && c.Host == r.replica().Host && c.At.After(began)
		if isNew && r.status() == (planner.RoundStatus{}) {
			break
		}
		if time.Since(began) > limit {
			r.t.Fatalf("no round has ended after %s: %+v\n%+v\n%s", limit, r.status(), r.replica(), r.dump())
		}
		time.Sleep(10 * time.Second)
	}
	if got, want := r.readCopy(r.only(), r.replica().Copy), r.readAll(); !slices.Equal(got, want) {
		r.t.Errorf("the replica has %v, and the guest %v", got, want)
	}
}

func (r *roundFleet) bases() (all []string) {
	for _, d := range r.replica().Copy.Disks {
		all = append(all, d.Base)
	}
	return all
}

// wantBases fails if a disk was copied whole since bases returned these.
func (r *roundFleet) wantBases(want []string) {
	r.t.Helper()
	if got := r.bases(); !slices.Equal(got, want) {
		r.t.Errorf("a full copy has replaced the bases %q by %q", want, got)
	}
}

// replicaEvents returns what the history says of full copies.
func (r *roundFleet) replicaEvents() (all []string) {
	for e := range r.rec.State().EventsAfter(0) {
		if e.Routine == state.Notable && strings.Contains(e.Message, "its replica") {
			all = append(all, e.Message)
		}
	}
	return all
}

// mostRoundMarks returns the largest number of marks of rounds that a file has.
func (r *roundFleet) mostRoundMarks() (most int) {
	for _, d := range r.world.Truth().Disks {
		most = max(most, strings.Count(d.Marks, "replica-"))
	}
	return most
}

func (r *roundFleet) awaitActivity(prefix string) {
	r.t.Helper()
	r.timeUntil(3*time.Hour, prefix, func() bool { return strings.HasPrefix(r.status().Activity, prefix) })
}
