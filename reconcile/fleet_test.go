package reconcile_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// fleet is a simulated fleet, its record, and a controller that can be killed.
type fleet struct {
	t     testing.TB
	world *sim.World
	rec   *cluster.Memory
	spec  spec.Spec
	opts  reconcile.Options
	drv   hypervisor.Driver // overrides world as the driver if not nil
	// record, if not nil, stands between the controller and rec.
	record reconcile.Record

	asks []plan.Ask // included in the next approval
	// restoreAll is included in every approval.
	restoreAll *plan.RestoreAll

	faults []string // log of injected faults, with times
	// lateCreates tolerates empty files that late calls create under names no longer in use.
	lateCreates bool

	c    *reconcile.Controller
	stop context.CancelFunc
	ran  chan error
	kept map[string]bool // disks of resizes that could be reverted: a guest may go back to them
}

// debianFile begins the names of the cached copies of the fleet's image.
var debianFile = "np-image-" + strings.Repeat("0", 64)

// fleetCounts has the number of fleets so far, by the name of their test.
var fleetCounts sync.Map

// nextClusterID returns the ID for a test's next fleet. It decides the UUIDs, and with them orders and schedules, so only
// the tier All leaves it to chance.
func nextClusterID(t testing.TB) string {
	if os.Getenv(tier.Env) == tier.All.String() {
		id := uuid.NewString()
		t.Log("cluster", id)
		return id
	}
	count, _ := fleetCounts.LoadOrStore(t.Name(), new(atomic.Int64))
	return uuid.NewSHA1(uuid.Nil, fmt.Append(nil, t.Name(), count.(*atomic.Int64).Add(1))).String()
}

// newFleet makes hosts kvm1..kvmN with one pool.
func newFleet(t testing.TB, hosts int, shared bool) *fleet {
	t.Helper()
	f := &fleet{t: t, world: sim.New(sim.Options{}), rec: cluster.NewMemoryFrom(state.State{}, time.Now)}
	f.mustCommit(state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: nextClusterID(t), Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	f.spec = spec.Spec{
		Fleet: "default", Stack: "default",
		Pools:   []spec.Pool{{Address: "pool.vms", Name: "vms", Type: spec.PoolDir, Path: "/srv/vms", Shared: shared}},
		Flavors: []spec.Flavor{{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 1024, Disk: 10240}},
		Images: []spec.Image{
			{Address: "image.debian", Name: "debian", Location: "/debian.qcow2", Format: "qcow2",
				Checksum: "sha256:" + strings.Repeat("0", 64)},
		},
		Networks: []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0", CIDR: "10.0.0.0/16"}},
	}
	for i := range hosts {
		name := fmt.Sprintf("kvm%d", i+1)
		f.spec.Hosts = append(f.spec.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: spec.ModeActive,
			Capacity: &spec.Capacity{VCPUs: 16, RAM: 65536, Disk: 1 << 20},
		})
	}
	f.opts.Images = reconcile.Images{
		Images: &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})},
	}
	f.useKey(seal.NewKey())
	f.opts.HostSecret = func() ([]byte, error) { return []byte("the same for each controller"), nil }
	// Few tests make backups, so the folder is made when the first one needs it.
	f.opts.Backups = backup.Folders{Root: filepath.Join(os.TempDir(), "novaplan-test-"+rand.Text()), Simulated: true}
	t.Cleanup(func() { _ = os.RemoveAll(f.opts.Backups.Root) })
	if os.Getenv("NOVAPLAN_TEST_LOG") != "" {
		f.opts.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return f
}

// startController starts a controller with its loop.
func (f *fleet) startController() {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	var drv hypervisor.Driver = f.world
	if f.drv != nil {
		drv = f.drv
	}
	var rec reconcile.Record = f.rec
	if f.record != nil {
		rec = f.record
	}
	f.c = reconcile.New(rec, drv, f.opts)
	f.stop, f.ran = cancel, make(chan error, 1)
	c, ran := f.c, f.ran
	go func() { ran <- c.Run(ctx) }()
}

// kill ends the controller as a crash would, and its leadership with it.
func (f *fleet) kill() {
	f.t.Helper()
	f.stop()
	<-f.ran
	_ = f.c.Close()
	f.rec.Depose()
}

