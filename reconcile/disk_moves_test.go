package reconcile_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func withLoneVolume(f *fleet) {
	withOtherPool(spec.Running)(f)
	f.spec.Instances[0].Attach = nil
}

// withAdoptedOverlay adopts stranger(1), whose root disk stands on a file that is not novaplan's.
func withAdoptedOverlay(power spec.Power) func(*fleet) {
	return func(f *fleet) {
		def := stranger(1)
		f.plan()
		h, pool := f.world.OpenDirect("kvm1"), f.poolOfFile(def.Disks[0].Path)
		_, err := h.EnsurePool(f.t.Context(), pool)
		f.must(err)
		base, err := h.CreateVolume(f.t.Context(), pool,
			hypervisor.VolumeSpec{Name: "golden-image.qcow2", Format: "qcow2", Bytes: 10 << 30})
		f.must(err)
		_, err = h.CreateVolume(f.t.Context(), pool, hypervisor.VolumeSpec{
			Name: path.Base(def.Disks[0].Path), Format: "qcow2", Bytes: 10 << 30, BackingPath: base.Path,
			BackingFormat: "qcow2",
		})
		f.must(err)
		for _, d := range def.Disks[1:] { // They are streamed, so they are small.
			_, err = h.EnsurePool(f.t.Context(), f.poolOfFile(d.Path))
			f.must(err)
			_, err = h.CreateVolume(f.t.Context(), f.poolOfFile(d.Path),
				hypervisor.VolumeSpec{Name: path.Base(d.Path), Format: "raw", Bytes: 4096})
			f.must(err)
		}
		f.wantAdopted(def)
		f.must(h.SetAutostart(f.t.Context(), def.UUID, true))
		f.apply()
		f.setPower(power)
	}
}

func TestAdoptedGuestMovesAndComesBack(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		inFleet(t, func(t *testing.T, f *fleet) {
			withAdoptedOverlay(power)(f)
			f.apply()
			before, files := f.domainOf(stranger(1)), f.filesOn("kvm1")
			drainFirst(f)
			f.apply()
			f.checkConverged()
			if d := f.domainOf(stranger(1)); d.Host != "kvm2" || d.Autostart || !slices.Equal(d.Disks, before.Disks) {
				t.Fatalf("%s: after the drain it is %+v", power, d)
			}
			if got := f.filesOn("kvm1"); !slices.Equal(got, files) || f.rec.State().Trash.Len() != 2 {
				t.Errorf("%s: the source has %v, had %v; %d entries in the trash", power, got, files,
					f.rec.State().Trash.Len())
			}
			f.setMode(1, spec.ModeActive)
			f.setMode(2, spec.ModeDrain)
			f.apply()
			f.passDays(2)
			f.checkConverged()
			d := f.domainOf(stranger(1))
			want := append(slices.Clone(d.Disks), "/srv/vms/golden-image.qcow2")
			slices.Sort(want)
			if got := f.filesOn("kvm1"); d.Host != "kvm1" || !slices.Equal(got, want) {
				t.Errorf("%s: back on %s with the files %v, want %v", power, d.Host, got, want)
			}
			if got := f.filesOn("kvm2"); !slices.Equal(got, []string{"/iso/images.iso"}) {
				t.Errorf("%s: the host that it has left keeps %v", power, got)
			}
		})
	}
}

func TestFilesOfOthersAtTheDestinationAreLeftAlone(t *testing.T) {
	for file, want := range map[string]string{
		"/data/old1.img": "has a file /data/old1.img already", "/iso/images.iso": "has another file /iso/images.iso",
	} {
		inFleet(t, func(t *testing.T, f *fleet) {
			withAdoptedOverlay(spec.Running)(f)
			h := f.world.OpenDirect("kvm2")
			_, err := h.EnsurePool(t.Context(), f.poolOfFile(file))
			f.must(err)
			_, err = h.CreateVolume(t.Context(), f.poolOfFile(file),
				hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: 512})
			f.must(err)
			drainFirst(f)
			refusal := fmt.Sprint(f.plan().Errors)
			if got := f.filesOn("kvm2"); !strings.Contains(refusal, want) || !slices.Equal(got, []string{file}) {
				t.Errorf("the destination has %v, want only %s; the plan says %s", got, file, refusal)
			}
			if d := f.domainOf(stranger(1)); d.Host != "kvm1" || !d.Autostart {
				t.Errorf("the guest is %+v", d)
			}
		})
	}
}

