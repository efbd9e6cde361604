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
	l := newLab(t, 2, false)
	l.drv = undeclaredShareDriver{l.world}
	l.startController()
	l.wantInstances(2)
	l.setPower(power)
	l.apply()
	l.kill()
	before := l.files()
	if len(before) == 0 {
		t.Fatal("the guests have no disks")
	}
	bomb := newCrashPoint(k)
	l.opts.Trace = bomb.trace
	l.setMode(1, spec.ModeDrain)
	l.startController()
	ids := l.approve()
	ctx, cancel := context.WithCancel(t.Context())
	settled := make(chan error, 1)
	c := l.c
	go func() { settled <- c.AwaitOperations(ctx, ids) }()
	select {
	case <-bomb.reached:
		l.stop()
		bomb.disarm()
		cancel()
		<-settled
	case <-settled:
		cancel()
	}
	l.kill()
	l.opts.Trace = nil
	l.startController()
	defer l.kill()
	l.apply()
	l.apply()
	for file := range before {
		if !l.files()[file] {
			t.Errorf("killed at %q: %s is gone\n%s", bomb.where, file, l.dump())
		}
	}
	for _, v := range l.world.Truth().Violations {
		t.Errorf("violation: %+v", v)
	}
	for _, inst := range l.rec.State().Instances.All() {
		if inst.Phase != state.Active {
			t.Errorf("killed at %q: %s is %s: %s", bomb.where, inst.Address, inst.Phase, inst.Why)
		}
	}
}

// TestOldCopy repeatedly starts a controller on an outdated copy of the record. The hosts must stay unchanged.
func TestOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		l.wantInstances(2)
		l.apply()
		old := l.rec.State()
		l.kill()
		l.startController()
		l.wantInstances(4)
		l.apply()
		l.kill()
		l.rec = cluster.NewMemoryFrom(old, time.Now)
		l.wantInstances(6)
		for range 5 {
			l.startController()
			plan := l.plan()
			wanted := l.copySpec()
			_, err := l.c.Approve(t.Context(),
				planner.Approval{Spec: &wanted, Base: plan.Base, Digest: plan.Digest, Request: "req"})
			if !errors.Is(err, reconcile.ErrBlocked) {
				t.Errorf("an old copy approves: %v", err)
			}
			if err := l.c.Housekeeping(t.Context()); !errors.Is(err, reconcile.ErrOldCopy) {
				t.Errorf("an old copy tidies up: %v", err)
			}
			rest := l.startDriftController(driftcontrol.Options{})
			time.Sleep(10 * time.Minute)
			rest()
			l.kill()
		}
		if l.rec.State().Term != old.Term {
			t.Errorf("an old copy of epoch %d came to epoch %d by what was written into it",
				old.Term, l.rec.State().Term)
		}
		if l.runningTotal() != 4 {
			t.Errorf("%d guests run", l.runningTotal())
		}
		l.startController()
		defer l.kill()
		if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err != nil {
			t.Fatal(err)
		}
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 6 {
			t.Errorf("%d guests run after the takeover\n%s", l.runningTotal(), l.dump())
		}
	})
}

// TestTakeoverWithSilentHost rebuilds a lost record while one host is unreachable and another has a stale definition of
// its guest. The guest must not be started twice, and is recovered once all hosts have been read.
func TestTakeoverWithSilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		l.wantInstances(1)
		l.apply()
		l.kill()
		guest := l.world.Truth().Domains[0]
		if err := l.world.OpenDirect("kvm3").DefineDomain(t.Context(), guest.Definition); err != nil {
			t.Fatal(err)
		}
		l.world.SetCondition(guest.Host, sim.Cut)
		l.rec = cluster.NewMemory(state.Sim)
		l.startController()
		defer l.kill()
		wanted := l.copySpec()
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil {
			t.Error("a takeover without one of the hosts says nothing of it")
		}
		l.apply()
		if l.runningTotal() != 1 || len(l.world.Truth().Violations) > 0 {
			t.Fatalf("%v run, violations %+v\n%s", l.runningByHost(), l.world.Truth().Violations, l.dump())
		}
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Frozen {
			t.Fatalf("a guest that may run elsewhere is not frozen\n%s", l.dump())
		}
		l.world.SetCondition(guest.Host, sim.Up)
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		l.apply()
		if err := l.c.Housekeeping(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.checkPlanEmpty()
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Active ||
			l.hostName(in.Host) != guest.Host || l.runningTotal() != 1 {
			t.Errorf("%+v, running %v", in, l.runningByHost())
		}
	})
}

