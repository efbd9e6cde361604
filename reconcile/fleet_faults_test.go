package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These break hosts, interrupt the controller, and act on guests behind its back.

// crashFirst cuts the power of the first guest, and returns a function that reports whether it runs again.
func (f *fleet) crashFirst() func() bool {
	in, host := f.vm(0)
	f.must(f.openHost(host).DestroyDomain(f.t.Context(), in.UUID))
	return func() bool { return f.powerOf(in.UUID) == hypervisor.PowerRunning }
}

// killHost powers off a host and marks it fenced in the spec.
func (f *fleet) killHost(host int) {
	f.world.SetCondition(f.spec.Hosts[host-1].Name, sim.Down)
	f.setMode(host, spec.ModeFenced)
}

// killHostAt takes kvm1's power away when an operation there comes to a step.
func (f *fleet) killHostAt(action state.Action, at string) {
	var once sync.Once
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		there := op.To == "host.kvm1" || op.From == "host.kvm1"
		if there && op.Action == action && step == at && when == operation.Before {
			once.Do(func() { f.world.SetCondition("kvm1", sim.Down) })
		}
	}
}

// defineByHand defines a domain on kvm1 with those of its files that are missing.
func (f *fleet) defineByHand(def hypervisor.Definition) hypervisor.Host {
	f.t.Helper()
	f.plan() // Looking at the hosts gives them their size.
	h := f.world.OpenDirect("kvm1")
	for _, d := range def.Disks {
		if pool := f.poolOfFile(d.Path); pool.Path != "/dev" {
			_, err := h.EnsurePool(f.t.Context(), pool)
			f.must(err)
			_, err = h.CreateVolume(f.t.Context(), pool,
				hypervisor.VolumeSpec{Name: path.Base(d.Path), Format: d.Format, Bytes: 10 << 30})
			if !errors.Is(err, hypervisor.ErrExists) {
				f.must(err)
			}
		}
	}
	f.must(h.DefineDomain(f.t.Context(), def))
	return h
}

// actByHand does something to the domain of an instance behind the controller's back.
func (f *fleet) actByHand(a spec.Address, do func(context.Context, hypervisor.Host, string) error) {
	for _, d := range f.world.Truth().Domains {
		if d.Stamp != nil && d.Stamp.Address == string(a) {
			if err := do(f.t.Context(), f.world.OpenDirect(d.Host), d.UUID); err != nil {
				f.t.Error(err)
			}
		}
	}
}

// snapshotByHand takes an external snapshot, after which a running guest writes. It returns nil if the host refuses.
func (f *fleet) snapshotByHand(in *state.Instance) *externalSnapshot {
	host := f.hostName(in.Host)
	overlays, err := f.world.SnapshotDisks(host, in.UUID, "pre")
	if err != nil {
		return nil
	}
	_, _ = f.world.WriteDisk(host, in.UUID, 0, 77) // A guest that is off writes nothing.
	written, _ := f.world.ReadDisk(host, in.UUID, 0)
	return &externalSnapshot{in.UUID, overlays, written}
}

// commitByHand merges the overlays that the guest still has.
func (f *fleet) commitByHand(s *externalSnapshot) {
	d := f.domainOf(hypervisor.Definition{UUID: s.uuid})
	for _, o := range s.overlays {
		if slices.Contains(d.Disks, o.To) {
			f.must(f.world.CommitDisk(d.Host, s.uuid, o.To))
		}
	}
}

// deleteByHand deletes the files that match from the fleet's pool, on every host that has some.
func (f *fleet) deleteByHand(patterns ...string) {
	for _, h := range f.spec.Hosts {
		for _, pattern := range patterns {
			_ = f.world.DeleteFiles(h.Name, "/srv/vms/"+pattern)
		}
	}
}

// interruptColdMigration leaves a guest's migration from kvm1 to kvm2 before a step, and returns what it has written.
func (f *fleet) interruptColdMigration(power spec.Power, step string) (*state.Instance, sim.Data) {
	in, data := f.stoppedGuest()
	f.setPower(power)
	f.apply()
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
	f.interruptBefore(step)
	return in, data
}

func (f *fleet) removeAtBothEnds(in *state.Instance) {
	for host := 1; host <= 2; host++ {
		_ = f.openHost(host).DestroyDomain(f.t.Context(), in.UUID)
		_ = f.openHost(host).UndefineDomain(f.t.Context(), in.UUID)
	}
}

func (f *fleet) stopByHand(a spec.Address) {
	f.actByHand(a, func(ctx context.Context, h hypervisor.Host, uuid string) error { return h.DestroyDomain(ctx, uuid) })
}

// failBoots makes the next n boots on each host never get ready.
func (f *fleet) failBoots(n int) {
	for _, h := range f.spec.Hosts {
		f.world.SetFailingBoots(h.Name, n)
	}
}