// plan computes what would be done to reach the fleet's spec.
func (f *fleet) plan() *plan.Plan {
	f.t.Helper()
	wanted := f.copySpec()
	plan, _, err := f.c.Plan(f.t.Context(), &wanted, plan.Options{})
	if err != nil {
		f.t.Fatal(err)
	}
	return plan
}

// copySpec copies the spec, because a spec passed to the controller must not change.
func (f *fleet) copySpec() spec.Spec {
	s := f.spec
	s.Hosts = append([]spec.Host(nil), f.spec.Hosts...)
	s.Images = append([]spec.Image(nil), f.spec.Images...)
	s.Instances = append([]spec.Instance(nil), f.spec.Instances...)
	s.Volumes = append([]spec.Volume(nil), f.spec.Volumes...)
	s.SecurityGroups = append([]spec.SecurityGroup(nil), f.spec.SecurityGroups...)
	return s
}

// approve approves the plan for the fleet's spec and returns its operation IDs. An earlier controller's operations may
// make the plan stale, in which case it plans again.
func (f *fleet) approve() []string {
	f.t.Helper()
	for range 20 {
		wanted := f.copySpec()
		opts := plan.Options{Asks: f.asks, RestoreAll: f.restoreAll}
		plan, _, err := f.c.Plan(f.t.Context(), &wanted, opts)
		if err != nil {
			f.t.Fatal(err)
		}
		approved, err := f.c.Approve(f.t.Context(), planner.Approval{
			Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, By: "test",
			Request: fmt.Sprintf("req-%d", f.rec.State().Index),
		})
		if err != nil {
			f.t.Fatal(err)
		}
		if !approved.Stale {
			f.asks = nil
			return approved.Operations
		}
	}
	f.t.Fatalf("every plan is stale\n%s", f.dump())
	return nil
}

// applyOnFirst applies with the first instance on kvm1, which may leave it afterwards.
func (f *fleet) applyOnFirst() {
	f.t.Helper()
	f.spec.Instances[0].Host = "host.kvm1"
	f.apply()
	f.spec.Instances[0].Host = ""
	f.apply()
}

// apply approves the plan and waits for its operations.
func (f *fleet) apply() {
	f.t.Helper()
	ids := f.approve()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Hour)
	defer cancel()
	if err := f.c.AwaitOperations(ctx, ids); err != nil {
		f.t.Fatalf("settle: %v\n%s", err, f.dump())
	}
	f.rememberKept()
}

// passDays advances virtual time by n days of 25 hours, and runs housekeeping after each.
func (f *fleet) passDays(n int) {
	f.t.Helper()
	for range n {
		time.Sleep(25 * time.Hour)
		if err := f.c.Housekeeping(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *fleet) dump() string {
	var b strings.Builder
	for id, op := range f.rec.State().Operations.All() {
		fmt.Fprintf(&b, "%s %s %s %s->%s %s epoch %d steps %v error %q\n",
			id, op.Action, op.Instance, op.From, op.To, op.Phase, op.Epoch, op.Steps, op.Error)
	}
	for a, in := range f.rec.State().Instances.All() {
		fmt.Fprintf(&b, "%s on %s %s gen %d %s\n", a, in.Host, in.Phase, in.Generation, in.Why)
	}
	return b.String()
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("%v\n%s", err, f.dump())
	}
}

func (f *fleet) applyEach(edits ...func(*fleet)) {
	for _, edit := range edits {
		edit(f)
		f.apply()
	}
}

func (f *fleet) do(a plan.Ask) {
	f.t.Helper()
	time.Sleep(time.Second)
	f.asks = []plan.Ask{a}
	f.apply()
}

// askOfFirst approves a command for vm[0] without a spec, as the web page does, and gives it time.
func (f *fleet) askOfFirst(ask plan.Ask, wait time.Duration) {
	f.t.Helper()
	ask.Instance = "instance.vm[0]"
	opts := plan.Options{Asks: []plan.Ask{ask}}
	plan, _, err := f.c.Plan(f.t.Context(), nil, opts)
	if err != nil || len(plan.Errors) > 0 {
		f.t.Fatal(err, plan)
	}
	approved, err := f.c.Approve(f.t.Context(), planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: "ann", Request: time.Now().Format("ask-150405.000000"),
	})
	if err != nil || approved.Stale {
		f.t.Fatal(err, approved.Stale)
	}
	time.Sleep(wait)
}