// TestTakeoverLeavesRoomForWhatItDidNotSee: an unreachable host's guests aren't recreated, and their addresses aren't
// reassigned, until the host is read, observed to be empty, or declared gone.
func TestTakeoverLeavesRoomForWhatItDidNotSee(t *testing.T) {
	for _, ends := range []string{"seen", "gone", "empty"} {
		t.Run(ends, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, false)
				l.startController()
				l.wantInstances(6)
				l.apply()
				l.kill()
				l.world.SetCondition("kvm2", sim.Cut)
				l.rec = cluster.NewMemory(state.Sim)
				l.startController()
				defer l.kill()
				l.wantInstances(9)
				wanted := l.copySpec()
				if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err == nil {
					t.Error("a takeover without one of the hosts says nothing of it")
				}
				l.apply()
				if unread := l.rec.State().Unread(); len(unread) != 1 || l.rec.State().Instances.Len() != 4 ||
					l.runningTotal() != 6 {
					t.Fatalf("%d hosts unread, %d instances, %d run\n%s",
						len(unread), l.rec.State().Instances.Len(), l.runningTotal(), l.dump())
				}
				var gone []spec.Address
				most := 9
				switch ends {
				case "gone":
					gone, most = []spec.Address{"host.kvm2"}, 11 // two are lost with the host
				case "empty":
					for _, d := range l.world.Truth().Domains {
						if d.Host == "kvm2" {
							behind := l.world.OpenDirect("kvm2")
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
					l.world.SetCondition("kvm2", sim.Up)
				}
				if ends != "empty" {
					if err := l.c.Takeover(t.Context(), &wanted, gone, "test"); err != nil {
						t.Fatal(err)
					}
				}
				l.apply()
				if unread := l.rec.State().Unread(); len(unread) != 0 || l.rec.State().Instances.Len() != 9 ||
					l.runningTotal() != most {
					t.Errorf("%d hosts unread, %d instances, %d run, want %d\n%s",
						len(unread), l.rec.State().Instances.Len(), l.runningTotal(), most, l.dump())
				}
			})
		})
	}
}

