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

// withOtherPool gives one guest on kvm1 a volume in pool.other, which is shared if the guest's own pool is not.
func withOtherPool(power spec.Power) func(*lab) {
	return func(l *lab) {
		l.spec.Pools = append(l.spec.Pools, spec.Pool{
			Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other",
			Shared: !l.spec.Pools[0].Shared,
		})
		l.wantInstances(1)
		l.setPower(power)
		l.volumes(1024, 0)
		l.spec.Volumes[0].Pool = "pool.other"
		l.applyOnFirst()
	}
}

func (l *lab) swapPools() {
	l.spec.Instances[0].Pool, l.spec.Volumes[0].Pool = l.spec.Volumes[0].Pool, l.spec.Instances[0].Pool
}

func drainFirst(l *lab) { l.setMode(1, spec.ModeDrain) }

func withLoneVolume(l *lab) {
	withOtherPool(spec.Running)(l)
	l.spec.Instances[0].Attach = nil
}

// withAdoptedOverlay adopts stranger(1), whose root disk stands on a file that is not novaplan's.
func withAdoptedOverlay(power spec.Power) func(*lab) {
	return func(l *lab) {
		def := stranger(1)
		l.plan()
		h, pool := l.world.OpenDirect("kvm1"), l.poolOfFile(def.Disks[0].Path)
		_, err := h.EnsurePool(l.t.Context(), pool)
		l.must(err)
		base, err := h.CreateVolume(l.t.Context(), pool,
			hypervisor.VolumeSpec{Name: "golden-image.qcow2", Format: "qcow2", Bytes: 10 << 30})
		l.must(err)
		_, err = h.CreateVolume(l.t.Context(), pool, hypervisor.VolumeSpec{
			Name: path.Base(def.Disks[0].Path), Format: "qcow2", Bytes: 10 << 30, BackingPath: base.Path,
			BackingFormat: "qcow2",
		})
		l.must(err)
		for _, d := range def.Disks[1:] { // They are streamed, so they are small.
			_, err = h.EnsurePool(l.t.Context(), l.poolOfFile(d.Path))
			l.must(err)
			_, err = h.CreateVolume(l.t.Context(), l.poolOfFile(d.Path),
				hypervisor.VolumeSpec{Name: path.Base(d.Path), Format: "raw", Bytes: 4096})
			l.must(err)
		}
		l.wantAdopted(def)
		l.must(h.SetAutostart(l.t.Context(), def.UUID, true))
		l.apply()
		l.setPower(power)
	}
}

func (l *lab) filesOn(host string) (files []string) {
	for _, d := range l.world.Truth().Disks {
		if d.Host == host {
			files = append(files, d.Path)
		}
	}
	slices.Sort(files)
	return files
}

func TestAdoptedGuestMovesAndComesBack(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		inLab(t, func(t *testing.T, l *lab) {
			withAdoptedOverlay(power)(l)
			l.apply()
			before, files := l.domainOf(stranger(1)), l.filesOn("kvm1")
			drainFirst(l)
			l.apply()
			l.checkConverged()
			if d := l.domainOf(stranger(1)); d.Host != "kvm2" || d.Autostart || !slices.Equal(d.Disks, before.Disks) {
				t.Fatalf("%s: after the drain it is %+v", power, d)
			}
			if got := l.filesOn("kvm1"); !slices.Equal(got, files) || l.rec.State().Trash.Len() != 2 {
				t.Errorf("%s: the source has %v, had %v; %d entries in the trash", power, got, files,
					l.rec.State().Trash.Len())
			}
			l.setMode(1, spec.ModeActive)
			l.setMode(2, spec.ModeDrain)
			l.apply()
			l.passDays(2)
			l.checkConverged()
			d := l.domainOf(stranger(1))
			want := append(slices.Clone(d.Disks), "/srv/vms/golden-image.qcow2")
			slices.Sort(want)
			if got := l.filesOn("kvm1"); d.Host != "kvm1" || !slices.Equal(got, want) {
				t.Errorf("%s: back on %s with the files %v, want %v", power, d.Host, got, want)
			}
			if got := l.filesOn("kvm2"); !slices.Equal(got, []string{"/iso/images.iso"}) {
				t.Errorf("%s: the host that it has left keeps %v", power, got)
			}
		})
	}
}

