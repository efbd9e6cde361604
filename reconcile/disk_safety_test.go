package reconcile_test

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// A copy that the host was told to use may hold the newest data, or be out of date.
func TestGuestRunsOnTheOldFileAfterASwitch(t *testing.T) {
	for power, method := range map[spec.Power]string{spec.Running: "PivotDisk", spec.Stopped: "RepointDisks"} {
		inFleet(t, func(t *testing.T, f *fleet) {
			withOtherPool(power)(f)
			f.spec.Volumes[0].Pool = "pool.vms"
			f.world.Inject(sim.Fault{Kind: sim.Drop, Method: method})
			f.apply()
			f.kill()
			f.world.ClearFaults("*")
			h, uuid, before := f.world.OpenDirect("kvm1"), f.world.Truth().Domains[0].UUID, f.filesOn("kvm1")
			if power == spec.Running {
				f.must(h.DestroyDomain(t.Context(), uuid))
			}
			f.must(h.StartDomain(t.Context(), uuid))
			written, err := f.world.WriteDisk("kvm1", uuid, 1, 7)
			f.must(err)
			if power == spec.Stopped {
				f.must(h.DestroyDomain(t.Context(), uuid))
			}
			f.startController()
			time.Sleep(time.Hour)
			f.apply()
			f.checkVolumes()
			in, _ := f.vm(0)
			now, trashed := in.AttachedVolumes()[0].Path, f.trashedFiles()
			if slices.Contains(before, now) || len(trashed) != 2 || !f.fileIsThere(trashed[0]) ||
				!f.fileIsThere(trashed[1]) {
				t.Errorf("%s: it uses %s, and the trash has %v\n%s", power, now, trashed, f.dump())
			}
			if got, err := f.world.ReadFile("kvm1", now); err != nil || got != written {
				t.Errorf("%s: %s has %v, %v; the guest wrote %v", power, now, got, err, written)
			}
		})
	}
}

func TestDefinitionNamesAMovedDiskAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Stopped)(f)
		f.apply()
		f.spec.Instances[0].Pool = "pool.vms"
		f.apply()
		def := stranger(1)
		f.must(f.world.OpenDirect("kvm1").RepointDisks(t.Context(), def.UUID,
			[]hypervisor.DiskRename{{From: f.domainOf(def).Disks[1], To: def.Disks[1].Path}}))
		f.checkRefused(f.plan(), "/data/old1.img, which was replaced")
		f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
		f.checkRefused(f.plan(), "/data/old1.img, which was replaced") // Only the record knows its disks.
		in, h := f.instanceOf(def), f.world.OpenDirect("kvm1")
		f.must(h.StartDomain(t.Context(), def.UUID))
		f.must(h.RepointDisks(t.Context(), def.UUID,
			[]hypervisor.DiskRename{{From: def.Disks[1].Path, To: in.Disks[1].Path}}))
		f.checkRefused(f.plan(), "runs on /data/old1.img, which was replaced")
	})
}

func TestTakeoverBetweenPivotAndStamp(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withOtherPool(spec.Running)(f)
		f.spec.Instances[0].Pool = "pool.other"
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SetStamp"})
		f.apply()
		f.loseRecord()
		f.world.ClearFaults("*")
		f.takeover()
		in, _ := f.vm(0)
		for _, d := range in.Disks {
			if !slices.Contains(f.world.Truth().Domains[0].Disks, d.Path) || in.PoolOf(d).Path != path.Dir(d.Path) {
				t.Errorf("it is recorded with %s in %v\n%s", d.Path, in.PoolOf(d), f.dump())
			}
		}
	})
}

func TestTravelledVolumeGoesToTheTrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.applyOnFirst()
		in, _ := f.vm(0)
		drainFirst(f)
		f.apply()
		if old := in.AttachedVolumes()[0].Path; !slices.Equal(f.trashedFiles(), []string{old}) || !f.fileIsThere(old) {
			t.Errorf("the trash has %v, and the source %v", f.trashedFiles(), f.filesOn("kvm1"))
		}
		f.passDays(2)
		f.checkConverged()
		f.checkVolumes()
	})
}