// tryToApply plans and approves, whatever the plan says, and waits for a while.
func (f *fleet) tryToApply(d time.Duration) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	for range 10 {
		wanted := f.copySpec()
		p, _, err := f.c.Plan(ctx, &wanted, plan.Options{AllowPartial: true})
		if err != nil {
			return
		}
		approved, err := f.c.Approve(ctx, planner.Approval{
			Spec: &wanted, Options: plan.Options{AllowPartial: true}, Base: p.Base, Digest: p.Digest,
			Request: fmt.Sprintf("chaos-%d", f.rec.State().Index),
		})
		if err != nil {
			return
		}
		if !approved.Stale {
			_ = f.c.AwaitOperations(ctx, approved.Operations)
			return
		}
	}
}

// approveThen approves with the loop halted, does something, and lets the loop go on.
func (f *fleet) approveThen(meanwhile func()) []string {
	f.t.Helper()
	f.kill()
	f.c = reconcile.New(f.rec, f.world, f.opts)
	ids := f.approve()
	meanwhile()
	ctx, cancel := context.WithCancel(f.t.Context())
	f.stop, f.ran = cancel, make(chan error, 1)
	c, ran := f.c, f.ran
	go func() { ran <- c.Run(ctx) }()
	return ids
}

func (f *fleet) approveInForce(opts plan.Options) error {
	plan, _, err := f.c.Plan(f.t.Context(), nil, opts)
	if err == nil {
		_, err = f.c.Approve(f.t.Context(), planner.Approval{Options: opts, Base: plan.Base, Digest: plan.Digest})
	}
	time.Sleep(time.Hour)
	return err
}

func (f *fleet) approvePending() {
	f.t.Helper()
	for id, pending := range f.rec.State().Plans.All() {
		wanted, err := f.rec.State().SpecOf(&pending.Manifest)
		if err != nil {
			f.t.Fatal(err)
		}
		approved, err := f.c.Approve(f.t.Context(), planner.Approval{
			Spec: wanted, Base: pending.Base, Digest: pending.Digest, By: "test", Request: "r" + id, Pending: id,
		})
		if err != nil || approved.Stale {
			f.t.Fatalf("%+v, %v", approved, err)
		}
	}
}

// cancelOpen cancels all open operations.
func (f *fleet) cancelOpen() {
	c := &state.Cancel{Running: true, Reason: state.CancelledByHand + " by test"}
	for op := range f.rec.State().Open() {
		c.Operations = append(c.Operations, op.ID)
	}
	if result, err := f.rec.Propose(f.t.Context(), state.Command{Cancel: c}); err != nil || result.Refused != nil {
		f.t.Errorf("cancel: %v, %v", err, result.Refused)
	}
}

// withdrawn approves the fleet's spec without executing it, cancels all its operations, and restarts the controller.
func (f *fleet) withdrawn() {
	f.t.Helper()
	f.c.Halt()
	ids := f.approve()
	if len(ids) == 0 {
		f.t.Fatal("nothing was to be done: the test tests nothing")
	}
	if _, err := f.rec.Propose(f.t.Context(),
		state.Command{Cancel: &state.Cancel{Reason: state.CancelledByHand + " by test"}}); err != nil {
		f.t.Fatal(err)
	}
	f.kill()
	f.startController()
}

// destroy terminates everything and waits for the operations.
func (f *fleet) destroy() {
	f.t.Helper()
	all := plan.Options{Destroy: true}
	plan, _, err := f.c.Plan(f.t.Context(), nil, all)
	if err != nil {
		f.t.Fatal(err)
	}
	approved, err := f.c.Approve(f.t.Context(), planner.Approval{
		Options: all, Base: plan.Base, Digest: plan.Digest, By: "test",
		Request: fmt.Sprintf("destroy-%d", f.rec.State().Index),
	})
	if err != nil || approved.Stale {
		f.t.Fatalf("approve: stale %v, %v", approved.Stale, err)
	}
	if err := f.c.AwaitOperations(f.t.Context(), approved.Operations); err != nil {
		f.t.Fatal(err)
	}
}

