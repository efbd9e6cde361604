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
		l := newLab(t, 2, true)
		l.startController()
		l.setMode(2, spec.ModeDrain)
		l.wantInstances(1)
		l.apply()
		in, _ := l.vm(0)
		l.kill()
		gone := make(chan struct{})
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == killed && when == operation.Before {
				l.stop()
				close(gone)
			}
		}
		l.startController()
		l.setMode(2, spec.ModeActive)
		l.setMode(1, spec.ModeDrain)
		l.approve()
		<-gone
		l.kill()
		arrived, renamed := make(chan struct{}), make(chan struct{})
		var once sync.Once
		var wasRevoking atomic.Bool // A move that has arrived is running again at its last steps.
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			wasRevoking.CompareAndSwap(false, op.Phase == state.Revoking)
			if op.Action == state.Migrate && wasRevoking.Load() && step == found && when == operation.After {
				once.Do(func() { close(arrived); <-renamed })
			}
		}
		// Fail the claim check, so that the move is undone.
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Host: "kvm1", Times: 1})
		// Fail the undo too, so that the operation stays revoking.
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetDomain", Host: "kvm2", Times: 1})
		l.startController()
		defer l.kill()
		<-arrived
		l.spec.Instances[0].Address = "instance.other[0]"
		l.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		l.approve()
		close(renamed)
		time.Sleep(time.Minute)
		var names []spec.Address
		for _, now := range l.rec.State().Instances.All() {
			if now.UUID == in.UUID {
				names = append(names, now.Address)
			}
			if now.Phase != state.Active {
				t.Errorf("%s is %s: %s", now.Address, now.Phase, now.Why)
			}
		}
		if len(names) != 1 || names[0] != "instance.other[0]" {
			t.Errorf("it is recorded as %v\n%s", names, l.dump())
		}
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 1 {
			t.Errorf("%d guests run\n%s", l.runningTotal(), l.dump())
		}
	})
}

// TestRenamedWhileAtWork: networks, images and volumes are renamed while running operations refer to them by their old
// names.
func TestRenamedWhileAtWork(t *testing.T) {
	for name, c := range map[string]struct {
		step string
		work func(*lab)
	}{
		"create":  {"start", (*lab).oneWithAVolume},
		"migrate": {"migrate", func(l *lab) { l.setMode(1, spec.ModeDrain) }},
		"rebuild": {"start", func(l *lab) { l.newImage() }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.spec.Pools = append(l.spec.Pools,
					spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store", Shared: true})
				at, renamed := make(chan struct{}), make(chan struct{})
				var once sync.Once
				armed := name == "create"
				l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if armed && op.Instance != "" && op.Volume == nil && step == c.step && when == operation.Before {
						once.Do(func() { close(at); <-renamed })
					}
				}
				l.startController()
				defer l.kill()
				if !armed {
					l.oneWithAVolume()
					l.applyOnFirst()
				}
				armed = true
				c.work(l)
				l.approve()
				<-at
				l.rename()
				l.approve()
				close(renamed)
				time.Sleep(time.Hour)
				if in, _ := l.vm(0); in.Image != "image.renamed" || in.NICs[0].Network != "network.home" {
					t.Errorf("the record has %s and %s", in.Image, in.NICs[0].Network)
				}
				l.checkConverged()
				l.checkVolumes()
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
				l := newLab(t, 3, s.shared)
				var armed, held atomic.Bool
				renamed := make(chan struct{})
				l.opts.Trace = func(op state.Operation, _ string, when operation.TracePoint) {
					if armed.Load() && op.Instance != "" && when == operation.After {
						held.Store(true)
						<-renamed
					}
				}
				l.startController()
				defer l.kill()
				release := sync.OnceFunc(func() { close(renamed) })
				defer release()
				s.setup(l)
				l.apply()
				s.change(l)
				armed.Store(true)
				ids := l.approve()
				time.Sleep(10 * time.Second)
				if !held.Load() && slices.ContainsFunc(ids, func(id string) bool {
					op, _ := l.rec.State().Operations.Get(id)
					return op.Instance != "" && op.Phase.Final()
				}) {
					t.Error("an operation has ended before the rename")
				}
				l.renameInstances()
				if l.plan().Blocked() == nil {
					l.approve()
				} else if !strings.Contains(s.name, "unshelve") { // That has two entries, so its rename must wait.
					t.Errorf("the rename is refused: %v", l.plan().Blocked())
				}
				release()
				time.Sleep(time.Hour)
				l.apply()
				l.checkConverged()
				if !strings.HasPrefix(s.name, "evacuate") { // The domains on a dead host keep their old stamps.
					l.checkVolumes()
				}
				l.checkBootDisks()
				if got := l.runningTotal(); got != s.guests {
					t.Errorf("%d guests run, want %d\n%s", got, s.guests, l.dump())
				}
			})
		})
	}
}

// holdAt makes an operation wait before a step, the first time that it gets there. It is called before the controller
// starts. await returns once an operation waits.
func (l *lab) holdAt(action state.Action, at string) (await, release func()) {
	reached, released := make(chan struct{}), make(chan struct{})
	var once sync.Once
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Action == action && step == at && when == operation.Before {
			once.Do(func() { close(reached); <-released })
		}
	}
	return func() { <-reached }, sync.OnceFunc(func() { close(released) })
}

