package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// undeclaredShareDriver is a driver whose pools are all shared between hosts, whatever the spec declares.
type undeclaredShareDriver struct{ hypervisor.Driver }

func (d undeclaredShareDriver) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.Driver.Open(ctx, target)
	return undeclaredShareHost{h}, err
}

type undeclaredShareHost struct{ hypervisor.Host }

func share(p hypervisor.Pool) hypervisor.Pool { return hypervisor.Pool{Path: p.Path, Shared: true} }

func (m undeclaredShareHost) EnsurePool(ctx context.Context, p hypervisor.Pool) (hypervisor.PoolInfo, error) {
	return m.Host.EnsurePool(ctx, share(p))
}

func (m undeclaredShareHost) ListVolumes(ctx context.Context, p hypervisor.Pool) ([]hypervisor.Volume, error) {
	return m.Host.ListVolumes(ctx, share(p))
}

func (m undeclaredShareHost) SelectVolumes(
	ctx context.Context, p hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	return m.Host.SelectVolumes(ctx, share(p), describe)
}

func (m undeclaredShareHost) GetVolume(ctx context.Context, p hypervisor.Pool, name string) (hypervisor.Volume, error) {
	return m.Host.GetVolume(ctx, share(p), name)
}

func (m undeclaredShareHost) CreateVolume(
	ctx context.Context, p hypervisor.Pool, v hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	return m.Host.CreateVolume(ctx, share(p), v)
}

func (m undeclaredShareHost) UploadCompared(
	ctx context.Context, p hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return m.Host.UploadCompared(ctx, share(p), name, r, size, progress)
}

func (m undeclaredShareHost) UploadVolume(
	ctx context.Context, p hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return m.Host.UploadVolume(ctx, share(p), name, r, size, progress)
}

func (m undeclaredShareHost) DownloadVolume(
	ctx context.Context, p hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	return m.Host.DownloadVolume(ctx, share(p), name, w, progress)
}

func (m undeclaredShareHost) DeleteVolume(ctx context.Context, p hypervisor.Pool, name string) error {
	return m.Host.DeleteVolume(ctx, share(p), name)
}

// TestSharedButNotDeclared drains a host whose pool is mounted everywhere, though the spec calls it
// local, and kills the controller at each step of that. Nothing may be deleted: what looks like two
// copies is one file.
func TestSharedButNotDeclared(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		for k := range 8 {
			t.Run(fmt.Sprintf("%s/%d", power, k), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { drainUndeclared(t, power, k) })
			})
		}
	}
}

func drainUndeclared(t *testing.T, power spec.Power, k int) {
	f := newFleet(t, 2, false)
	f.drv = undeclaredShareDriver{f.world}
	f.startController()
	f.wantInstances(2)
	f.setPower(power)
	f.apply()
	f.kill()
	before := f.files()
	if len(before) == 0 {
		t.Fatal("the guests have no disks")
	}
	bomb := newCrashPoint(k)
	f.opts.Trace = bomb.trace
	f.setMode(1, spec.ModeDrain)
	f.startController()
	ids := f.approve()
	ctx, cancel := context.WithCancel(t.Context())
	settled := make(chan error, 1)
	c := f.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case <-bomb.reached:
		f.stop()
		bomb.disarm()
		cancel()
		<-settled
	case <-settled:
		cancel()
	}
	f.kill()
	f.opts.Trace = nil
	f.startController()
	defer f.kill()
	f.apply()
	f.apply()
	for file := range before {
		if !f.files()[file] {
			t.Errorf("killed at %q: %s is gone\n%s", bomb.where, file, f.dump())
		}
	}
	for _, v := range f.world.Truth().Violations {
		t.Errorf("violation: %+v", v)
	}
	for _, inst := range f.rec.State().Instances.All() {
		if inst.Phase != state.Active {
			t.Errorf("killed at %q: %s is %s: %s", bomb.where, inst.Address, inst.Phase, inst.Why)
		}
	}
}