// disturb injects a few random faults.
func (f *fleet) disturb(random *rand.Rand) {
	methods := []string{
		"DefineDomain", "StartDomain", "DestroyDomain", "ShutdownDomain", "UndefineDomain", "GetDomain", "CreateVolume",
		"UploadVolume", "SendVolume",
		"DownloadVolume", "DeleteVolume", "GetVolume", "Migrate", "SetClaim", "GetClaim", "SaveDomain",
		"ResumeDomain", "*",
	}
	kinds := []sim.FaultKind{sim.Fail, sim.Drop, sim.Lose, sim.Late, sim.Delay}
	for range random.IntN(4) {
		kind, method := kinds[random.IntN(len(kinds))], methods[random.IntN(len(methods))]
		if kind == sim.Delay && (method == "DeleteVolume" || method == "CreateVolume" || method == "*") {
			kind = sim.Late // to a caller that stops waiting, a delayed call is a late one
		}
		fault := sim.Fault{
			Kind: kind, Method: method,
			Host:  fmt.Sprintf("kvm%d", 1+random.IntN(4)),
			After: time.Duration(random.IntN(90)) * time.Second, Times: 1 + random.IntN(3),
		}
		f.faults = append(f.faults, fmt.Sprintf("%s %+v", time.Now().Format("04:05"), fault))
		f.world.Inject(fault)
	}
	if random.IntN(3) == 0 {
		conditions := []sim.Condition{sim.Cut, sim.Hung, sim.Down}
		name, condition := fmt.Sprintf("kvm%d", 1+random.IntN(4)), conditions[random.IntN(len(conditions))]
		f.faults = append(f.faults, fmt.Sprintf("%s %s is %v", time.Now().Format("04:05"), name, condition))
		f.world.SetCondition(name, condition)
	}
	if random.IntN(3) == 0 {
		kind := []sim.FaultKind{sim.Stick, sim.Break}[random.IntN(2)]
		f.world.Inject(sim.Fault{Kind: kind, Host: "*", Method: "Migrate", Times: 1})
	}
}

func (f *fleet) healSome(random *rand.Rand) {
	if random.IntN(2) == 0 {
		f.world.SetCondition(fmt.Sprintf("kvm%d", 1+random.IntN(4)), sim.Up)
	}
}

func (f *fleet) heal() {
	f.world.ClearFaults("*")
	for i := range f.spec.Hosts {
		f.world.SetCondition(f.spec.Hosts[i].Name, sim.Up)
		f.spec.Hosts[i].Mode = spec.ModeActive
	}
	f.setPower(spec.Running)
}

// interruptDefinition approves the fleet's plan, and kills the controller between a definition and its commit. It returns
// the host that has got the domain.
func (f *fleet) interruptDefinition() (host string) {
	f.kill()
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if step == "define" && when == operation.Before {
			if host = f.hostName(f.only().Host); op.To != "" {
				host = f.hostName(op.To)
			}
			f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: time.Minute})
			time.AfterFunc(5*time.Second, f.stop)
		}
	}
	f.startController()
	f.approve()
	time.Sleep(10 * time.Minute)
	f.kill()
	f.opts.Trace = nil
	f.world.ClearFaults("")
	return host
}

// delayDefinition returns a call that gives the fleet's only domain its present definition on its present host.
func (f *fleet) delayDefinition() (arrive func()) {
	d := f.world.Truth().Domains[0]
	return func() { f.must(f.world.OpenDirect(d.Host).DefineDomain(f.t.Context(), d.Definition)) }
}

// workAtSourceAfterMove leaves a guest off at both ends of a cold migration, and returns the data of each end.
func (f *fleet) workAtSourceAfterMove() (in *state.Instance, source, dest sim.Data) {
	in, dest = f.stoppedGuest()
	arrive := f.delayDefinition()
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
	f.interruptBefore("start")
	arrive()
	source = f.workAndStop(in, 8)
	f.resumeWork()
	return in, source, dest
}

// interruptBefore approves the fleet's plan, and kills the controller before a step. The next one is not started yet.
func (f *fleet) interruptBefore(at string) {
	f.t.Helper()
	f.kill()
	var reached atomic.Bool
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Instance != "" && step == at && when == operation.Before {
			reached.Store(true)
			f.stop()
		}
	}
	f.startController()
	f.approve()
	time.Sleep(10 * time.Minute)
	f.kill()
	f.opts.Trace = nil
	if !reached.Load() {
		f.t.Fatalf("there was no step %q\n%s", at, f.dump())
	}
}

// resumeWork starts a controller, and lets it finish what is open.
func (f *fleet) resumeWork() {
	f.startController()
	time.Sleep(time.Hour)
}

