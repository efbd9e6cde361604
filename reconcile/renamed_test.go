package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestRenamedWhileItIsFound: a revision renames an instance while the controller determines whether its migration can
// be undone or has completed. It remains one instance and ends up thawed.
func TestRenamedWhileItIsFound(t *testing.T) {
	t.Run("undone", func(t *testing.T) { renameWhileFound(t, "migrate", "undo migrate") })
	t.Run("arrived", func(t *testing.T) { renameWhileFound(t, "moved", "moved") })
}

// renameWhileFound kills the controller before a step of the move, and renames the instance after a step of undoing it.
func renameWhileFound(t *testing.T, killed, found string) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		f.setMode(2, spec.ModeDrain)
		f.wantInstances(1)
		f.apply()
		in, _ := f.vm(0)
		f.kill()
		gone := make(chan struct{})
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == killed && when == operation.Before {
				f.stop()
				close(gone)
			}
		}
		f.startController()
		f.setMode(2, spec.ModeActive)
		f.setMode(1, spec.ModeDrain)
		f.approve()
		<-gone
		f.kill()
		arrived, renamed := make(chan struct{}), make(chan struct{})
		var once sync.Once
		var wasRevoking atomic.Bool // A move that has arrived is running again at its last steps.
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			wasRevoking.CompareAndSwap(false, op.Phase == state.Revoking)
			if op.Action == state.Migrate && wasRevoking.Load() && step == found && when == operation.After {
				once.Do(func() { close(arrived); <-renamed })
			}
		}
		// Fail the claim check, so that the move is undone.
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Host: "kvm1", Times: 1})
		// Fail the undo too, so that the operation stays revoking.
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetDomain", Host: "kvm2", Times: 1})
		f.startController()
		defer f.kill()
		<-arrived
		f.spec.Instances[0].Address = "instance.other[0]"
		f.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		f.approve()
		close(renamed)
		time.Sleep(time.Minute)
		var names []spec.Address
		for _, now := range f.rec.State().Instances.All() {
			if now.UUID == in.UUID {
				names = append(names, now.Address)
			}
			if now.Phase != state.Active {
				t.Errorf("%s is %s: %s", now.Address, now.Phase, now.Why)
			}
		}
		if len(names) != 1 || names[0] != "instance.other[0]" {
			t.Errorf("it is recorded as %v\n%s", names, f.dump())
		}
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 1 {
			t.Errorf("%d guests run\n%s", f.runningTotal(), f.dump())
		}
	})
}

// TestRenamedWhileAtWork: networks, images and volumes are renamed while running operations refer to them by their old
// names.
func TestRenamedWhileAtWork(t *testing.T) {
	for name, c := range map[string]struct {
		step string
		work func(*fleet)
	}{
		"create":  {"start", (*fleet).oneWithAVolume},
		"migrate": {"migrate", func(f *fleet) { f.setMode(1, spec.ModeDrain) }},
		"rebuild": {"start", func(f *fleet) { f.newImage() }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.spec.Pools = append(f.spec.Pools,
					spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store", Shared: true})
				at, renamed := make(chan struct{}), make(chan struct{})
				var once sync.Once
				armed := name == "create"
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if armed && op.Instance != "" && op.Volume == nil && step == c.step && when == operation.Before {
						once.Do(func() { close(at); <-renamed })
					}
				}
				f.startController()
				defer f.kill()
				if !armed {
					f.oneWithAVolume()
					f.applyOnFirst()
				}
				armed = true
				c.work(f)
				f.approve()
				<-at
				f.rename()
				f.approve()
				close(renamed)
				time.Sleep(time.Hour)
				if in, _ := f.vm(0); in.Image != "image.renamed" || in.NICs[0].Network != "network.home" {
					t.Errorf("the record has %s and %s", in.Image, in.NICs[0].Network)
				}
				f.checkConverged()
				f.checkVolumes()
			})
		})
	}
}

// TestEachOperationOutlastsARename renames the instances' blocks after the first step of each scenario.
//
//tier:race all
func TestEachOperationOutlastsARename(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range slices.Concat(scenarios, shelving, restoring, recovering, copying) {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, s.shared)
				var armed, held atomic.Bool
				renamed := make(chan struct{})
				f.opts.Trace = func(op state.Operation, _ string, when operation.TracePoint) {
					if armed.Load() && op.Instance != "" && when == operation.After {
						held.Store(true)
						<-renamed
					}
				}
				f.startController()
				defer f.kill()
				release := sync.OnceFunc(func() { close(renamed) })
				defer release()
				s.setup(f)
				f.apply()
				s.change(f)
				armed.Store(true)
				ids := f.approve()
				time.Sleep(10 * time.Second)
				if !held.Load() && slices.ContainsFunc(ids, func(id string) bool {
					op, _ := f.rec.State().Operations.Get(id)
					return op.Instance != "" && op.Phase.Final()
				}) {
					t.Error("an operation has ended before the rename")
				}
				f.renameInstances()
				if f.plan().Blocked() == nil {
					f.approve()
				} else if !strings.Contains(s.name, "unshelve") { // That has two entries, so its rename must wait.
					t.Errorf("the rename is refused: %v", f.plan().Blocked())
				}
				release()
				time.Sleep(time.Hour)
				f.apply()
				f.checkConverged()
				if !strings.HasPrefix(s.name, "evacuate") { // The domains on a dead host keep their old stamps.
					f.checkVolumes()
				}
				f.checkBootDisks()
				if got := f.runningTotal(); got != s.guests {
					t.Errorf("%d guests run, want %d\n%s", got, s.guests, f.dump())
				}
			})
		})
	}
}