func TestFilesOfOthersAtTheDestinationAreLeftAlone(t *testing.T) {
	for file, want := range map[string]string{
		"/data/old1.img": "has a file /data/old1.img already", "/iso/images.iso": "has another file /iso/images.iso",
	} {
		inLab(t, func(t *testing.T, l *lab) {
			withAdoptedOverlay(spec.Running)(l)
			h := l.world.OpenDirect("kvm2")
			_, err := h.EnsurePool(t.Context(), l.poolOfFile(file))
			l.must(err)
			_, err = h.CreateVolume(t.Context(), l.poolOfFile(file),
				hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: 512})
			l.must(err)
			drainFirst(l)
			refusal := fmt.Sprint(l.plan().Errors)
			if got := l.filesOn("kvm2"); !strings.Contains(refusal, want) || !slices.Equal(got, []string{file}) {
				t.Errorf("the destination has %v, want only %s; the plan says %s", got, file, refusal)
			}
			if d := l.domainOf(stranger(1)); d.Host != "kvm1" || !d.Autostart {
				t.Errorf("the guest is %+v", d)
			}
		})
	}
}

func TestFailedMoveOfAdoptedGuestLeavesNoTrace(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Running)(l)
		before := l.domainOf(stranger(1))
		l.world.Inject(sim.Fault{Kind: sim.Break, Host: "kvm1", Method: "Migrate"})
		drainFirst(l)
		l.apply()
		if d, got := l.domainOf(stranger(1)), l.filesOn("kvm2"); d.Host != "kvm1" || !d.Autostart || len(got) != 1 {
			t.Fatalf("the guest is %+v, and the destination has %v\n%s", d, got, l.dump())
		}
		l.world.ClearFaults("*")
		l.apply()
		if d := l.domainOf(stranger(1)); d.Host != "kvm2" || !slices.Equal(d.Disks, before.Disks) {
			t.Errorf("at the second try it is %+v\n%s", d, l.dump())
		}
	})
}

func TestPoolOfAdoptedGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withAdoptedOverlay(spec.Running)(l)
		l.checkConverged()
		l.spec.Instances[0].Pool = "pool.vms"
		l.apply()
		l.checkConverged()
		var folders []string
		for _, d := range l.domainOf(stranger(1)).Definition.Disks {
			folders = append(folders, path.Dir(d.Path))
		}
		if got := fmt.Sprint(folders); got != "[/srv/vms /srv/vms /iso]" || !l.fileIsThere("/data/old1.img") {
			t.Errorf("its disks are in %s, and the host has %v", got, l.filesOn("kvm1"))
		}
	})
}

func TestHostCopiesSparseRawDiskOfStoppedGuest(t *testing.T) {
	for _, kind := range []sim.FaultKind{sim.Lose, sim.Drop} {
		inLab(t, func(t *testing.T, l *lab) {
			def := stranger(1)
			def.Disks = []hypervisor.Disk{{Path: "/data/old1.img", Format: "raw", Role: hypervisor.DiskRoot}}
			l.wantAdopted(def)
			l.apply()
			l.setPower(spec.Stopped)
			l.apply()
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DownloadVolume"})
			l.world.Inject(sim.Fault{Kind: kind, Method: "SendVolume", Times: 1})
			l.spec.Instances[0].Pool = "pool.vms"
			l.apply()
			l.checkConverged()
			if d := l.domainOf(def).Definition.Disks[0]; path.Dir(d.Path) != "/srv/vms" || d.Format != "raw" {
				t.Errorf("its disk is %+v", d)
			}
		})
	}
}

func TestLocalVolumeFollowsItsNextInstance(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(2)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		l.volumes(1024, 0)
		l.apply()
		l.volumes(2048, 1)
		l.apply()
		l.passDays(2)
		l.checkConverged()
		l.checkVolumes()
		if n := l.rec.State().Trash.Len(); n > 0 {
			t.Errorf("%d entries stay in the trash", n)
		}
	})
}

// TestGuestGoesOffWhileItsDisksMove: before the pivot is sent the old file is current, and after it is answered the new
// one. In between only a person can tell.
func TestGuestGoesOffWhileItsDisksMove(t *testing.T) {
	for method, frozen := range map[string]bool{"MirrorDisk": false, "PivotDisk": true, "RepointDisks": false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.startController()
			withOtherPool(spec.Running)(l)
			l.kill()
			l.spec.Volumes[0].Pool = "pool.vms"
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: method, Err: hypervisor.ErrUnknown})
			l.startController()
			defer l.kill()
			l.apply()
			l.world.ClearFaults("*")
			guest := l.world.Truth().Domains[0]
			l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), guest.UUID))
			time.Sleep(time.Hour) // A parked operation is tried again by then.
			l.apply()
			if in, _ := l.vm(0); (in.Phase == state.Frozen) != frozen ||
				frozen && !strings.Contains(in.Why, "is off and may have been written") {
				t.Fatalf("without an answer to %s:\n%s", method, l.dump())
			}
			if frozen {
				l.must(l.world.OpenDirect("kvm1").StartDomain(t.Context(), guest.UUID))
				time.Sleep(time.Hour)
			}
			l.checkPlanEmpty()
			l.checkVolumes()
		})
	}
}