// The file appears between the look at its name and its creation.
func TestLoserOfANameLeavesTheFile(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Running)(f)
		f.kill()
		file, made := stranger(1).Disks[0].Path, make(chan error, 1)
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step != "prepare" || when != operation.Before {
				return
			}
			f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "CreateVolume", After: 2 * time.Second, Times: 1})
			time.AfterFunc(time.Second, func() {
				_, err := f.world.OpenDirect("kvm2").CreateVolume(t.Context(), f.poolOfFile(file),
					hypervisor.VolumeSpec{Name: path.Base(file), Format: "raw", Bytes: 10 << 30})
				made <- err
			})
		}
		f.startController()
		drainFirst(f)
		f.apply()
		f.must(<-made)
		if !slices.Contains(f.filesOn("kvm2"), file) || f.domainOf(stranger(1)).Host != "kvm1" {
			t.Errorf("the destination has %v\n%s", f.filesOn("kvm2"), f.dump())
		}
	})
}

func TestRestoreSparesAProtectedVolume(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withBackups(f)
		f.spec.Volumes[0].Lifecycle.PreventDestroy = true
		f.apply()
		f.do(backUp)
		wanted := f.copySpec()
		p, _, err := f.c.Plan(t.Context(), &wanted, plan.Options{Asks: []plan.Ask{restoreLatest}})
		f.must(err)
		f.checkRefused(p, "has prevent_destroy")
	})
}

func TestBackupFolderIsNotMounted(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withBackups(f)
		f.do(backUp)
		dir := filepath.Join(f.opts.Backups.Root, "daily")
		f.must(os.Rename(dir, dir+".away"))
		f.do(backUp)
		if got := f.lastOperation(state.SnapshotOrBackup).Error; !strings.Contains(got, "mount it") {
			t.Fatalf("the backup ends with %q", got)
		}
		in, _ := f.vm(0)
		f.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: f.rec.State().BackupsOf(in.UUID)[0].Address()})
		if f.do(backUp); f.kindsOfBackups() != "FF FF" {
			t.Errorf("the backups are %q, want the unseen one and a new one\n%s", f.kindsOfBackups(), f.dump())
		}
	})
}

// The record's document names the former files until the domain is inspected again.
func TestAdoptedGuestIsLostRightAfterItsDisksMoved(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Running)(f)
		f.apply()
		f.spec.Instances[0].Pool = "pool.vms"
		f.apply()
		want := f.domainOf(stranger(1)).Disks
		f.loseDomains()
		f.apply()
		f.checkConverged()
		if got := f.domainOf(stranger(1)).Disks; !slices.Equal(got, want) || got[1] == stranger(1).Disks[1].Path {
			t.Errorf("it has %v, want %v", got, want)
		}
	})
}

// A definition from before a rebuild takes effect late. A shelve then stops the guest, fails, and would start it again.
func TestUndoStartsNoGuestOnAFormerDisk(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		in, host := f.vm(0)
		old := f.definitionOf(in.UUID)
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: in.Address})
		want := f.workByHand(f.hostName(in.Host), in.UUID, 7)
		f.setPower(spec.Shelved)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume"})
		f.approveThen(func() { f.must(f.openHost(host).DefineDomain(t.Context(), old)) })
		time.Sleep(10 * time.Minute)
		if f.lastOperation(state.Shelve).Phase != state.Failed || f.runningTotal() > 0 {
			t.Fatalf("it runs, or was shelved\n%s", f.dump())
		}
		f.setPower(spec.Running)
		f.apply()
		f.checkGuestSees(in.Address, want)
	})
}

// A host that was dead keeps the definition that a guest had before its disks changed.
func TestOldDefinitionOfATerminatedGuestIsNotAdopted(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleet(t, func(t *testing.T, f *fleet) {
		withAdoptedOverlay(spec.Stopped)(f)
		f.apply()
		f.spec.Instances[0].Pool = "pool.vms"
		f.apply()
		block := f.spec.Instances
		f.spec.Instances = nil
		f.apply()
		f.must(f.world.OpenDirect("kvm1").DefineDomain(t.Context(), stranger(1)))
		f.spec.Instances = block
		f.checkRefused(f.plan(), "terminated with other disks")
	})
}