// stampAhead raises the generation in the stamp of an operation's guest, and returns the instance with that generation.
// It returns nil if there is no such stamp on a living host.
func (f *fleet) stampAhead(op state.Operation) *state.Instance {
	st := f.rec.State()
	in, recorded := st.Instances.Get(string(op.Instance))
	if !recorded || st.HostMode(in.Host) == spec.ModeFenced {
		return nil
	}
	for _, d := range f.world.Truth().Domains {
		if d.UUID == in.UUID && d.Host == in.Host.Short() && d.Stamp != nil {
			stamp, ahead := *d.Stamp, *in
			ahead.Generation += 5
			stamp.Generation = ahead.Generation
			if err := f.world.OpenDirect(d.Host).SetStamp(f.t.Context(), d.UUID, stamp); err != nil {
				f.t.Error(err)
			}
			return &ahead
		}
	}
	return nil
}

// loseDomains removes all domains behind the controller's back.
func (f *fleet) loseDomains() {
	for _, d := range f.world.Truth().Domains {
		h := f.world.OpenDirect(d.Host)
		_ = h.DestroyDomain(f.t.Context(), d.UUID)
		if err := h.UndefineDomain(f.t.Context(), d.UUID); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *fleet) reviveFirst() {
	f.world.SetCondition("kvm1", sim.Up)
	f.setMode(1, spec.ModeActive)
}

func (f *fleet) offAtBothEnds(up ...string) {
	f.kill()
	f.arriveUnseenAndLosePower(f.t.(*testing.T))
	for _, host := range up {
		f.world.SetCondition(host, sim.Up)
	}
	f.setMode(1, spec.ModeActive)
}

// arriveUnseenAndLosePower leaves a guest defined at both ends of its live migration, with both hosts down.
func (f *fleet) arriveUnseenAndLosePower(t *testing.T) {
	f.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
	f.startController()
	f.wantInstances(1)
	f.apply()
	before := f.world.Truth().Domains[0].Definition
	f.setMode(1, spec.ModeDrain)
	f.approve()
	time.Sleep(time.Minute)
	f.setBothHosts(sim.Cut)
	if err := f.world.OpenDirect("kvm1").DefineDomain(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	f.setBothHosts(sim.Down)
}

func (f *fleet) rebootHost(name string) {
	f.world.SetCondition(name, sim.Down)
	f.world.SetCondition(name, sim.Up)
}

// breakUploads makes each upload fail, until its result is called.
func (f *fleet) breakUploads() (heal func()) {
	return f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Err: hypervisor.ErrRefused})
}

// failStartOnLostImage lets a server start the first guest after a crash. That start puts its image back by itself.
func (f *fleet) failStartOnLostImage() {
	in, _ := f.vm(0)
	f.must(f.openHost(1).DestroyDomain(f.t.Context(), in.UUID))
	stop := f.startDriftController(driftcontrol.Options{})
	time.Sleep(10 * time.Minute)
	stop()
	for _, op := range f.rec.State().Operations.All() {
		if op.Action == state.PutBack || op.Action == state.StartUp && op.Phase == state.Done {
			f.t.Errorf("only a start was to fail\n%s", f.dump())
		}
	}
}

// startWithHook starts a controller that calls hook the first time that it gets to a point.
func (f *fleet) startWithHook(at string, point operation.TracePoint, hook func()) {
	var called atomic.Bool
	f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if step == at && when == point && !called.Swap(true) {
			hook()
		}
	}
	f.startController()
}

// revokeWhileLeaving leaves a cold migration to be undone whose call to undefine the source has met a fault. No
// controller runs afterwards.
func (f *fleet) revokeWhileLeaving(in *state.Instance, fault sim.FaultKind) {
	f.kill()
	f.startWithHook(state.StepMoved, operation.Before, func() {
		f.world.Inject(sim.Fault{Kind: fault, Method: "UndefineDomain", Times: 1})
		time.AfterFunc(150*time.Millisecond, func() { f.world.SetCondition("kvm1", sim.Cut) })
	})
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
	f.approve()
	time.Sleep(10 * time.Minute)
	if f.lastOperation(state.Migrate).Phase != state.Revoking {
		f.t.Fatalf("it isn't being undone\n%s", f.dump())
	}
	f.kill()
	f.world.SetCondition("kvm1", sim.Up)
}

// migrateByHand live-migrates a guest outside the controller, as virsh would.
func (f *fleet) migrateByHand(in *state.Instance, from, to int) {
	f.t.Helper()
	ctx := f.t.Context()
	for _, d := range f.world.Truth().Domains {
		if d.UUID != in.UUID || d.Host != fmt.Sprintf("kvm%d", from) {
			continue
		}
		for _, err := range []error{
			f.openHost(from).DestroyDomain(ctx, in.UUID), f.openHost(from).UndefineDomain(ctx, in.UUID),
			f.openHost(to).DefineDomain(ctx, d.Definition), f.openHost(to).StartDomain(ctx, in.UUID),
		} {
			if err != nil {
				f.t.Fatal(err)
			}
		}
		return
	}
	f.t.Fatalf("it isn't on kvm%d\n%s", from, f.dump())
}

func (f *fleet) cutFirstHost() {
	f.world.SetCondition("kvm1", sim.Cut)
	f.world.SetCephCut("kvm1", true)
	f.setMode(1, spec.ModeFenced)
}