// offer offers the fleet's spec as a folder would.
func (f *fleet) offer(policy planner.Policy) driftcontrol.Decision {
	f.t.Helper()
	wanted := f.copySpec()
	out, err := f.c.Offer(f.t.Context(), driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"}, policy)
	if err != nil {
		f.t.Fatal(err)
	}
	return out
}

// startDriftController runs a drift controller for the fleet until stop is called. It returns once the controller is at
// work, because approvals behave differently without one.
func (f *fleet) startDriftController(opts driftcontrol.Options) (stop func()) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.c.RunDriftController(ctx, opts) }()
	synctest.Wait()
	return func() {
		cancel()
		<-ended
	}
}

// setSettings writes the settings for automatic actions to the record.
func (f *fleet) setSettings(s state.Settings) {
	f.t.Helper()
	r, err := f.rec.Propose(f.t.Context(), state.Command{SetSettings: &state.SetSettings{Settings: s, By: "test"}})
	if err != nil || r.Refused != nil {
		f.t.Fatal(err, r.Refused)
	}
}

// withoutLoop runs a command of a new controller before any operation is resumed.
func (f *fleet) withoutLoop(command func()) {
	f.c = reconcile.New(f.rec, f.world, f.opts)
	defer f.startController()
	defer f.c.Close()
	command()
}

// wait approves the plan and waits up to most for its operations.
func (f *fleet) wait(most time.Duration) {
	f.t.Helper()
	ids := f.approve()
	deadline := time.Now().Add(most)
	for time.Now().Before(deadline) && f.rec.State().OpenOperations() > 0 {
		time.Sleep(time.Minute)
	}
	if f.rec.State().OpenOperations() > 0 {
		f.t.Fatalf("%v aren't done after %s\n%s", ids, most, f.dump())
	}
}

// useKey sets the secrets key of the next controller, which may be nil.
func (f *fleet) useKey(key *seal.Key) {
	f.opts.Seal, f.opts.Unseal = nil, nil
	if key != nil {
		f.opts.Seal, f.opts.Unseal = func(text string) (spec.Secret, error) { return key.Seal(text), nil }, key.Open
	}
}

// timeUntil returns how long it takes until a condition holds, and fails if that is over limit.
func (f *fleet) timeUntil(limit time.Duration, what string, holds func() bool) time.Duration {
	f.t.Helper()
	began := time.Now()
	for synctest.Wait(); !holds(); synctest.Wait() {
		if time.Since(began) > limit {
			f.t.Fatalf("%s takes over %s\n%s", what, limit, f.dump())
		}
		time.Sleep(time.Second)
	}
	return time.Since(began)
}

// durationOf returns how long the one operation of that action was under way.
func (f *fleet) durationOf(action state.Action) (took time.Duration) {
	for _, op := range f.rec.State().Operations.All() {
		if op.Action == action {
			took = op.Ended.Sub(op.Started)
		}
	}
	return took
}

// saidDuring returns the notes and warnings of the operations that do runs.
func (f *fleet) saidDuring(do func()) string {
	ctx, stop := context.WithCancel(f.t.Context())
	feed, said := f.c.Follow(ctx), make(chan string)
	go func() {
		var lines []string
		for p := range feed {
			if p.Step == state.StepNote || p.Step == state.StepWarning {
				lines = append(lines, p.Message)
			}
		}
		said <- strings.Join(lines, "\n")
	}()
	do()
	synctest.Wait()
	stop()
	return <-said
}

func (f *fleet) mustCommit(c state.Command) {
	f.t.Helper()
	if r, err := f.rec.Propose(f.t.Context(), c); err != nil || r.Refused != nil {
		f.t.Fatal(err, r.Refused)
	}
}

// inFleet runs a test in virtual time, with a controller of two hosts.
func inFleet(t *testing.T, test func(*testing.T, *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		test(t, f)
	})
}

func inSharedFleet(t *testing.T, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		test(f)
	})
}

func inFleetOfThree(t *testing.T, shared bool, test func(*testing.T, *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, shared)
		f.startController()
		defer func() { f.kill() }()
		test(t, f)
	})
}

// ask adds a to the next approval.
func ask(a plan.Ask) func(*fleet) { return func(f *fleet) { f.asks = []plan.Ask{a} } }
