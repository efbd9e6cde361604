package reconcile_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestMatrix runs one trial for each disturbance before each step of each scenario. CI takes every 13th trial.
//
//	go test ./reconcile -v -run 'TestMatrix/live_local/host_dies/live_migrate:clean'
func TestMatrix(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	apart := 1
	if tier.Samples(t, tier.All) {
		apart = 13
	}
	for i, s := range matrixScenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			for k, c := range listCells(t, s) {
				if (i+k)%apart == 0 {
					t.Run(c.name(), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { runTrial(t, s, c) })
					})
				}
			}
		})
	}
}

// TestEachStepIsDisturbed fails for a step that no trial reaches.
func TestEachStepIsDisturbed(t *testing.T) {
	tier.Of(t, tier.CI)
	steps, trials := map[string]bool{}, map[string]bool{}
	for _, s := range matrixScenarios() {
		for _, c := range listCells(t, s) {
			name := s.name + "/" + c.name()
			if trials[name] {
				t.Errorf("two trials are named %q", name)
			}
			steps[stepName(c.op.Kind, c.op.Action, c.step)], trials[name] = true, true
		}
	}
	for _, seq := range operation.Steps() {
		for _, s := range seq.Steps {
			if name := stepName(seq.Kind, seq.Action, s.Name); !steps[name] {
				t.Errorf("no trial disturbs %q: add a scenario", name)
			}
		}
	}
	t.Logf("%d trials", len(trials))
}

func matrixScenarios() []scenario {
	all := slices.Concat(scenarios, shelving, restoring, movingOntoReplicas)
	for _, s := range copying {
		s.name += " a volume"
		all = append(all, s)
	}
	return all
}

func stepName(kind state.Kind, action state.Action, step string) string {
	return strings.TrimSpace(fmt.Sprintf("%s %s:%s", kind, action, step))
}

// point is the moment before a step of an undisturbed scenario.
type point struct {
	op         state.Operation
	step       string
	label      string
	uuid       string           // of the operation's guest, if it has one
	power      hypervisor.Power // of that guest; empty if no living host has its domain
	host, dest string           // the living hosts that the operation works on or leaves, and goes to
	pastFinal  bool
	tidies     bool // the step removes what the operation has replaced
}

// cell is a disturbance at a point.
type cell struct {
	point
	disturbance
}

func (c cell) name() string { return c.what + "/" + c.label }

// listCells runs a scenario undisturbed, and returns the disturbances that are possible before each step. Where several
// guests undergo the same operation, it takes the first.
func listCells(t *testing.T, s scenario) (cells []cell) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrial(t, s)
		defer tr.kill()
		subjects, seen := map[string]spec.Address{}, map[string]int{}
		tr.run(func(op state.Operation, step string) {
			name, kind := stepName(op.Kind, op.Action, step), stepName(op.Kind, op.Action, "")
			subjects[kind] = cmp.Or(subjects[kind], op.Subject())
			if subjects[kind] != op.Subject() {
				return
			}
			p := tr.describePoint(op, step)
			seen[name]++
			if seen[name] > 1 {
				name += fmt.Sprint(":", seen[name])
			}
			p.label = name
			for _, d := range disturbances {
				if d.applies(p) {
					cells = append(cells, cell{p, d})
				}
			}
		})
	})
	return cells
}

func (tr *trial) describePoint(op state.Operation, step string) point {
	st, p, host := tr.rec.State(), point{op: op, step: step}, op.From
	if in, ok := st.Instances.Get(string(op.Instance)); ok {
		p.uuid, host = in.UUID, cmp.Or(host, in.Host)
		p.power = tr.findGuest(in.UUID).Power
	}
	if s, ok := st.Shelved.Get(string(op.Instance)); ok && op.Kind == state.Unshelve {
		host = s.Host
	}
	if host = cmp.Or(host, op.To, "host.kvm1"); tr.isUp(host.Short()) {
		p.host = host.Short()
	}
	if op.To != "" && op.To != host {
		p.dest = op.To.Short()
	}
	for _, seq := range operation.Steps() {
		if seq.Action == op.Action && seq.Kind == op.Kind && seq.OntoReplica == op.MovesOntoReplica() {
			p.tidies = slices.ContainsFunc(seq.Steps, func(s operation.Step) bool { return s.Tidies && s.Name == step })
			p.pastFinal = slices.ContainsFunc(seq.Steps, func(s operation.Step) bool {
				return s.Final && slices.Contains(op.Steps, s.Name)
			})
		}
	}
	return p
}