// TestOldCopy repeatedly starts a controller on an outdated copy of the record. The hosts must stay unchanged.
func TestOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		f.wantInstances(2)
		f.apply()
		old := f.rec.State()
		f.kill()
		f.startController()
		f.wantInstances(4)
		f.apply()
		f.kill()
		f.rec = cluster.NewMemoryFrom(old, time.Now)
		f.wantInstances(6)
		for range 5 {
			f.startController()
			plan := f.plan()
			wanted := f.copySpec()
			_, err := f.c.Approve(t.Context(),
				planner.Approval{Spec: &wanted, Base: plan.Base, Digest: plan.Digest, Request: "req"})
			if !errors.Is(err, reconcile.ErrBlocked) {
				t.Errorf("an old copy approves: %v", err)
			}
			if err := f.c.Housekeeping(t.Context()); !errors.Is(err, reconcile.ErrOldCopy) {
				t.Errorf("an old copy tidies up: %v", err)
			}
			rest := f.startDriftController(driftcontrol.Options{})
			time.Sleep(10 * time.Minute)
			rest()
			f.kill()
		}
		if f.rec.State().Term != old.Term {
			t.Errorf("an old copy of epoch %d came to epoch %d by what was written into it",
				old.Term, f.rec.State().Term)
		}
		if f.runningTotal() != 4 {
			t.Errorf("%d guests run", f.runningTotal())
		}
		f.startController()
		defer f.kill()
		if err := f.c.Takeover(t.Context(), &f.spec, nil, "test"); err != nil {
			t.Fatal(err)
		}
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 6 {
			t.Errorf("%d guests run after the takeover\n%s", f.runningTotal(), f.dump())
		}
	})
}

// TestTakeoverWithSilentHost rebuilds a lost record while one host is unreachable and another has a stale definition of
// its guest. The guest must not be started twice, and is recovered once all hosts have been read.
func TestTakeoverWithSilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		f.wantInstances(1)
		f.apply()
		f.kill()
		guest := f.world.Truth().Domains[0]
		if err := f.world.OpenDirect("kvm3").DefineDomain(t.Context(), guest.Definition); err != nil {
			t.Fatal(err)
		}
		f.world.SetCondition(guest.Host, sim.Cut)
		f.rec = cluster.NewMemory(state.Sim)
		f.startController()
		defer f.kill()
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil {
			t.Error("a takeover without one of the hosts says nothing of it")
		}
		f.apply()
		if f.runningTotal() != 1 || len(f.world.Truth().Violations) > 0 {
			t.Fatalf("%v run, violations %+v\n%s", f.runningByHost(), f.world.Truth().Violations, f.dump())
		}
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Frozen {
			t.Fatalf("a guest that may run elsewhere is not frozen\n%s", f.dump())
		}
		f.world.SetCondition(guest.Host, sim.Up)
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		f.apply()
		if err := f.c.Housekeeping(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.checkPlanEmpty()
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Active ||
			f.hostName(in.Host) != guest.Host || f.runningTotal() != 1 {
			t.Errorf("%+v, running %v", in, f.runningByHost())
		}
	})
}