// holdAt makes an operation wait before a step, the first time that it gets there. It is called before the controller
// starts. await returns once an operation waits.
func (f *fleet) holdAt(action state.Action, at string) (await, release func()) {
	reached, released := make(chan struct{}), make(chan struct{})
	var once sync.Once
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == action && step == at && when == operation.Before {
			once.Do(func() { close(reached); <-released })
		}
	}
	return func() { <-reached }, sync.OnceFunc(func() { close(released) })
}

func TestRebuildIsUndoneAfterARename(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		await, release := f.holdAt(state.RebuildOrRestore, "start")
		f.startController()
		defer f.kill()
		defer release()
		f.spec.Images[0].Properties = map[string]string{"hw_disk_bus": "scsi"}
		f.wantInstances(1)
		f.apply()
		was := f.world.Truth().Domains[0]
		f.newImage()
		f.approve()
		await()
		f.spec.Images = slices.Clone(f.spec.Images)
		f.spec.Moved = []spec.Moved{{From: f.spec.Images[0].Address, To: "image.former"}}
		f.spec.Images[0].Address = "image.former"
		f.renameInstances()
		f.approve()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
		release()
		time.Sleep(time.Hour)
		now := f.world.Truth().Domains[0]
		if !now.Power.Active() || !slices.Equal(now.Disks, was.Disks) || now.Definition.Properties["hw_disk_bus"] != "scsi" {
			t.Errorf("it is %s with %v and %v\n%s", now.Power, now.Disks, now.Definition.Properties, f.dump())
		}
	})
}

func TestResolveWaitsForTheOperationOfARenamedInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		await, release := f.holdAt(state.Migrate, "migrate")
		f.startController()
		defer f.kill()
		defer release()
		f.wantInstances(1)
		f.applyOnFirst()
		f.setMode(1, spec.ModeDrain)
		f.approve()
		await()
		f.renameInstances()
		f.approve()
		_, err := f.c.Resolve(t.Context(), wire.ResolveRequest{Address: string(f.spec.Instances[0].Address), Keep: "kvm1"})
		if err == nil || !strings.Contains(err.Error(), "an operation is at work") {
			t.Errorf("got %v", err)
		}
	})
}

// freezeWatch passes on the freezes for which its channel has room.
type freezeWatch struct {
	reconcile.Record
	freezes chan *state.Freeze
}

func (r freezeWatch) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if c.Freeze != nil {
		select {
		case r.freezes <- c.Freeze:
		default:
		}
	}
	return r.Record.Propose(ctx, c)
}

func TestFreezeAfterARenameAdvisesTheNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		record := freezeWatch{f.rec, make(chan *state.Freeze, 1)}
		f.record = record
		await, release := f.holdAt(state.Migrate, "migrate")
		f.startController()
		defer f.kill()
		defer release()
		f.spec.Migration.Timeout, f.spec.Migration.OnTimeout = time.Minute, spec.PostCopy
		f.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		f.runningGuest()
		f.world.Inject(sim.Fault{Kind: sim.Tear, Host: "kvm1", Method: "Migrate", Times: 1})
		f.setMode(1, spec.ModeDrain)
		f.approve()
		await()
		f.renameInstances()
		f.approve()
		release()
		if first := <-record.freezes; !strings.Contains(first.Why, advise.Resolve(f.spec.Instances[0].Address)) {
			t.Errorf("%s is frozen because %s", first.Instance, first.Why)
		}
	})
}

// rename gives the volume, the network and the image of the fleet other names.
func (f *fleet) rename() {
	f.spec.Networks, f.spec.Images = slices.Clone(f.spec.Networks), slices.Clone(f.spec.Images)
	image := &f.spec.Images[len(f.spec.Images)-1]
	f.spec.Moved = []spec.Moved{
		{From: "volume.data", To: "volume.store"}, {From: "network.lan", To: "network.home"},
		{From: image.Address, To: "image.renamed"},
	}
	f.spec.Networks[0].Address, image.Address = "network.home", "image.renamed"
	f.spec.Volumes[0].Address = "volume.store[0]"
	in := &f.spec.Instances[0]
	in.Image, in.NICs, in.Attach = "image.renamed", []spec.NIC{{Network: "network.home"}},
		[]spec.Attach{{Volume: "volume.store[0]"}}
}

// TestRenamedWhatIsKept: cached images and what is in the trash follow renames, too.
func TestRenamedWhatIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		was, _ := f.vm(0)
		f.passDays(1) // notes the cached image
		f.wantInstances(0)
		f.apply()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.rename()
		f.spec.Instances, f.spec.Volumes = nil, nil
		f.spec.Hosts[0].Address = "host.first"
		f.spec.Moved = append(f.spec.Moved[1:], spec.Moved{From: "host.kvm1", To: "host.first"})
		f.apply()
		for _, image := range f.rec.State().Images.All() {
			if image.Host != "host.first" {
				t.Errorf("%s is on %s", image.Volume, image.Host)
			}
		}
		f.wantInstances(1)
		f.spec.Instances[0].Image, f.spec.Instances[0].NICs = "image.renamed", []spec.NIC{{Network: "network.home"}}
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
		f.apply()
		if now, _ := f.vm(0); now == nil || now.UUID != was.UUID {
			t.Errorf("%+v came back, want %s\n%s", now, was.UUID, f.dump())
		}
		f.checkPlanEmpty()
	})
}