// TestGuestGoesOffWhileItsConfigDriveMoves: both files are the same, so nobody has to tell which is current.
func TestGuestGoesOffWhileItsConfigDriveMoves(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
		l.wantInstances(1)
		l.applyOnFirst()
		// The config drive is the first to switch.
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "PivotDisk", Err: hypervisor.ErrUnknown})
		l.spec.Instances[0].Pool = "pool.other"
		l.apply()
		l.world.ClearFaults("*")
		guest := l.world.Truth().Domains[0]
		if strings.HasPrefix(guest.Disks[1], "/srv/other") {
			t.Fatalf("it has %v", guest.Disks)
		}
		l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), guest.UUID))
		time.Sleep(time.Hour)
		l.apply()
		l.checkPlanEmpty()
	})
}

// TestHostDiesWhileDisksMove: the evacuated guest gets the files that it was last writing to.
func TestHostDiesWhileDisksMove(t *testing.T) {
	for step, folder := range map[string]string{"decided": "/srv/vms", "stamp": "/srv/other"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.spec.Pools = append(l.spec.Pools,
				spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: true})
			l.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
				if op.Action == state.MoveDisks && op.From == "host.kvm1" && at == step && when == operation.Before {
					l.world.SetCondition("kvm1", sim.Down)
				}
			}
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.applyOnFirst()
			l.spec.Instances[0].Pool = "pool.other"
			l.apply()
			l.setMode(1, spec.ModeFenced)
			l.apply()
			if in, _ := l.vm(0); in.Pool.Path != folder || path.Dir(in.Disks[0].Path) != folder {
				t.Errorf("died before %q: its disks are %+v in %v\n%s", step, in.Disks, in.Pool, l.dump())
			}
			l.apply()
			l.apply()
			if in, _ := l.vm(0); l.runningByHost()["kvm2"] != 1 || in.Pool.Path != "/srv/other" ||
				len(l.world.Truth().Violations) > 0 {
				t.Errorf("died before %q: %+v\n%s", step, l.world.Truth().Violations, l.dump())
			}
		})
	}
}

// TestRebuildWithDisksInAnotherPool: a move between pools that its host didn't survive leaves such disks.
func TestRebuildWithDisksInAnotherPool(t *testing.T) {
	for action, change := range map[string]func(*lab){
		"in place":  func(l *lab) { l.asks = []plan.Ask{{Action: plan.AskRebuild, Instance: l.only().Address}} },
		"elsewhere": func(l *lab) { l.world.SetCondition("kvm1", sim.Down); l.setMode(1, spec.ModeFenced) },
	} {
		t.Run(action, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.expendable()
				l.applyOnFirst()
				l.recordInOtherPool()
				before := l.only()
				change(l)
				l.apply()
				now := l.only()
				if now.Disks[0].Path == before.Disks[0].Path || l.runningByHost()[l.hostName(now.Host)] != 1 {
					t.Fatalf("it doesn't run on a new disk\n%s", l.dump())
				}
				if drive := before.Disks[1].Path; slices.Contains(l.filesOn(l.hostName(now.Host)), drive) {
					t.Errorf("the old config drive %s is left", drive)
				}
			})
		})
	}
}

// recordInOtherPool gives the only instance another pool in the spec and the record, and leaves its disks as they are.
func (l *lab) recordInOtherPool() {
	l.spec.Pools = append(l.spec.Pools,
		spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
	l.apply()
	l.kill()
	st, in := l.rec.State(), *l.only()
	in.Disks = slices.Clone(in.Disks)
	for i := range in.Disks {
		in.Disks[i].Pool = in.Pool
	}
	in.Pool.Path, l.spec.Instances[0].Pool = "/srv/other", "pool.other"
	st.Instances = st.Instances.With(string(in.Address), &in)
	l.useOldRecord(st)
	l.startController()
}
