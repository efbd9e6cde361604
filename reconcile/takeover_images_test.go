package reconcile_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// noPools makes the spec use the hosts' default pools.
func (f *fleet) noPools() {
	f.spec.Pools = nil
	for i := range f.spec.Instances {
		f.spec.Instances[i].Pool = ""
	}
	for i := range f.spec.Volumes {
		f.spec.Volumes[i].Pool = ""
	}
}

// TestTakeoverFindsImages: a takeover recovers snapshots and shelved instances unchanged from their images in pools,
// and instances can boot from them.
func TestTakeoverFindsImages(t *testing.T) {
	for name, shared := range map[string]bool{"shared pool": true, "local pools": false, "default pools": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, shared)
				f.startController()
				f.wantInstances(3)
				f.volumes(1024, 0, 1)
				f.spec.Volumes = append(f.spec.Volumes,
					spec.Volume{Address: "volume.spare", Name: "spare", Size: 2048, Pool: "pool.vms"})
				if name == "default pools" {
					f.noPools()
				}
				f.apply()
				ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]", Name: "golden"})(f)
				f.apply()
				f.spec.Instances[1].State = spec.Shelved
				f.apply()
				f.passDays(2) // the disks that it had are deleted
				before := f.rec.State()
				f.loseRecord()
				defer func() { f.kill() }()
				if shared { // libvirt knows of a pool where a disk was made in it
					if err := f.world.Do("fail kvm1 ListVolumes err=notfound"); err != nil {
						t.Fatal(err)
					}
				}
				if left := f.takeover(); len(left) > 0 {
					t.Errorf("left alone: %q", left)
				}
				f.world.ClearFaults("")
				now := f.rec.State()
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
				f.apply()
				f.checkConverged()
				f.spec.Instances[1].State = spec.Running
				f.apply()
				f.checkConverged()
				if f.runningTotal() != 3 {
					t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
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
	tier.Of(t, tier.All)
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
	f := newFleet(t, 3, s.shared)
	f.startController()
	s.setup(f)
	f.apply()
	f.kill()
	was := lives(f.rec.State())
	bomb := newCrashPoint(k)
	f.opts.Trace = bomb.trace
	s.change(f)
	f.startController()
	ids := f.approve()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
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
	}
	f.opts.Trace = nil
	f.loseRecord()
	defer func() { f.kill() }()
	f.takeover()
	f.apply()
	f.apply()
	f.checkNoViolations()
	f.checkNothingToDo()
	if now := lives(f.rec.State()); !maps.Equal(was, now) || f.runningTotal() != s.guests {
		t.Errorf("killed at %s: there were %v and are %v, %d run\n%s", bomb.where, was, now, f.runningTotal(), f.dump())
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