// TestTakeoverLeavesRoomForWhatItDidNotSee: an unreachable host's guests aren't recreated, and their addresses aren't
// reassigned, until the host is read, observed to be empty, or declared gone.
func TestTakeoverLeavesRoomForWhatItDidNotSee(t *testing.T) {
	for _, ends := range []string{"seen", "gone", "empty"} {
		t.Run(ends, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, false)
				f.startController()
				f.wantInstances(6)
				f.apply()
				f.kill()
				f.world.SetCondition("kvm2", sim.Cut)
				f.rec = cluster.NewMemory(state.Sim)
				f.startController()
				defer f.kill()
				f.wantInstances(9)
				wanted := f.copySpec()
				if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil {
					t.Error("a takeover without one of the hosts says nothing of it")
				}
				f.apply()
				if unread := f.rec.State().Unread(); len(unread) != 1 || f.rec.State().Instances.Len() != 4 ||
					f.runningTotal() != 6 {
					t.Fatalf("%d hosts unread, %d instances, %d run\n%s",
						len(unread), f.rec.State().Instances.Len(), f.runningTotal(), f.dump())
				}
				var gone []spec.Address
				most := 9
				switch ends {
				case "gone":
					gone, most = []spec.Address{"host.kvm2"}, 11 // two are lost with the host
				case "empty":
					for _, d := range f.world.Truth().Domains {
						if d.Host == "kvm2" {
							behind := f.world.OpenDirect("kvm2")
							if err := errors.Join(behind.DestroyDomain(t.Context(), d.UUID),
								behind.UndefineDomain(t.Context(), d.UUID),
								behind.ReleaseClaim(t.Context(), d.Definition.Stamp.Cluster)); err != nil &&
								!errors.Is(err, hypervisor.ErrNotFound) {
								t.Fatal(err)
							}
						}
					}
				}
				if ends != "gone" {
					f.world.SetCondition("kvm2", sim.Up)
				}
				if ends != "empty" {
					if err := f.c.Takeover(t.Context(), &wanted, gone, "test"); err != nil {
						t.Fatal(err)
					}
				}
				f.apply()
				if unread := f.rec.State().Unread(); len(unread) != 0 || f.rec.State().Instances.Len() != 9 ||
					f.runningTotal() != most {
					t.Errorf("%d hosts unread, %d instances, %d run, want %d\n%s",
						len(unread), f.rec.State().Instances.Len(), f.runningTotal(), most, f.dump())
				}
			})
		})
	}
}

// TestGoneHostThatAnswers: a host that left the spec can't be declared gone while it still answers.
func TestGoneHostThatAnswers(t *testing.T) {
	for _, holds := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.startController()
			defer func() { f.kill() }()
			f.apply() // claims the hosts
			old := f.rec.State()
			f.setMode(1, spec.ModeDrain)
			if holds {
				f.wantInstances(1)
			}
			f.apply()
			f.setMode(1, spec.ModeActive)
			f.spec.Hosts = f.spec.Hosts[:1]
			f.kill()
			f.restore(old)
			wanted := f.copySpec()
			err := f.c.Takeover(t.Context(), &wanted, []spec.Address{"host.kvm2"}, "test")
			if (err != nil) != holds {
				t.Errorf("holds %t: %v", holds, err)
			}
			if n := len(f.rec.State().Unread()); n != f.runningTotal() {
				t.Errorf("holds %t: %d hosts are unread", holds, n)
			}
			if p := f.plan(); p.Summary.Create > 0 {
				t.Errorf("holds %t: made a second time: %+v", holds, p.Operations)
			}
		})
	}
}

// TestTakeoverThaws: an instance that was frozen because it ran twice is not frozen for good.
func TestTakeoverThaws(t *testing.T) {
	for _, survives := range []string{"recorded", "other", "none"} {
		t.Run(survives, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				guest := f.world.Truth().Domains[0]
				there, other := f.world.OpenDirect(guest.Host), f.world.OpenDirect("kvm3")
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				check(there.DestroyDomain(t.Context(), guest.UUID))
				check(other.DefineDomain(t.Context(), guest.Definition))
				check(other.StartDomain(t.Context(), guest.UUID))
				f.apply()
				if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in.Phase != state.Frozen {
					t.Fatalf("not frozen\n%s", f.dump())
				}
				if survives != "other" {
					check(other.DestroyDomain(t.Context(), guest.UUID))
					check(other.UndefineDomain(t.Context(), guest.UUID))
				}
				if survives != "recorded" {
					check(there.UndefineDomain(t.Context(), guest.UUID))
				}
				check(f.c.Takeover(t.Context(), &f.spec, nil, "test"))
				f.apply()
				f.checkPlanEmpty()
				if f.runningTotal() != 1 {
					t.Errorf("%v run\n%s", f.runningByHost(), f.dump())
				}
			})
		})
	}
}