func TestFailedMoveOfAdoptedGuestLeavesNoTrace(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Running)(f)
		before := f.domainOf(stranger(1))
		f.world.Inject(sim.Fault{Kind: sim.Break, Host: "kvm1", Method: "Migrate"})
		drainFirst(f)
		f.apply()
		if d, got := f.domainOf(stranger(1)), f.filesOn("kvm2"); d.Host != "kvm1" || !d.Autostart || len(got) != 1 {
			t.Fatalf("the guest is %+v, and the destination has %v\n%s", d, got, f.dump())
		}
		f.world.ClearFaults("*")
		f.apply()
		if d := f.domainOf(stranger(1)); d.Host != "kvm2" || !slices.Equal(d.Disks, before.Disks) {
			t.Errorf("at the second try it is %+v\n%s", d, f.dump())
		}
	})
}

func TestPoolOfAdoptedGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Running)(f)
		f.checkConverged()
		f.spec.Instances[0].Pool = "pool.vms"
		f.apply()
		f.checkConverged()
		var folders []string
		for _, d := range f.domainOf(stranger(1)).Definition.Disks {
			folders = append(folders, path.Dir(d.Path))
		}
		if got := fmt.Sprint(folders); got != "[/srv/vms /srv/vms /iso]" || !f.fileIsThere("/data/old1.img") {
			t.Errorf("its disks are in %s, and the host has %v", got, f.filesOn("kvm1"))
		}
	})
}

func TestHostCopiesSparseRawDiskOfStoppedGuest(t *testing.T) {
	for _, kind := range []sim.FaultKind{sim.Lose, sim.Drop} {
		inFleet(t, func(t *testing.T, f *fleet) {
			def := stranger(1)
			def.Disks = []hypervisor.Disk{{Path: "/data/old1.img", Format: "raw", Role: hypervisor.DiskRoot}}
			f.wantAdopted(def)
			f.apply()
			f.setPower(spec.Stopped)
			f.apply()
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DownloadVolume"})
			f.world.Inject(sim.Fault{Kind: kind, Method: "SendVolume", Times: 1})
			f.spec.Instances[0].Pool = "pool.vms"
			f.apply()
			f.checkConverged()
			if d := f.domainOf(def).Definition.Disks[0]; path.Dir(d.Path) != "/srv/vms" || d.Format != "raw" {
				t.Errorf("its disk is %+v", d)
			}
		})
	}
}

func TestLocalVolumeFollowsItsNextInstance(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(2)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		f.volumes(1024, 0)
		f.apply()
		f.volumes(2048, 1)
		f.apply()
		f.passDays(2)
		f.checkConverged()
		f.checkVolumes()
		if n := f.rec.State().Trash.Len(); n > 0 {
			t.Errorf("%d entries stay in the trash", n)
		}
	})
}

// TestGuestGoesOffWhileItsDisksMove: before the pivot is sent the old file is current, and after it is answered the new
// one. In between only a person can tell.
func TestGuestGoesOffWhileItsDisksMove(t *testing.T) {
	for method, frozen := range map[string]bool{"MirrorDisk": false, "PivotDisk": true, "RepointDisks": false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.startController()
			withOtherPool(spec.Running)(f)
			f.kill()
			f.spec.Volumes[0].Pool = "pool.vms"
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: method, Err: hypervisor.ErrUnknown})
			f.startController()
			defer f.kill()
			f.apply()
			f.world.ClearFaults("*")
			guest := f.world.Truth().Domains[0]
			f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), guest.UUID))
			time.Sleep(time.Hour) // A parked operation is tried again by then.
			f.apply()
			if in, _ := f.vm(0); (in.Phase == state.Frozen) != frozen ||
				frozen && !strings.Contains(in.Why, "is off and may have been written") {
				t.Fatalf("without an answer to %s:\n%s", method, f.dump())
			}
			if frozen {
				f.must(f.world.OpenDirect("kvm1").StartDomain(t.Context(), guest.UUID))
				time.Sleep(time.Hour)
			}
			f.checkPlanEmpty()
			f.checkVolumes()
		})
	}
}

