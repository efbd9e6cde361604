package watcher

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// harness is a watched fleet in virtual time: simulated hosts that take as long as real ones, a record in memory, the
// whole controller and its API, and a folder that is saved by the test.
type harness struct {
	t       *testing.T
	world   *sim.World
	rec     *cluster.Memory
	spec    *spec.Spec // the directory's content
	folders chan watch.Folder
	signals chan os.Signal
	ended   chan error
	log     *bytes.Buffer
	saves   int
}

func loadFleet(t *testing.T, shared bool) *spec.Spec {
	t.Helper()
	text := bytes.ReplaceAll([]byte(fixture.FourHostFleet), []byte("SHARED"), fmt.Append(nil, shared))
	f, diags := lang.Load(t.Context(), fixture.MakeFolder(t, map[string]string{"f.np.hcl": string(text)}),
		lang.Options{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	return f.Spec
}

// newHarness starts watching, in a bubble.
func newHarness(t *testing.T, s *spec.Spec) *harness {
	b := &harness{
		t: t, world: sim.New(sim.Realistic()), rec: cluster.NewMemory(state.Sim), spec: s,
		folders: make(chan watch.Folder), signals: make(chan os.Signal), ended: make(chan error, 1),
		log: &bytes.Buffer{},
	}
	b.watch("safe")
	return b
}

// watch starts the watcher with the given auto-apply policy.
func (b *harness) watch(auto string) {
	c := &cli.Context{In: bytes.NewReader(nil), Out: b.log, Err: b.log}
	w := newWatcher(c, b.t.TempDir(), &Options{AutoApply: auto, MaxChanges: 1, Parallelism: 10})
	ctx, cancel := context.WithCancel(context.Background())
	w.base = ctx
	w.folder.Evaluate = func(context.Context) (*specdir.Result, *spec.Spec, error) {
		now := *b.spec
		now.Hosts, now.Instances = slices.Clone(b.spec.Hosts), slices.Clone(b.spec.Instances)
		return &specdir.Result{}, &now, nil
	}
	w.openSession = func(_ context.Context, p connect.Location) (*connect.Session, error) {
		local := connect.NewController(b.rec, simulatedBackend(b.world), reconcile.Options{Parallelism: 10}, p)
		w.enableDriftControl(local)
		return local.NewSession(), nil
	}
	go func() {
		defer cancel()
		defer w.close()
		b.ended <- w.loop(ctx, b.folders, b.signals, cancel)
	}()
}

// save delivers b.spec as the directory's new content.
func (b *harness) save() {
	b.saves++
	b.folders <- watch.Folder{Files: map[string][]byte{"f.np.hcl": fmt.Append(nil, b.saves)}}
}

func (b *harness) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// stop ends watching; everything that was begun must have ended before.
func (b *harness) stop() {
	b.t.Helper()
	b.signals <- os.Interrupt
	if err := <-b.ended; err != nil {
		b.t.Errorf("watching ended with %v\n%s", err, b.log)
	}
}

// checkInvariants checks that no guest runs twice, none has rebooted, and no disk is lost.
func (b *harness) checkInvariants(when string) {
	b.t.Helper()
	truth := b.world.Truth()
	for _, v := range truth.Violations {
		b.t.Errorf("%s: %+v", when, v)
	}
	for _, d := range truth.Domains {
		if d.Power == hypervisor.PowerRunning && d.Starts > 1 {
			b.t.Errorf("%s: %s was booted %d times", when, d.Name, d.Starts)
		}
	}
}

// checkConverged checks that the record matches the hosts and that there are no leftovers.
func (b *harness) checkConverged(drained map[string]bool) {
	b.t.Helper()
	b.checkInvariants("at the end")
	st, truth := b.rec.State(), b.world.Truth()
	where := map[string]string{}
	for _, d := range truth.Domains {
		if other := where[d.UUID]; other != "" {
			b.t.Errorf("%s is defined on %s and on %s", d.Name, other, d.Host)
		}
		where[d.UUID] = d.Host
		if d.Power != hypervisor.PowerRunning {
			b.t.Errorf("%s is %s", d.Name, d.Power)
		}
	}
	disks := map[string]int{}
	for _, in := range st.Instances.All() {
		host := in.Host.Short()
		host = host[len(`kvm["`) : len(host)-len(`"]`)]
		if where[in.UUID] != host || drained[host] {
			b.t.Errorf("%s is recorded on %s, is on %q, and %s is draining: %v",
				in.Address, host, where[in.UUID], host, drained[host])
		}
		disks[in.UUID] = len(in.Disks)
	}
	if len(where) != len(b.spec.Instances) || len(disks) != len(where) {
		b.t.Errorf("%d domains, %d instances, want %d", len(where), len(disks), len(b.spec.Instances))
	}
	for id, op := range st.Operations.All() {
		if !op.Phase.Final() {
			b.t.Errorf("operation %s (%s %s) is %s", id, op.Action, op.Instance, op.Phase)
		}
	}
}

// Drains are repeatedly requested and withdrawn at random points of their migrations. The fleet must always converge.
func TestDrainsAreChangedAtAnyMoment(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	rounds := 16
	if tier.Samples(t, tier.All) {
		rounds = 4
	}
	for seed := range uint64(rounds) {
		shared := seed%2 == 0
		s := loadFleet(t, shared)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { toggleDrains(t, s, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func toggleDrains(t *testing.T, s *spec.Spec, chance *rand.Rand) {
	b := newHarness(t, s)
	defer func() {
		if t.Failed() {
			t.Log(b.log)
		}
	}()
	b.save()
	b.advance(5 * time.Minute)
	if n := b.rec.State().Instances.Len(); n != len(s.Instances) {
		t.Fatalf("%d instances at the beginning", n)
	}
	drained := map[string]bool{}
	for range 12 {
		h := &s.Hosts[chance.IntN(len(s.Hosts))]
		switch {
		case drained[h.Name]:
			h.Mode, drained[h.Name] = spec.ModeActive, false
		case count(drained) < 2: // the rest must have room
			h.Mode, drained[h.Name] = spec.ModeDrain, true
		default:
			continue
		}
		b.save()
		// The delay ranges from during planning to long after the last migration.
		b.advance(time.Duration(chance.ExpFloat64() * float64(4*time.Second)))
		b.checkInvariants(fmt.Sprintf("after save %d", b.saves))
	}
	b.advance(30 * time.Minute)
	b.stop()
	b.checkConverged(drained)
}

func count(set map[string]bool) int {
	n := 0
	for _, in := range set {
		if in {
			n++
		}
	}
	return n
}

// Undoing a drain early cancels the migrations that haven't started.
func TestDrainIsWithdrawn(t *testing.T) {
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		before := b.guestsOn("a")
		s.Hosts[0].Mode = spec.ModeDrain
		b.save()
		b.advance(time.Second) // the first move is under way, one at a time
		s.Hosts[0].Mode = spec.ModeActive
		b.save()
		b.advance(30 * time.Minute)
		b.stop()
		b.checkConverged(nil)
		if after := b.guestsOn("a"); before < 2 || after != before-1 {
			t.Errorf("%d guests on a before, %d after: one move was under way\n%s", before, after, b.log)
		}
		withdrawn := 0
		for _, op := range b.rec.State().Operations.All() {
			if op.Action == state.Migrate && op.Phase == state.Cancelled {
				withdrawn++
			}
		}
		if withdrawn != before-1 {
			t.Errorf("%d moves were withdrawn, want %d\n%s", withdrawn, before-1, b.log)
		}
	})
}

func (b *harness) guestsOn(host string) int {
	n := 0
	for _, d := range b.world.Truth().Domains {
		if d.Host == host {
			n++
		}
	}
	return n
}

// simulatedBackend wraps a driver that outlives the controller.
func simulatedBackend(driver hypervisor.Driver) *backend.Backend {
	store := &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}
	return &backend.Backend{
		Driver: driver, Images: reconcile.Images{Images: store}, Sizes: disk.Simulated{},
		Close: func() error { return nil },
	}
}