// TestTakeoverEndsAStuckMove: a migrating guest is moved to a third host by hand, or removed. The migration would
// search for it forever, but a takeover ends it.
func TestTakeoverEndsAStuckMove(t *testing.T) {
	for _, c := range []struct{ survives, shared bool }{{true, true}, {false, true}, {false, false}} {
		t.Run(fmt.Sprintf("survives=%t,shared=%t", c.survives, c.shared), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, c.shared)
				f.startController()
				f.wantInstances(1)
				f.apply()
				f.kill()
				guest := f.world.Truth().Domains[0]
				var once sync.Once
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action != state.Migrate || step != "migrate" || when != operation.Before {
						return
					}
					once.Do(func() {
						there, third := f.world.OpenDirect(guest.Host), f.world.OpenDirect("kvm3")
						err := errors.Join(there.DestroyDomain(t.Context(), guest.UUID),
							there.UndefineDomain(t.Context(), guest.UUID))
						if c.survives {
							err = errors.Join(err, third.DefineDomain(t.Context(), guest.Definition),
								third.StartDomain(t.Context(), guest.UUID))
						}
						if err != nil {
							t.Error(err)
						}
					})
				}
				f.startController()
				defer f.kill()
				f.setMode(1, spec.ModeDrain)
				f.setMode(3, spec.ModeDrain) // it is to go to kvm2
				f.apply()
				f.setMode(3, spec.ModeActive)
				if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in.Phase != state.Frozen ||
					f.rec.State().Busy(in.Address) == nil {
					t.Fatalf("the migration is not stuck\n%s", f.dump())
				}
				err := f.c.Takeover(t.Context(), &f.spec, nil, "test")
				if !c.shared { // the copy at the destination may be the newer one
					if err == nil || !strings.Contains(err.Error(), "newest disk") || f.runningTotal() != 0 {
						t.Errorf("a takeover chose one of the disks: %v", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				f.apply()
				f.checkPlanEmpty()
				if f.runningTotal() != 1 {
					t.Errorf("%v run\n%s", f.runningByHost(), f.dump())
				}
			})
		})
	}
}

// TestClaimLostMeanwhile lets another cluster take a host over in the middle of an operation: from then on
// nothing is defined, started, undefined or deleted there.
func TestClaimLostMeanwhile(t *testing.T) {
	for _, c := range []struct {
		step   string
		change func(*fleet)
	}{
		{"disks", func(f *fleet) { f.wantInstances(2) }},
		{"define", func(f *fleet) { f.wantInstances(2) }},
		{"start", func(f *fleet) { f.wantInstances(2) }},
		{"cut", func(f *fleet) { f.wantInstances(0) }},
		{"undefine", func(f *fleet) { f.wantInstances(0) }},
		{"config-drive", func(f *fleet) { f.wantInstances(0) }},
		{"prepare", func(f *fleet) { f.setMode(1, spec.ModeDrain) }},
		{"clean", func(f *fleet) { f.setMode(1, spec.ModeDrain) }},
	} {
		t.Run(c.step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.startController()
				f.wantInstances(1)
				f.apply()
				f.kill()
				var taken string
				var then sim.Truth
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if taken != "" || step != c.step || when != operation.Before {
						return
					}
					taken = f.hostName(op.From)
					if step == "prepare" || op.Action == state.Create {
						taken = f.hostName(op.To)
					}
					h := f.world.OpenDirect(taken)
					if err := h.ReleaseClaim(t.Context(), f.rec.State().ClusterID); err != nil {
						t.Error(err)
					}
					if err := h.SetClaim(t.Context(), hypervisor.Claim{Cluster: "0b8d4dc4-2c3b-4c0e-9b55-30b7f3f9a8a1",
						Fleet: "theirs", Epoch: 1}); err != nil {
						t.Error(err)
					}
					then = f.world.Truth()
				}
				f.startController()
				defer f.kill()
				c.change(f)
				f.apply()
				if taken == "" {
					t.Fatal("the step was not reached")
				}
				if before, after := of(then, taken), of(f.world.Truth(), taken); before != after {
					t.Errorf("%s was changed:\n%s\nis now:\n%s", taken, before, after)
				}
			})
		})
	}
}

// of describes the contents of one host.
func of(truth sim.Truth, host string) string {
	var b strings.Builder
	for _, d := range truth.Domains {
		if d.Host == host {
			fmt.Fprintln(&b, d.Name, d.Power, d.Stamp)
		}
	}
	for _, d := range truth.Disks {
		if d.Host == host {
			fmt.Fprintln(&b, d.Path)
		}
	}
	return b.String()
}