// TestGuestGoesOffWhileItsConfigDriveMoves: both files are the same, so nobody has to tell which is current.
func TestGuestGoesOffWhileItsConfigDriveMoves(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
		f.wantInstances(1)
		f.applyOnFirst()
		// The config drive is the first to switch.
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "PivotDisk", Err: hypervisor.ErrUnknown})
		f.spec.Instances[0].Pool = "pool.other"
		f.apply()
		f.world.ClearFaults("*")
		guest := f.world.Truth().Domains[0]
		if strings.HasPrefix(guest.Disks[1], "/srv/other") {
			t.Fatalf("it has %v", guest.Disks)
		}
		f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), guest.UUID))
		time.Sleep(time.Hour)
		f.apply()
		f.checkPlanEmpty()
	})
}

// TestHostDiesWhileDisksMove: the evacuated guest gets the files that it was last writing to.
func TestHostDiesWhileDisksMove(t *testing.T) {
	for step, folder := range map[string]string{"decided": "/srv/vms", "stamp": "/srv/other"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.spec.Pools = append(f.spec.Pools,
				spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: true})
			f.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
				if op.Action == state.MoveDisks && op.From == "host.kvm1" && at == step && when == operation.Before {
					f.world.SetCondition("kvm1", sim.Down)
				}
			}
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			f.spec.Instances[0].Pool = "pool.other"
			f.apply()
			f.setMode(1, spec.ModeFenced)
			f.apply()
			if in, _ := f.vm(0); in.Pool.Path != folder || path.Dir(in.Disks[0].Path) != folder {
				t.Errorf("died before %q: its disks are %+v in %v\n%s", step, in.Disks, in.Pool, f.dump())
			}
			f.apply()
			f.apply()
			if in, _ := f.vm(0); f.runningByHost()["kvm2"] != 1 || in.Pool.Path != "/srv/other" ||
				len(f.world.Truth().Violations) > 0 {
				t.Errorf("died before %q: %+v\n%s", step, f.world.Truth().Violations, f.dump())
			}
		})
	}
}

// TestRebuildWithDisksInAnotherPool: a move between pools that its host didn't survive leaves such disks.
func TestRebuildWithDisksInAnotherPool(t *testing.T) {
	for action, change := range map[string]func(*fleet){
		"in place":  func(f *fleet) { f.asks = []plan.Ask{{Action: plan.AskRebuild, Instance: f.only().Address}} },
		"elsewhere": func(f *fleet) { f.world.SetCondition("kvm1", sim.Down); f.setMode(1, spec.ModeFenced) },
	} {
		t.Run(action, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.expendable()
				f.applyOnFirst()
				f.recordInOtherPool()
				before := f.only()
				change(f)
				f.apply()
				now := f.only()
				if now.Disks[0].Path == before.Disks[0].Path || f.runningByHost()[f.hostName(now.Host)] != 1 {
					t.Fatalf("it doesn't run on a new disk\n%s", f.dump())
				}
				if drive := before.Disks[1].Path; slices.Contains(f.filesOn(f.hostName(now.Host)), drive) {
					t.Errorf("the old config drive %s is left", drive)
				}
			})
		})
	}
}

// recordInOtherPool gives the only instance another pool in the spec and the record, and leaves its disks as they are.
func (f *fleet) recordInOtherPool() {
	f.spec.Pools = append(f.spec.Pools,
		spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
	f.apply()
	f.kill()
	st, in := f.rec.State(), *f.only()
	in.Disks = slices.Clone(in.Disks)
	for i := range in.Disks {
		in.Disks[i].Pool = in.Pool
	}
	in.Pool.Path, f.spec.Instances[0].Pool = "/srv/other", "pool.other"
	st.Instances = st.Instances.With(string(in.Address), &in)
	f.useOldRecord(st)
	f.startController()
}

// A second copy would leave the first for a late call to put into the definition, where the guest could write to it.
func TestNextLeaderSwitchesAStoppedGuestToTheSameCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		withOtherPool(spec.Stopped)(f)
		f.spec.Volumes[0].Pool = "pool.vms"
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "RepointDisks"})
		f.tryToApply(time.Minute)
		f.kill()
		offered := f.files()
		f.world.ClearFaults("*")
		f.startController()
		defer f.kill()
		time.Sleep(time.Hour)
		f.checkPlanEmpty()
		for file := range f.files() {
			if !offered[file] && strings.HasSuffix(file, ".qcow2") {
				t.Errorf("%s is another copy\n%s", file, f.dump())
			}
		}
	})
}
