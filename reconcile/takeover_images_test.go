package reconcile_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// loseRecord begins with a new record, which knows nothing.
func (l *lab) loseRecord() {
	l.t.Helper()
	l.kill()
	l.rec = cluster.NewMemory(state.Sim)
	l.startController()
}

// takeover runs a takeover and returns its messages about files that it left alone.
func (l *lab) takeover(gone ...spec.Address) []string {
	l.t.Helper()
	wanted, before := l.copySpec(), l.rec.State().LastEvent
	if err := l.c.Takeover(l.t.Context(), &wanted, gone, "test"); err != nil {
		l.t.Fatalf("%v\n%s", err, l.dump())
	}
	var left []string
	for e := range l.rec.State().EventsAfter(before) {
		if e.Kind == state.NoteLeft {
			left = append(left, e.Message)
		}
	}
	return left
}

// noPools makes the spec use the hosts' default pools.
func (l *lab) noPools() {
	l.spec.Pools = nil
	for i := range l.spec.Instances {
		l.spec.Instances[i].Pool = ""
	}
	for i := range l.spec.Volumes {
		l.spec.Volumes[i].Pool = ""
	}
}

// TestTakeoverFindsImages: a takeover recovers snapshots and shelved instances unchanged from their images in pools,
// and instances can boot from them.
func TestTakeoverFindsImages(t *testing.T) {
	for name, shared := range map[string]bool{"shared pool": true, "local pools": false, "default pools": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, shared)
				l.startController()
				l.wantInstances(3)
				l.volumes(1024, 0, 1)
				l.spec.Volumes = append(l.spec.Volumes,
					spec.Volume{Address: "volume.spare", Name: "spare", Size: 2048, Pool: "pool.vms"})
				if name == "default pools" {
					l.noPools()
				}
				l.apply()
				ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "golden"})(l)
				l.apply()
				l.spec.Instances[1].State = spec.Shelved
				l.apply()
				l.passDays(2) // the disks that it had are deleted
				before := l.rec.State()
				l.loseRecord()
				defer func() { l.kill() }()
				if shared { // libvirt knows of a pool where a disk was made in it
					if err := l.world.Do("fail kvm1 ListVolumes err=notfound"); err != nil {
						t.Fatal(err)
					}
				}
				if left := l.takeover(); len(left) > 0 {
					t.Errorf("left alone: %q", left)
				}
				l.world.ClearFaults("")
				now := l.rec.State()
				was, _ := before.Shelved.Get("instance.vm[1]")
				is, ok := now.Shelved.Get("instance.vm[1]")
				if !ok || is.Instance.UUID != was.Instance.UUID || !slices.Equal(is.Instance.NICs, was.Instance.NICs) ||
					!slices.Equal(is.Images, was.Images) || is.Host != was.Host && !shared {
					t.Fatalf("it was shelved as %+v, and is found as %+v", was, is)
				}
				had, _ := before.Snapshots.Get("snapshot.golden")
				if has, ok := now.Snapshots.Get("snapshot.golden"); !ok || has.Disk != had.Disk ||
					has.Digest != had.Digest || has.At.Sub(had.At).Abs() > 1e10 {
					t.Errorf("the snapshot was %+v, and is found as %+v", had, has)
				}
				if was, is := lives(before), lives(now); !maps.Equal(was, is) {
					t.Errorf("there were %v, and are %v", was, is)
				}
				l.apply()
				l.checkConverged()
				l.spec.Instances[1].State = spec.Running
				l.apply()
				l.checkConverged()
				if l.runningTotal() != 3 {
					t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
				}
			})
		})
	}
}

// TestRecordLostWhileShelving kills the controller and loses the record at each step of shelving and unshelving. The
// hosts and pools must suffice to recover: no guest boots from an older or empty disk, and none runs twice.
//
//tier:race all
func TestRecordLostWhileShelving(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, s := range shelving {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			n := 0
			for reached := true; reached && !t.Failed(); n += stepsApart(t, 7) {
				synctest.Test(t, func(t *testing.T) { reached = loseAt(t, s, n) })
			}
			if n < 5 {
				t.Errorf("killed %d times only", n-1)
			}
		})
	}
}

func loseAt(t *testing.T, s scenario, k int) bool {
	l := newLab(t, 3, s.shared)
	l.startController()
	s.setup(l)
	l.apply()
	l.kill()
	was := lives(l.rec.State())
	bomb := newCrashPoint(k)
	l.opts.Trace = bomb.trace
	s.change(l)
	l.startController()
	ids := l.approve()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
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
	}
	l.opts.Trace = nil
	l.loseRecord()
	defer func() { l.kill() }()
	l.takeover()
	l.apply()
	l.apply()
	l.checkNoViolations()
	l.checkNothingToDo()
	if now := lives(l.rec.State()); !maps.Equal(was, now) || l.runningTotal() != s.guests {
		t.Errorf("killed at %s: there were %v and are %v, %d run\n%s", bomb.where, was, now, l.runningTotal(), l.dump())
	}
	return bomb.where != ""
}

// lives returns the UUIDs of all instances, on hosts or shelved, and of volumes, by their address.
func lives(st state.State) map[string]string {
	uuids := map[string]string{}
	for a, in := range st.Instances.All() {
		uuids[a] = in.UUID
	}
	for a, s := range st.Shelved.All() {
		uuids[a] = s.Instance.UUID
	}
	for a, v := range st.Volumes.All() {
		uuids[a] = v.UUID
	}
	return uuids
}

// checkNothingToDo fails unless nothing is left to do. Files that only the lost record knew are left.
func (l *lab) checkNothingToDo() {
	l.t.Helper()
	if p := l.plan(); !p.Empty() || len(p.Errors) > 0 {
		l.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
}