// TestGoneHostThatAnswers: a host that left the spec can't be declared gone while it still answers.
func TestGoneHostThatAnswers(t *testing.T) {
	for _, holds := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.startController()
			defer func() { l.kill() }()
			l.apply() // claims the hosts
			old := l.rec.State()
			l.setMode(1, spec.ModeDrain)
			if holds {
				l.wantInstances(1)
			}
			l.apply()
			l.setMode(1, spec.ModeActive)
			l.spec.Hosts = l.spec.Hosts[:1]
			l.kill()
			l.restore(old)
			wanted := l.copySpec()
			err := l.c.Takeover(t.Context(), &wanted, []spec.Address{"host.kvm2"}, "test")
			if (err != nil) != holds {
				t.Errorf("holds %t: %v", holds, err)
			}
			if n := len(l.rec.State().Unread()); n != l.runningTotal() {
				t.Errorf("holds %t: %d hosts are unread", holds, n)
			}
			if p := l.plan(); p.Summary.Create > 0 {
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
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				guest := l.world.Truth().Domains[0]
				there, other := l.world.OpenDirect(guest.Host), l.world.OpenDirect("kvm3")
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				check(there.DestroyDomain(t.Context(), guest.UUID))
				check(other.DefineDomain(t.Context(), guest.Definition))
				check(other.StartDomain(t.Context(), guest.UUID))
				l.apply()
				if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in.Phase != state.Frozen {
					t.Fatalf("not frozen\n%s", l.dump())
				}
				if survives != "other" {
					check(other.DestroyDomain(t.Context(), guest.UUID))
					check(other.UndefineDomain(t.Context(), guest.UUID))
				}
				if survives != "recorded" {
					check(there.UndefineDomain(t.Context(), guest.UUID))
				}
				check(l.c.Takeover(t.Context(), &l.spec, nil, "test"))
				l.apply()
				l.checkPlanEmpty()
				if l.runningTotal() != 1 {
					t.Errorf("%v run\n%s", l.runningByHost(), l.dump())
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
				l := newLab(t, 3, c.shared)
				l.startController()
				l.wantInstances(1)
				l.apply()
				l.kill()
				guest := l.world.Truth().Domains[0]
				var once sync.Once
				l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action != state.Migrate || step != "migrate" || when != operation.Before {
						return
					}
					once.Do(func() {
						there, third := l.world.OpenDirect(guest.Host), l.world.OpenDirect("kvm3")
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
				l.startController()
				defer l.kill()
				l.setMode(1, spec.ModeDrain)
				l.setMode(3, spec.ModeDrain) // it is to go to kvm2
				l.apply()
				l.setMode(3, spec.ModeActive)
				if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in.Phase != state.Frozen ||
					l.rec.State().Busy(in.Address) == nil {
					t.Fatalf("the migration is not stuck\n%s", l.dump())
				}
				err := l.c.Takeover(t.Context(), &l.spec, nil, "test")
				if !c.shared { // the copy at the destination may be the newer one
					if err == nil || !strings.Contains(err.Error(), "newest disk") || l.runningTotal() != 0 {
						t.Errorf("a takeover chose one of the disks: %v", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				l.apply()
				l.checkPlanEmpty()
				if l.runningTotal() != 1 {
					t.Errorf("%v run\n%s", l.runningByHost(), l.dump())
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
		change func(*lab)
	}{
		{"disks", func(l *lab) { l.wantInstances(2) }},
		{"define", func(l *lab) { l.wantInstances(2) }},
		{"start", func(l *lab) { l.wantInstances(2) }},
		{"cut", func(l *lab) { l.wantInstances(0) }},
		{"undefine", func(l *lab) { l.wantInstances(0) }},
		{"config-drive", func(l *lab) { l.wantInstances(0) }},
		{"prepare", func(l *lab) { l.setMode(1, spec.ModeDrain) }},
		{"clean", func(l *lab) { l.setMode(1, spec.ModeDrain) }},
	} {
		t.Run(c.step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.startController()
				l.wantInstances(1)
				l.apply()
				l.kill()
				var taken string
				var then sim.Truth
				l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if taken != "" || step != c.step || when != operation.Before {
						return
					}
					taken = l.hostName(op.From)
					if step == "prepare" || op.Action == state.Create {
						taken = l.hostName(op.To)
					}
					h := l.world.OpenDirect(taken)
					if err := h.ReleaseClaim(t.Context(), l.rec.State().ClusterID); err != nil {
						t.Error(err)
					}
					if err := h.SetClaim(t.Context(), hypervisor.Claim{Cluster: "0b8d4dc4-2c3b-4c0e-9b55-30b7f3f9a8a1",
						Fleet: "theirs", Epoch: 1}); err != nil {
						t.Error(err)
					}
					then = l.world.Truth()
				}
				l.startController()
				defer l.kill()
				c.change(l)
				l.apply()
				if taken == "" {
					t.Fatal("the step was not reached")
				}
				if before, after := of(then, taken), of(l.world.Truth(), taken); before != after {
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

// files are the paths of all files in shared pools.
func (l *lab) files() map[string]bool {
	files := map[string]bool{}
	for _, d := range l.world.Truth().Disks {
		files[d.Path] = true
	}
	return files
}