func TestRebuildIsUndoneAfterARename(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		await, release := l.holdAt(state.Rebuild, "start")
		l.startController()
		defer l.kill()
		defer release()
		l.spec.Images[0].Properties = map[string]string{"hw_disk_bus": "scsi"}
		l.wantInstances(1)
		l.apply()
		was := l.world.Truth().Domains[0]
		l.newImage()
		l.approve()
		await()
		l.spec.Images = slices.Clone(l.spec.Images)
		l.spec.Moved = []spec.Moved{{From: l.spec.Images[0].Address, To: "image.former"}}
		l.spec.Images[0].Address = "image.former"
		l.renameInstances()
		l.approve()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
		release()
		time.Sleep(time.Hour)
		now := l.world.Truth().Domains[0]
		if !now.Power.Active() || !slices.Equal(now.Disks, was.Disks) || now.Definition.Properties["hw_disk_bus"] != "scsi" {
			t.Errorf("it is %s with %v and %v\n%s", now.Power, now.Disks, now.Definition.Properties, l.dump())
		}
	})
}

func TestResolveWaitsForTheOperationOfARenamedInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		await, release := l.holdAt(state.Migrate, "migrate")
		l.startController()
		defer l.kill()
		defer release()
		l.wantInstances(1)
		l.applyOnFirst()
		l.setMode(1, spec.ModeDrain)
		l.approve()
		await()
		l.renameInstances()
		l.approve()
		_, err := l.c.Resolve(t.Context(), wire.ResolveRequest{Address: string(l.spec.Instances[0].Address), Keep: "kvm1"})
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
		l := newLab(t, 2, true)
		record := freezeWatch{l.rec, make(chan *state.Freeze, 1)}
		l.record = record
		await, release := l.holdAt(state.Migrate, "migrate")
		l.startController()
		defer l.kill()
		defer release()
		l.spec.Migration.Timeout, l.spec.Migration.OnTimeout = time.Minute, spec.PostCopy
		l.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		l.runningGuest()
		l.world.Inject(sim.Fault{Kind: sim.Tear, Host: "kvm1", Method: "Migrate", Times: 1})
		l.setMode(1, spec.ModeDrain)
		l.approve()
		await()
		l.renameInstances()
		l.approve()
		release()
		if first := <-record.freezes; !strings.Contains(first.Why, advise.Resolve(l.spec.Instances[0].Address)) {
			t.Errorf("%s is frozen because %s", first.Instance, first.Why)
		}
	})
}

// renameInstances gives the block of each instance another name.
func (l *lab) renameInstances() {
	for i := range l.spec.Instances {
		in := &l.spec.Instances[i]
		block, _, _ := strings.Cut(string(in.Address), "[")
		m := spec.Moved{From: spec.Address(block), To: spec.Address(block + "_renamed")}
		in.Address = m.Now(in.Address)
		if !slices.Contains(l.spec.Moved, m) {
			l.spec.Moved = append(l.spec.Moved, m)
		}
	}
}

// oneWithAVolume declares one instance with a volume in a shared pool.
func (l *lab) oneWithAVolume() {
	l.wantInstances(1)
	l.volumes(1024, 0)
	l.spec.Volumes[0].Pool = "pool.store"
}

// rename gives the volume, the network and the image of the lab other names.
func (l *lab) rename() {
	l.spec.Networks, l.spec.Images = slices.Clone(l.spec.Networks), slices.Clone(l.spec.Images)
	image := &l.spec.Images[len(l.spec.Images)-1]
	l.spec.Moved = []spec.Moved{
		{From: "volume.data", To: "volume.store"}, {From: "network.lan", To: "network.home"},
		{From: image.Address, To: "image.renamed"},
	}
	l.spec.Networks[0].Address, image.Address = "network.home", "image.renamed"
	l.spec.Volumes[0].Address = "volume.store[0]"
	in := &l.spec.Instances[0]
	in.Image, in.NICs, in.Attach = "image.renamed", []spec.NIC{{Network: "network.home"}},
		[]spec.Attach{{Volume: "volume.store[0]"}}
}

// TestRenamedWhatIsKept: cached images and what is in the trash follow renames, too.
func TestRenamedWhatIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		was, _ := l.vm(0)
		l.passDays(1) // notes the cached image
		l.wantInstances(0)
		l.apply()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.rename()
		l.spec.Instances, l.spec.Volumes = nil, nil
		l.spec.Hosts[0].Address = "host.first"
		l.spec.Moved = append(l.spec.Moved[1:], spec.Moved{From: "host.kvm1", To: "host.first"})
		l.apply()
		for _, image := range l.rec.State().Images.All() {
			if image.Host != "host.first" {
				t.Errorf("%s is on %s", image.Volume, image.Host)
			}
		}
		l.wantInstances(1)
		l.spec.Instances[0].Image, l.spec.Instances[0].NICs = "image.renamed", []spec.NIC{{Network: "network.home"}}
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
		l.apply()
		if now, _ := l.vm(0); now == nil || now.UUID != was.UUID {
			t.Errorf("%+v came back, want %s\n%s", now, was.UUID, l.dump())
		}
		l.checkPlanEmpty()
	})
}