// trial is one run of a scenario.
type trial struct {
	*fleet
	cell
	writes   []guestWrite
	overlays []hypervisor.DiskRename // of an external snapshot
	lost     string                  // the host that was killed or cut off
	foreign  string                  // the foreign objects, as they were made
	findings map[finding]string      // with details
}

// newTrial sets a scenario up, and has every guest write to its disks. Its change is not approved yet.
func newTrial(t *testing.T, s scenario) *trial {
	tr := &trial{fleet: newFleet(t, 3, s.shared), findings: map[finding]string{}}
	tr.rec = cluster.NewMemoryFrom(state.State{}, time.Now)
	_, err := tr.rec.Propose(t.Context(), state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: "11111111-1111-4111-8111-111111111111", Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	tr.must(err)
	// With one worker, operations have a fixed order. Only settle retries those that are parked.
	tr.opts.Parallelism, tr.opts.Retry, tr.opts.Times.Patience = 1, 1000*time.Hour, time.Second
	tr.startController()
	s.setup(tr.fleet)
	tr.apply()
	tr.writeEverywhere()
	tr.kill()
	s.change(tr.fleet)
	tr.addForeignGuests()
	return tr
}

// run applies the scenario's change, and calls before ahead of each step, while nothing else is running.
func (tr *trial) run(before func(op state.Operation, step string)) {
	var mu sync.Mutex
	tr.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if when != operation.Before {
			return
		}
		// Evacuations have a worker of their own. The two wake at different instants of virtual time.
		turn := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
		if op.Kind == state.Evacuate {
			turn = turn.Add(time.Microsecond)
		}
		time.Sleep(time.Until(turn))
		mu.Lock()
		defer mu.Unlock()
		before(*op.WithGuest(), step) // A guest is disturbed after its backup has released it, too.
	}
	tr.startController()
	tr.apply()
	synctest.Wait()
}

// awaitOpen waits until each open operation has ended or is parked.
func (tr *trial) awaitOpen() {
	var ids []string
	for op := range tr.rec.State().Open() {
		ids = append(ids, op.ID)
	}
	tr.must(tr.c.AwaitOperations(tr.t.Context(), ids))
	synctest.Wait()
}

// settle has a new leader resume the open operations, and applies until that changes nothing, three times at most. It
// returns the last plan.
func (tr *trial) settle() *plan.Plan {
	if tr.rec.State().OpenOperations() > 0 {
		tr.kill()
		tr.startController()
		tr.awaitOpen()
	}
	for round := 0; ; round++ {
		wanted, opts := tr.copySpec(), plan.Options{AllowPartial: true, RestoreAll: tr.restoreAll}
		p, _, err := tr.c.Plan(tr.t.Context(), &wanted, opts)
		tr.must(err)
		hasNewMode := slices.ContainsFunc(wanted.Hosts, func(h spec.Host) bool {
			return h.Mode != tr.rec.State().HostMode(h.Address)
		})
		if round == 3 || p.Empty() && !hasNewMode {
			return p
		}
		_, err = tr.c.Approve(tr.t.Context(), planner.Approval{
			Spec: &wanted, Options: opts, Base: p.Base, Digest: p.Digest, By: "test",
			Request: fmt.Sprint("again-", tr.rec.State().Index),
		})
		tr.must(err)
		tr.awaitOpen()
	}
}

// runTrial checks a scenario twice: while its disturbance lasts, and after the operator has ended that.
func runTrial(t *testing.T, s scenario, c cell) {
	tr := newTrial(t, s)
	defer tr.kill()
	tr.cell = c
	reached := false
	tr.run(func(op state.Operation, step string) {
		if !reached && op.ID == c.op.ID && step == c.step {
			reached = true
			if err := c.begin(tr); err != nil {
				t.Errorf("the disturbance failed: %v", err)
			}
		}
	})
	if !reached {
		t.Fatalf("the step was not reached\n%s", tr.dump())
	}
	if c.react != nil {
		c.react(tr)
	}
	p := tr.settle()
	tr.checkSafety(p)
	tr.checkEnded(p)
	if c.end != nil {
		c.end(tr)
		if p = tr.settle(); strings.Contains(fmt.Sprint(p.Errors), advise.Resolve(c.op.Instance)) {
			tr.resolve(c.op.Instance, "")
			p = tr.settle()
		}
		tr.must(tr.c.Housekeeping(t.Context()))
		tr.checkSafety(p)
	}
	tr.checkConvergence(p)
	tr.reportFindings()
}
